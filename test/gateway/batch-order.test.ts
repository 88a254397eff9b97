/** The messages that wait for a tick: nothing overtakes them, and every browser can read them. */
import { expect, test } from 'vitest';
import { TO_CLIENT } from '../../src/wire/client-packets.js';
import { ask, chat, clientWorld, range, record } from '../client/world.js';

/** A client whose connection is busy, with a last message that waits. */
async function busyClient() {
  const w = await clientWorld(1);
  const [server] = w.servers;
  const ada = w.client('ada');
  const room = await w.wait(ada.subscribe('room'));
  const seen = record(room);
  await w.h.clock.advance(100);
  for (const n of range(6)) {
    void server.channels.publish('room', chat, n);
    await w.h.clock.advance(0);
  }
  expect(seen.length).toBeLessThan(6);
  return { w, server, ada, room, seen };
}

test('a response follows the messages that wait', async () => {
  const { w, server, ada, seen } = await busyClient();
  server.cluster.handle(ask, () => null);
  expect(await w.wait(ada.request(ask, null).then(() => [...seen]))).toEqual(range(6));
});

test('a confirmation follows the messages that wait', async () => {
  const { w, room, seen } = await busyClient();
  expect(await w.wait(room.publish(chat, 'mine').then(() => [...seen]))).toEqual(range(6));
});

test('a move follows the messages that wait, and their position', async () => {
  const { w, server, ada } = await busyClient();
  const before = ada.route.received.length;
  void w.stop(server);
  await w.h.clock.advance(100);
  const kinds = ada.route.received.slice(before).map((frame) => TO_CLIENT.decode(frame).kind);
  expect(kinds.slice(0, 3)).toEqual(['messages', 'position', 'move']);
});
