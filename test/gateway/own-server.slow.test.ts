/** `leaf.request(type, data)`, which calls the leaf's own server. */
import { expect, onTestFinished, test } from 'vitest';
import type { Clock } from '../../src/base/clock.js';
import { createGateway, type Gateway, type GatewayOptions } from '../../src/gateway/gateway.js';
import { type Cluster, defineRequest, type GossipError } from '../../src/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { createTestCluster } from '../../src/testing/index.js';
import type { WebSocketLike } from '../../src/transport/websocket/connection.js';
import { recorder } from '../support/cluster-harness.js';
import { PairSocket } from '../support/socket-pair.js';

const save = defineRequest<number, string>('save');
const where = defineRequest<void, string>('where');
const secret = defineRequest<void, string>('secret');

/** Delays both directions of a socket. */
function delayed(socket: WebSocketLike, clock: Clock, ms: number): WebSocketLike {
  const later =
    <Given extends unknown[]>(run: (...given: Given) => void) =>
    (...given: Given) =>
      void clock.schedule(ms, () => run(...given));
  const near = Object.assign(new PairSocket(), { readyState: 1 });
  near.send = (data) => later(socket.send.bind(socket))(data.slice());
  near.close = later(socket.close.bind(socket));
  socket.addEventListener(
    'message',
    later(({ data }) => near.tell('message', { data })),
  );
  socket.addEventListener(
    'close',
    later(({ code = 1006 }) => near.ended(code, '')),
  );
  return near;
}

/** One tab behind a load balancer, which prefers the oldest open server. */
async function world({ hasRing = false, handlerMs = 0, delayMs = 0, options = {} as GatewayOptions } = {}) {
  const logger = recorder();
  const net = await createTestCluster(1, { logger, tags: ['api'] });
  onTestFinished(() => net.close());
  const runs: number[] = [];
  const open: { member: Cluster; gateway: Gateway }[] = [];
  const serve = async (member: Cluster) => {
    if (hasRing) createRing(member, { tag: 'api' });
    member.handle(where, () => member.id);
    member.handle(save, async ({ data }) => {
      runs.push(data);
      if (handlerMs) await new Promise<void>((resolve) => member.shell.options.clock.schedule(handlerMs, resolve));
      return member.id;
    });
    const expose = [{ leaves: true } as const, save, where];
    const authorize = () => ({ user: 'ada' });
    open.push({
      member,
      gateway: await createGateway(member, { url: 'ws://localhost/', authorize, expose, ...options }),
    });
  };
  await serve(net.members[0] as Cluster);
  const link: { socket?: WebSocketLike } = {};
  const accept: Gateway['accept'] = (socket, info) => {
    link.socket = socket;
    return open[0]
      ? open[0].gateway.accept(delayMs ? delayed(socket, tab.shell.options.clock, delayMs) : socket, info)
      : socket.close(1006);
  };
  const tab: Cluster = await net.addLeaf({ accept }, { logger: {} });
  const settle = async <T>(call: Promise<T>, ms = 1000) =>
    (await Promise.all([call.catch((error: GossipError) => error), net.advance(ms)]))[0];
  const first = net.members[0] as Cluster;
  return { net, link, tab, first, runs, open, logger, settle, add: async () => serve(await net.add()) };
}

test('a call before the first connection reaches the gateway', async () => {
  const { tab, first, settle } = await world();
  expect(await settle(tab.request(where))).toBe(first.id);
});

test.for([
  { hasRing: false, handlerMs: 0, delayMs: 0 },
  { hasRing: false, handlerMs: 300, delayMs: 75 },
  { hasRing: true, handlerMs: 0, delayMs: 0 },
  { hasRing: true, handlerMs: 3000, delayMs: 75 },
])('a rolling update runs each call once: %o', async (kind) => {
  const { net, tab, runs, open, add } = await world(kind);
  const calls: Promise<unknown>[] = [];
  const work = async (ms: number) => {
    for (let at = 0; at < ms; at += 20) {
      calls.push(tab.request(save, calls.length).then(() => 'saved', String));
      await net.advance(20);
    }
  };
  for (let step = 0; step < 2; step++) {
    await add();
    await work(600);
    const left = open.shift()?.member.leave();
    await work(2000);
    await Promise.all([left, net.advance(10_000)]);
  }
  expect(new Set(await Promise.all(calls))).toEqual(new Set(['saved']));
  expect(runs.sort((a, b) => a - b)).toEqual([...calls.keys()]);
});

