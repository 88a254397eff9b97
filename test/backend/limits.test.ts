/** What protects the database, the member's memory and the password. */
import { expect, test, vi } from 'vitest';
import { driverError } from '../../src/backend/adapter.node.js';
import { BackendConnection } from '../../src/backend/connection.js';
import { Relay } from '../../src/backend/relay.js';
import { systemClock } from '../../src/cluster/system-clock.js';
import { startCluster } from '../../src/server/server.node.js';
import type { TransportHost } from '../../src/transport/transport.js';
import { pass, withBackend } from './world.js';

const world = withBackend();
const LARGE = 200_000;

async function startRelay(frameBytesMax = LARGE) {
  const relay = new Relay(new BackendConnection(world.backend.client(), '', systemClock()));
  const lengths: number[] = [];
  const count = vi.fn();
  const limits = { frameBytesMax, sendQueueBytesMax: 3.5 * LARGE };
  const receive = ({ length }: Uint8Array) => lengths.push(length);
  const address = await relay.start({ limits, count, receive } as unknown as TransportHost);
  await Promise.all([relay.checkListener(), pass(100)]);
  const send = (length: number, urgent = false, to = address) => relay.send(to, new Uint8Array(length), { urgent });
  return { address, lengths, count, send };
}

test('a full relay queue refuses frames until it drains', async () => {
  const { send, lengths } = await startRelay();
  const sent = [send(LARGE), send(LARGE), send(LARGE)];
  await expect(send(LARGE)).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  await Promise.all([...sent, pass(100)]);
  await Promise.all([send(LARGE), pass(100)]);
  expect(lengths).toHaveLength(4);
});

test('an urgent frame overtakes the waiting batches', async () => {
  const { send, lengths } = await startRelay();
  await Promise.all([send(LARGE), send(LARGE), send(1, true), pass(100)]);
  expect(lengths).toEqual([LARGE, 1, LARGE]);
});

test("a frame above the receiver's limit is counted and dropped", async () => {
  const [sender, receiver] = [await startRelay(), await startRelay(100)];
  const sent = [100, 101].map((length) => sender.send(length, false, receiver.address));
  await Promise.all([...sent, pass(100)]);
  expect([receiver.lengths, receiver.count.mock.calls]).toEqual([[100], [['oversizedFrames']]]);
});

test('a backend that is down gets one connect a second', async () => {
  world.backend.stop();
  const backend = world.backend.client();
  const connect = vi.spyOn(backend, 'connect');
  const connection = new BackendConnection(backend, '', systemClock());
  for (let call = 0; call < 50; call++) {
    connection.read('locks', undefined).catch(() => {});
    await pass(95);
  }
  expect(connect).toHaveBeenCalledTimes(5);
});

test('the relay is refused without a key', async () => {
  const started = startCluster({ backend: world.backend.client(), allowUnencrypted: true, env: {} });
  await expect(started).rejects.toMatchObject({ code: 'ERR_KEY', message: expect.stringMatching(/relay needs a key/) });
});

test("a driver's error loses the password that it quotes", () => {
  expect(driverError(new Error('refused hunter2secret'), 'hunter2secret', []).message).toBe('refused ***');
});

test('one Redis error has one text for all scripts', () => {
  const texts = ['', ' script: b72f, on @user_script:2.'].map(
    (end) => driverError(`OOM no memory.${end}`, '', []).message,
  );
  expect(texts).toEqual(['OOM no memory', 'OOM no memory']);
});
