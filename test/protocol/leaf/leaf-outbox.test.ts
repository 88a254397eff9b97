/** A leaf's queued calls when it or its gateway goes away: every loss is reported, and failed requests never run later. */
import { expect, test } from 'vitest';
import { type ConnectionLimits, createGateway, type Gateway } from '../../../src/gateway/gateway.js';
import { type Cluster, defineMessage, defineRequest } from '../../../src/index.js';
import { Harness, pair } from '../../support/cluster-harness.js';
import type { PairSocket } from '../../support/socket-pair.js';
import { TRUSTING } from '../../support/trusting.js';

const chat = defineMessage<number>(129);
const buy = defineRequest<string, boolean>(130);

/** Resolves to `done`, or to the call's error code. */
const end = (call: Promise<unknown>) =>
  call.then(
    () => 'done',
    (error) => error.code,
  );

/** Connects a leaf to a new gateway on `member`, and returns it with its end of the socket. */
async function pageOf(h: Harness, member: Cluster, limits: Partial<ConnectionLimits> = {}) {
  const gateway = await createGateway(member, { ...TRUSTING, url: 'wss://a/', limits });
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

test('unconfirmed calls fail when the next gateway assigns another id', async () => {
  const h = new Harness();
  const [a, b, c] = await h.members(3);
  let given = 0;
  const authorize = () => ({ id: `0190f0a0-0000-7000-8000-00000000000${++given}` });
  const gateways = new Map([
    ['wss://a/', await createGateway(a as never, { expose: '*', url: 'wss://a/', authorize })],
    ['wss://b/', await createGateway(b as never, { expose: '*', url: 'wss://b/', authorize })],
  ]);
  const leaf = await h.leaf(gateways);
  await h.within(leaf.join(), 5000);
  const calls = [leaf.broadcast(chat, 1), leaf.send(c?.id as string, chat, 2)].map(end);
  void a?.close();
  expect(await h.within(Promise.all(calls), 10_000)).toEqual(['ERR_REFUSED', 'ERR_REFUSED']);
  expect(given).toBe(2);
});

test('a failed request is not resent to the next gateway', async () => {
  const h = new Harness();
  const [a, b, c] = await h.members(3);
  const first = await createGateway(a as never, { ...TRUSTING, url: 'wss://a/' });
  const gateways = new Map([['wss://a/', first]]);
  const leaf = await h.leaf(gateways);
  await h.within(leaf.join(), 5000);
  const bought: string[] = [];
  c?.handle(buy, ({ data }) => bought.push(data) > 0);
  const call = end(leaf.request(c?.id as string, buy, 'once', { timeoutMs: 1000 }));
  void a?.close();
  gateways.delete('wss://a/');
  expect(await h.within(call, 2000)).toBe('ERR_TIMEOUT');
  gateways.set('wss://a/', await createGateway(b as never, { ...TRUSTING, url: 'wss://a/' }));
  await h.until(() => leaf.status === 'connected', 30_000);
  await h.within(leaf.broadcast(chat, 1), 5000);
  expect(bought).toEqual([]);
});

test('a leaf sends its whole queue when it leaves', async () => {
  const [h, a, b] = await pair();
  const leaf = await h.leafAt(a);
  await h.clock.advance(1000);
  const heard: number[] = [];
  b.on(chat, ({ data }) => void heard.push(data));
  // More than the gateway's rate limit allows in a second.
  const all = Array.from({ length: 300 }, (_, i) => i);
  const calls = all.map((i) => end(leaf.broadcast(chat, i)));
  await h.within(leaf.leave(), 5000);
  await h.clock.advance(1000);
  expect(heard).toEqual(all);
  expect(new Set(await Promise.all(calls))).toEqual(new Set(['done']));
});

test('a leaf leaves gracefully if only its first frame arrives', async () => {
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

test('a leaf flushes its queue over a slow link when leaving', async () => {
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
  // Like a browser's socket, it still sends what is buffered.
  socket.terminate = () => {};
  const all = Array.from({ length: 60 }, (_, i) => i);
  for (const i of all) leaf.broadcast(chat, i).catch(() => {});
  const left = leaf.leave();
  await h.clock.advance(7000);
  await left;
  expect(heard).toEqual(all);
});

test('a message to a crashed member fails as unreachable', async () => {
  const h = new Harness();
  const [a, , c] = (await h.members(3)) as [Cluster, Cluster, Cluster];
  const leaf = await h.leafAt(a);
  await h.clock.advance(1000);
  await c?.close();
  const calls = [leaf.send(c?.id as string, chat, 1), leaf.broadcast(chat, 2)].map(end);
  expect(await h.within(Promise.all(calls), 10_000)).toEqual(['ERR_UNREACHABLE', 'done']);
});

test('calls that fail locally do not block later confirmations', async () => {
  const h = new Harness();
  const [a] = (await h.members(3)) as [Cluster];
  const leaf = await h.leafAt(a);
  const nobody = '0190f0a0-0000-7000-8000-000000000001';
  const calls = [leaf.send(nobody, chat, 1), leaf.request(nobody, buy, ''), leaf.broadcast(chat, 2)].map(end);
  expect(await h.within(Promise.all(calls), 5000)).toEqual(['ERR_UNKNOWN_MEMBER', 'ERR_UNKNOWN_MEMBER', 'done']);
});
