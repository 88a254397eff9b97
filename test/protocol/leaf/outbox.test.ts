/** What a page has said when its gateway goes, or when it goes itself: nothing is lost without a word, and nothing is done that nobody waits for. */
import { expect, test } from 'vitest';
import { createGateway, type Gateway, type LeafLimits } from '../../../src/gateway/gateway.js';
import { type Cluster, defineMessage, defineRequest } from '../../../src/index.js';
import { Harness, pair } from '../../support/cluster-harness.js';
import type { PairSocket } from '../../support/socket-pair.js';

const chat = defineMessage<number>(129);
const buy = defineRequest<string, boolean>(130);

/** How a call ended. */
const end = (call: Promise<unknown>) =>
  call.then(
    () => 'done',
    (error) => error.code,
  );

/** A leaf, and its end of the socket to the gateway of a member. */
async function pageOf(h: Harness, member: Cluster, limits: Partial<LeafLimits> = {}) {
  const gateway = await createGateway(member, { url: 'wss://a/', limits });
  let socket: PairSocket | undefined;
  const accept: Gateway['accept'] = (theirs, info) => {
    socket = (theirs as PairSocket).peer;
    gateway.accept(theirs, info);
  };
  const leaf = await h.leaf(new Map([['wss://a/', { accept } as Gateway]]));
  await h.within(leaf.join(), 5000);
  await h.clock.advance(1000);
  return { leaf, socket: socket as unknown as PairSocket };
}

test('who has another id at its next gateway learns what was not passed on', async () => {
  const h = new Harness();
  const [a, b, c] = await h.members(3);
  let given = 0;
  const authorize = () => ({ id: `0190f0a0-0000-7000-8000-00000000000${++given}` });
  const gateways = new Map([
    ['wss://a/', await createGateway(a as never, { url: 'wss://a/', authorize })],
    ['wss://b/', await createGateway(b as never, { url: 'wss://b/', authorize })],
  ]);
  const leaf = await h.leaf(gateways);
  await h.within(leaf.join(), 5000);
  const calls = [leaf.broadcast(chat, 1), leaf.send(c?.id as string, chat, 2)].map(end);
  void a?.close();
  expect(await h.within(Promise.all(calls), 10_000)).toEqual(['ERR_REFUSED', 'ERR_REFUSED']);
  expect(given).toBe(2);
});

test('a request that has failed is not put to anybody later, at the next gateway', async () => {
  const h = new Harness();
  const [a, b, c] = await h.members(3);
  const first = await createGateway(a as never, { url: 'wss://a/' });
  const gateways = new Map([['wss://a/', first]]);
  const leaf = await h.leaf(gateways);
  await h.within(leaf.join(), 5000);
  const bought: string[] = [];
  c?.handle(buy, ({ data }) => bought.push(data) > 0);
  const call = end(leaf.request(c?.id as string, buy, 'once', { timeoutMs: 1000 }));
  void a?.close();
  gateways.delete('wss://a/');
  expect(await h.within(call, 2000)).toBe('ERR_TIMEOUT');
  gateways.set('wss://a/', await createGateway(b as never, { url: 'wss://a/' }));
  await h.until(() => leaf.status === 'connected', 30_000);
  await h.within(leaf.broadcast(chat, 1), 5000);
  expect(bought).toEqual([]);
});

test('a page that leaves has said all that it was told to', async () => {
  const [h, a, b] = await pair();
  const leaf = await h.leafAt(a);
  await h.clock.advance(1000);
  const heard: number[] = [];
  b.on(chat, ({ data }) => void heard.push(data));
  // More than a gateway lets it say in a second.
  const all = Array.from({ length: 300 }, (_, i) => i);
  const calls = all.map((i) => end(leaf.broadcast(chat, i)));
  await h.within(leaf.leave(), 5000);
  await h.clock.advance(1000);
  expect(heard).toEqual(all);
  expect(new Set(await Promise.all(calls))).toEqual(new Set(['done']));
});

test('a page whose browser loses all but the first frame of what it says at its end has left', async () => {
  const [h, a, b] = await pair();
  const { leaf, socket } = await pageOf(h, a);
  for (let i = 0; i < 300; i++) leaf.broadcast(chat, i).catch(() => {});
  const states: string[] = [];
  b.on('state', ({ member }) => void states.push(member.state));
  b.on('left', ({ member }) => void states.push(member.state));
  const send = socket.send.bind(socket);
  socket.send = (data) => {
    socket.send = () => {};
    send(data);
  };
  socket.close = () => socket.terminate();
  await h.within(leaf.leave({ timeoutMs: 0 }), 5000);
  await h.clock.advance(1000);
  expect(states).toEqual(['leaving']);
});

test('a page that leaves by a slow link is heard to its end', async () => {
  const [h, a, b] = await pair();
  const { leaf, socket } = await pageOf(h, a, { messagesPerS: 20 });
  const heard: number[] = [];
  b.on(chat, ({ data }) => void heard.push(data));
  const [send, close] = [socket.send.bind(socket), socket.close.bind(socket)];
  let freeMs = h.clock.now();
  const queue = (run: () => void) => {
    freeMs = Math.max(freeMs, h.clock.now()) + 100;
    h.clock.schedule(freeMs - h.clock.now(), run);
  };
  socket.send = (data) => queue(() => send(data));
  socket.close = (code, reason) => queue(() => close(code, reason));
  // As a browser's, which sends what it has been given.
  socket.terminate = () => {};
  const all = Array.from({ length: 60 }, (_, i) => i);
  for (const i of all) leaf.broadcast(chat, i).catch(() => {});
  const left = leaf.leave();
  await h.clock.advance(7000);
  await left;
  expect(heard).toEqual(all);
});

test('a message to a member that has crashed is refused to the page that sent it', async () => {
  const h = new Harness();
  const [a, , c] = (await h.members(3)) as [Cluster, Cluster, Cluster];
  const leaf = await h.leafAt(a);
  await h.clock.advance(1000);
  await c?.close();
  const calls = [leaf.send(c?.id as string, chat, 1), leaf.broadcast(chat, 2)].map(end);
  expect(await h.within(Promise.all(calls), 10_000)).toEqual(['ERR_UNREACHABLE', 'done']);
});

test('what comes to nothing in the page itself does not keep back that the next message has arrived', async () => {
  const h = new Harness();
  const [a] = (await h.members(3)) as [Cluster];
  const leaf = await h.leafAt(a);
  const nobody = '0190f0a0-0000-7000-8000-000000000001';
  const calls = [leaf.send(nobody, chat, 1), leaf.request(nobody, buy, ''), leaf.broadcast(chat, 2)].map(end);
  expect(await h.within(Promise.all(calls), 5000)).toEqual(['ERR_UNKNOWN_MEMBER', 'ERR_UNKNOWN_MEMBER', 'done']);
});
