/** Packets that arrive in one read of a socket. */
import { expect, test, vi } from 'vitest';
import { msgpack } from '../../src/codec/msgpack.js';
import type { Cluster } from '../../src/index.js';
import { TYPES } from '../../src/messages/message-types.js';
import { ask, clientWorld, range } from '../client/world.js';
import type { PairSocket } from '../support/socket-pair.js';

/** Each handled request advances the member's clock, and delays its next turn, while the network goes on. */
function blockFor30MsEach(cluster: Cluster, handled: () => number) {
  const { clock } = cluster.shell.options;
  const now = clock.now.bind(clock);
  vi.spyOn(clock, 'now').mockImplementation(() => now() + 30 * handled());
  const afterTurn = (run: () => void) => {
    const before = handled();
    clock.schedule(0, () => clock.schedule(30 * (handled() - before), run));
  };
  Object.assign(clock, { afterTurn });
}

test.each(['client', 'leaf'])('a %s has each slow handler timed before the next', async (kind) => {
  const w = await clientWorld(1);
  const [{ cluster }] = w.servers;
  let handled = 0;
  blockFor30MsEach(cluster, () => handled);
  cluster.handle(ask, () => ++handled);
  const eve = kind === 'leaf' ? await w.leaf('eve') : w.client('eve');
  const request = () => ('leaf' in eve ? eve.leaf.request(cluster.id, ask, 0) : eve.request(ask, 0));
  if ('whenReady' in eve) await w.wait(eve.whenReady());
  eve.route.socket.peer?.hold();
  const calls = range(20).map(request);
  await w.h.clock.advance(20);
  eve.route.socket.peer?.release();
  await w.h.clock.advance(5);
  expect(handled).toBe(1);
  expect(await w.wait(Promise.all(calls))).toEqual(range(20).map((n) => n + 1));
});

test("a leaf's lock request overtakes its slow requests", async () => {
  const w = await clientWorld(1, { expose: [ask, { locks: 'tabs' }] });
  const [{ cluster }] = w.servers;
  let handled = 0;
  blockFor30MsEach(cluster, () => handled);
  cluster.handle(ask, () => ++handled);
  const quorum = { type: TYPES.quorumRequest.type, schema: undefined };
  cluster.handle(quorum as typeof ask, () => handled);
  const { leaf } = await w.leaf('ada');
  const calls = range(20).map(() => leaf.request(cluster.id, ask, 0));
  await w.h.clock.advance(5);
  const renewal = leaf.request(cluster.id, quorum as typeof ask, { q: 'lock/tabs', m: { do: 'propose' } });
  expect(await w.wait(renewal)).toBeLessThan(5);
  await w.wait(Promise.all(calls));
});

test('requests just before a goodbye still run', async () => {
  const w = await clientWorld(1);
  const handler = vi.fn();
  w.servers[0].cluster.handle(ask, handler);
  const ada = w.client('ada');
  await w.wait(ada.whenReady());
  ada.route.socket.peer?.hold();
  for (const n of range(20)) ada.request(ask, n).catch(() => {});
  await w.h.clock.advance(20);
  vi.spyOn(ada.route.socket.peer as PairSocket, 'close').mockImplementation(() => {});
  void ada.close();
  ada.route.socket.peer?.release();
  await w.h.clock.advance(100);
  expect(handler).toHaveBeenCalledTimes(20);
});

test("a store's payload is decoded in its turn, even after a leave", async () => {
  const base = msgpack();
  let decodes = 0;
  const decode = (bytes: Uint8Array) => {
    if (bytes.length > 5000) decodes++;
    return base.decode(bytes);
  };
  const options = { expose: [{ store: 'board', write: true }], limits: { deliveriesPerS: 500 } };
  const w = await clientWorld(1, options, { codec: { ...base, decode } });
  const { leaf } = await w.leaf('eve');
  const received = vi.fn();
  const change = { type: TYPES.storeChange.type, schema: undefined };
  w.servers[0].cluster.on(change, received);
  for (const _ of range(10)) void leaf.send(w.servers[0].cluster.id, change, { n: 'board', c: Array(6000).fill({}) });
  await w.h.clock.advance(100);
  expect(decodes).toBeGreaterThan(0);
  expect(decodes).toBeLessThan(4);
  leaf.leave().catch(() => {});
  await w.h.until(() => received.mock.calls.length === 10, 90_000);
});
