/** Connections that are not admitted. */
import { afterEach, expect, test, vi } from 'vitest';
import { uuidV7 } from '../../src/cluster/uuid.js';
import { admitted, closeAll, gatewayWith, Stranger, soon } from './stranger.js';

afterEach(closeAll);
afterEach(() => void vi.restoreAllMocks());

const never = () => new Promise<boolean>(() => {});

test.each(['client', 'leaf'])('idle connections are evicted for a %s', async (kind) => {
  const { gateway, member } = await gatewayWith({ gatewayConnectionsMax: 3 });
  const first = new Stranger(gateway);
  first.hello();
  await admitted(first);
  const idle = [new Stranger(gateway), new Stranger(gateway, {}, false)];
  const now = performance.now.bind(performance);
  vi.spyOn(performance, 'now').mockImplementation(() => now() + 2000);
  const user = new Stranger(gateway);
  if (kind === 'leaf') user.attach(uuidV7());
  else user.hello();
  await admitted(user);
  expect([first, ...idle].map(({ closed }) => closed)).toEqual([undefined, 4013, undefined]);
  expect(member.stats().leavesEvicted).toBe(1);
});

test('newcomers do not evict each other during the handshake', async () => {
  vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  const { gateway, member } = await gatewayWith({ gatewayConnectionsMax: 2 });
  const crowd = Array.from({ length: 4 }, () => new Stranger(gateway));
  for (const one of crowd) one.hello();
  await soon(() => expect(crowd.map(({ closed }) => closed)).toEqual([undefined, undefined, 4013, 4013]));
  await Promise.all(crowd.slice(0, 2).map(admitted));
  expect(member.stats()).toMatchObject({ leavesEvicted: 0, leavesOverLimit: 2 });
});

test('fresh idle connections are limited, and lock nobody out', async () => {
  vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  const { gateway, member } = await gatewayWith({ gatewayConnectionsMax: 2 });
  for (let n = 0; n < 520; n++) new Stranger(gateway, {}, false);
  const user = new Stranger(gateway);
  user.hello();
  await admitted(user);
  expect(member.stats()).toMatchObject({ leavesEvicted: 7, 'gateway.connections': 514 });
});

test('a frame larger than any first frame ends the connection', async () => {
  const { gateway } = await gatewayWith();
  const stranger = new Stranger(gateway);
  stranger.bytes(new Uint8Array(200_000));
  await soon(() => expect(stranger.closed).toBe(4009));
});

test('pieces of a frame count before admission', async () => {
  const { gateway } = await gatewayWith();
  const stranger = new Stranger(gateway);
  const { peer } = stranger.theirs;
  peer?.send('paced');
  for (let n = 0; n < 20; n++) for (const message of ['part', new Uint8Array(16_000)]) peer?.send(message);
  await soon(() => expect(stranger.closed).toBe(4009));
});

test('the largest valid first frame is admitted', async () => {
  const { gateway } = await gatewayWith({ limits: { metadataBytesMax: 65_536 } });
  const leaf = new Stranger(gateway);
  const id = uuidV7();
  const tags = Array.from({ length: 60 }, (_, n) => String(n).padEnd(1024, 't'));
  leaf.attach(id, undefined, 't'.repeat(8192), id, { tags, metadataBytes: 1, metadata: { text: 'm'.repeat(65_000) } });
  await admitted(leaf);
});

test('decoded metadata counts against the budget of all', async () => {
  const { gateway } = await gatewayWith({ authorize: ({ ticket }) => ticket === 'ada' || never() });
  const small = new Stranger(gateway);
  const strangers = Array.from({ length: 10 }, () => new Stranger(gateway));
  const metadata = { list: Array(60_000).fill({}) };
  for (const stranger of strangers) {
    const id = uuidV7();
    stranger.attach(id, undefined, '', id, { metadataBytes: 1, metadata });
  }
  await soon(() => expect(strangers.map(({ closed }) => closed).slice(0, 3)).toEqual([4013, 4013, undefined]));
  small.hello('ada');
  await admitted(small);
});

test('a connection that waits for authorize is not evicted', async () => {
  const authorize = vi.fn(never);
  const { gateway } = await gatewayWith({ gatewayConnectionsMax: 2, authorize });
  const waiting = new Stranger(gateway);
  waiting.hello();
  await soon(() => expect(authorize).toHaveBeenCalled());
  const idle = new Stranger(gateway);
  const now = performance.now.bind(performance);
  vi.spyOn(performance, 'now').mockImplementation(() => now() + 2000);
  new Stranger(gateway);
  await soon(() => expect([waiting.closed, idle.closed]).toEqual([undefined, 4013]));
});
