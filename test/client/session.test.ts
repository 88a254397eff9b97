/** A gateway's session, driven packet by packet. */
import { expect, test, vi } from 'vitest';
import { msgpack } from '../../src/codec/msgpack.js';
import { Clients } from '../../src/gateway/clients/clients.js';
import { TO_CLIENT } from '../../src/wire/client-packets.js';
import { ScriptedClient } from './scripted.js';
import { chat, clientWorld, range, record } from './world.js';

const publish = (seq: number) =>
  ({ kind: 'publish', call: seq + 1, subscription: 1, seq, type: 'chat', payload: msgpack().encode(seq) }) as const;

async function subscribed(w: Awaited<ReturnType<typeof clientWorld>>, user: string, secret?: Uint8Array<ArrayBuffer>) {
  const client = new ScriptedClient(w.servers[0].gateway, user, secret);
  await w.h.clock.advance(0);
  client.subscribe('room');
  await w.h.clock.advance(10);
  return client;
}

test('a message is encoded once for all its receivers', async () => {
  const w = await clientWorld(1);
  const clients: ScriptedClient[] = [];
  for (const at of range(5)) clients.push(await subscribed(w, `user${at}`));
  const encode = vi.spyOn(Clients.prototype, 'encode');
  await w.wait(w.servers[0].channels.publish('room', chat, 'hello'));
  expect(encode).toHaveBeenCalledTimes(1);
  expect(clients.map(({ frame }) => frame === encode.mock.results[0]?.value)).toEqual(clients.map(() => true));
  encode.mockRestore();
});

test('a client that ignores its window is disconnected', async () => {
  const w = await clientWorld(1, { onPublish: () => new Promise(() => {}) });
  const client = await subscribed(w, 'eve');
  for (const at of range(1100)) client.say(publish(at + 1));
  await w.h.clock.advance(0);
  expect(client.closeCode).toBe(4029);
  expect(w.servers[0].cluster.stats()).toMatchObject({ 'gateway.clients': 0, 'channels.subscriptions': 0 });
});

test('the last messages of a closing page are delivered', async () => {
  const w = await clientWorld(1, { onPublish: () => new Promise<void>((done) => w.h.clock.schedule(100, done)) });
  const seen = record(await w.wait(w.servers[0].channels.subscribe('room')));
  const client = await subscribed(w, 'ada');
  for (const packet of [publish(1), publish(2), { kind: 'leave' } as const]) client.say(packet);
  client.close();
  await w.h.clock.advance(500);
  expect([seen, w.servers[0].cluster.stats()['channels.subscriptions']]).toEqual([[1, 2], 1]);
});

test('a replaced connection gets no further position', async () => {
  const w = await clientWorld(1);
  const secret = new Uint8Array(16);
  const [old, latest] = [await subscribed(w, 'ada', secret), await subscribed(w, 'ada', secret)];
  await w.h.clock.advance(12_000);
  expect([old, latest].map(({ frame }) => TO_CLIENT.decode(frame as Uint8Array).kind)).toEqual(['ready', 'position']);
});