test('a closing gateway serves a leaf that cannot move', async () => {
  const { tab, first, settle, add, net } = await world();
  await add();
  await settle(tab.join());
  const left = first.leave();
  await net.advance(100);
  expect(await settle(tab.request(where), 100)).toBe(first.id);
  await settle(left, 30_000);
});

test('a handler that a shutdown aborts does not run again', async () => {
  const { tab, first, settle, add, open, runs, net } = await world({ handlerMs: 9000 });
  await add();
  await settle(tab.join());
  const call = tab.request(save, 1);
  await net.advance(100);
  open.shift();
  void first.leave({ timeoutMs: 1000 });
  expect(await settle(call, 15_000)).toMatchObject({ temporary: true });
  expect(runs).toEqual([1]);
});

test('calls to a crashed gateway fail temporarily, without blame', async () => {
  const { tab, first, settle, add, open, runs, net, logger } = await world();
  await settle(tab.join());
  const sent = [tab.request(save, 1), tab.request(first.id, save, 2)].map((call) => call.catch((error) => error));
  open.shift();
  await net.crash(first);
  await net.advance(200);
  sent.push(tab.request(first.id, save, 3).catch((error) => error));
  const queued = tab.request(save, 4);
  await add();
  expect(await settle(queued, 15_000)).toBe(open[0]?.member.id);
  expect(await Promise.all(sent)).toMatchObject(Array(3).fill({ code: 'ERR_UNREACHABLE', temporary: true }));
  expect(runs.filter((one) => one === 1).length).toBeLessThan(2);
  expect(JSON.stringify([logger.lines, logger.fields])).not.toContain('denies');
});

test('a denied type or a hidden gateway fails permanently', async () => {
  const refused = { code: 'ERR_REFUSED', temporary: false };
  const plain = await world();
  expect(await plain.settle(plain.tab.request(secret))).toMatchObject(refused);
  const hiding = await world({ options: { policy: { see: () => false } } });
  const error = await hiding.settle(hiding.tab.request(where));
  expect(error).toMatchObject({ ...refused, message: expect.stringContaining('policy.see') });
});

test('a queued call keeps its timeout and its signal', async () => {
  const { tab, open, settle, runs, add } = await world();
  open.shift();
  const stop = new AbortController();
  const aborted = tab.request(save, 1, { signal: stop.signal }).catch((error) => error);
  expect(await settle(tab.request(save, 2, { timeoutMs: 500 }))).toMatchObject({ code: 'ERR_TIMEOUT' });
  stop.abort();
  expect(await aborted).toMatchObject({ code: 'ERR_ABORTED' });
  await add();
  await settle(tab.request(save, 3), 9000);
  expect(runs).toEqual([3]);
});

test('a server and an undefined member stay errors', async () => {
  const { tab, first, settle } = await world();
  expect(await settle(first.request(where))).toMatchObject({ code: 'ERR_OPTION' });
  for (const member of [undefined as never, 'gateway'])
    expect(await settle(tab.request(member, where))).toMatchObject({ code: 'ERR_UNKNOWN_MEMBER' });
});

test('a call that ran before a crash is not repeated', async () => {
  const { tab, first, settle, add, open, runs, net, link } = await world();
  await settle(tab.join());
  (link.socket as WebSocketLike).send = () => {};
  const call = tab.request(save, 1, { timeoutMs: 30_000 });
  await net.advance(100);
  open.shift();
  await net.crash(first);
  await add();
  expect(await settle(call, 15_000)).toMatchObject({ code: 'ERR_UNREACHABLE' });
  expect(runs).toEqual([1]);
});

test.for(['reconnect', 'abort'])('a refused call is not sent on after %s()', async (kind) => {
  const { tab, first, settle, add, open, runs, net } = await world({ hasRing: true });
  await add();
  await settle(tab.join());
  void first.leave();
  await net.advance(100);
  const stop = new AbortController();
  const call = tab.request(save, 1, { signal: stop.signal });
  await net.advance(100);
  open.shift();
  if (kind === 'abort') stop.abort();
  else void tab.reconnect();
  expect(await settle(call, 5000)).toMatchObject({ code: kind === 'abort' ? 'ERR_ABORTED' : 'ERR_UNREACHABLE' });
  expect([runs, tab.self.via]).toEqual([[], open[0]?.member.id]);
});
