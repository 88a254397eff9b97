/** The application closes its HTTP server, and waits for that, while browsers are connected. */
import { EventEmitter, once } from 'node:events';
import { createServer, get, type Server as HttpServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { clientStreams, connect } from '../../src/client/index.js';
import { createGateway } from '../../src/gateway/gateway.js';
import { createCluster, defineRequest, defineStream } from '../../src/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { startCluster, startServer } from '../../src/server/server.node.js';
import '../../src/server/start-server.node.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { freePort } from '../support/io/free-port.js';

vi.setConfig({ testTimeout: 60_000 });
const WAIT = { timeout: 30_000 };
const where = defineRequest<number, string>('where');
const answer = defineStream<null, number>('answer');

async function listen(http = createServer(), port = 0) {
  await once(http.listen(port, '127.0.0.1'), 'listening');
  return { http, url: `ws://127.0.0.1:${(http.address() as AddressInfo).port}/gossip` };
}
const close = (http: HttpServer) => once(http.close(), 'close');

async function start(stack: AsyncDisposableStack, join?: string) {
  const expose = [where, answer, { leaves: 'none' } as const];
  const server = await startServer({ env: {}, bind: '127.0.0.1:0', join, logger: {}, authorize: () => true, expose });
  const calls = new EventEmitter();
  server.cluster.handle(where, ({ data }) => {
    calls.emit(String(data));
    return sleep(data, server.cluster.id);
  });
  /** Resolves when the handler of a request of this length begins. */
  const begins = (ms: number) => once(calls, String(ms));
  const http = createServer();
  server.attach(http);
  const { url } = await listen(http, await freePort());
  stack.defer(() => server.cluster.close().finally(() => http.close()));
  return { server, http, url, begins };
}

async function visit(stack: AsyncDisposableStack, gateways: string | string[]) {
  const client = stack.adopt(connect({ gateways, logger: {} }), (one) => one.close());
  await client.whenReady();
  return client;
}

test.concurrent('a browser moves, and its running request succeeds', async () => {
  await using stack = new AsyncDisposableStack();
  const a = await start(stack);
  const b = await start(stack, a.server.cluster.address);
  await a.server.cluster.waitFor({ members: 2 });
  const client = await visit(stack, [a.url, b.url]);
  const statuses: string[] = [];
  client.on('status', ({ status }) => statuses.push(status));
  const running = client.request(where, 2000);
  await a.begins(2000);
  await close(a.http);
  expect([await running, await client.request(where, 0)]).toEqual([a.server.cluster.id, b.server.cluster.id]);
  expect([statuses, a.server.cluster.status]).toEqual([[], 'connected']);
});

test.concurrent('a client and a leaf return when it listens again', async () => {
  await using stack = new AsyncDisposableStack();
  const { server, http, url, begins } = await start(stack);
  const client = await visit(stack, url);
  const leaf = await createCluster({ transport: webSocketTransport({ gateways: [url] }), logger: {} });
  stack.defer(() => leaf.close());
  await vi.waitUntil(() => leaf.status === 'connected', WAIT);
  await close(http);
  await listen(http, Number(new URL(url).port));
  const { id } = server.cluster;
  await vi.waitFor(() => Promise.all([client.request(where, 0), leaf.request(id, where, 0)]), WAIT);
  expect(server.gateway.leaves).toBe(1);
  const running = client.request(where, 1000);
  await begins(1000);
  await close(http);
  expect(await running).toBe(id);
});

test.concurrent('the browsers of another attached server stay', async () => {
  await using stack = new AsyncDisposableStack();
  const { server, url, begins } = await start(stack);
  const second = await listen();
  server.attach(second.http);
  const [staying, leaving] = [await visit(stack, url), await visit(stack, second.url)];
  const disconnected = vi.fn();
  server.gateway.on('disconnected', disconnected);
  const running = leaving.request(where, 1000);
  await begins(1000);
  await close(second.http);
  expect(await running).toBe(server.cluster.id);
  await staying.request(where, 100);
  expect(disconnected).toHaveBeenCalledOnce();
});

test.concurrent.for([false, true])('a reader gets its whole answer, leaving meanwhile: %s', async (leaves) => {
  await using stack = new AsyncDisposableStack();
  const { server, http, url } = await start(stack);
  server.streams.handle(answer, async function* () {
    for (const part of [1, 2, 3]) yield await sleep(1000, part);
  });
  const parts = Array.fromAsync(await clientStreams(await visit(stack, url)).open(answer, null));
  const closed = close(http);
  if (leaves) await sleep(1000).then(() => server.close());
  expect(await parts).toEqual([1, 2, 3]);
  await closed;
});

test.concurrent('a silent socket does not block a listener’s server', async () => {
  await using cluster = await startCluster({ env: {}, bind: '127.0.0.1:0', logger: {} });
  const { http, url } = await listen();
  await createGateway(cluster, { listen: webSocketListener({ server: http, path: '/gossip' }), expose: [] });
  const socket = new WebSocket(url).on('error', () => {});
  await once(socket, 'open');
  socket.pause();
  await close(http);
  socket.terminate();
  expect(cluster.stats()['gateway.running']).toBe(1);
});

/** Opens a stream that does not end, and so keeps its reader at a closing server. */
async function readForever(stack: AsyncDisposableStack, { server, url }: Awaited<ReturnType<typeof start>>) {
  server.streams.handle(answer, async function* ({ signal }) {
    while (!signal.aborted) yield await sleep(100, 1);
  });
  Array.fromAsync(await clientStreams(await visit(stack, url)).open(answer, null)).catch(() => {});
}

/** @returns the status of a WebSocket handshake. */
function handshake(url: string): Promise<number | undefined> {
  const socket = new WebSocket(url).on('error', () => {});
  return new Promise<number | undefined>((resolve) => {
    socket.on('open', () => resolve(101)).on('unexpected-response', (_, { statusCode }) => resolve(statusCode));
  }).finally(() => socket.terminate());
}

/** Passes the upgrades of a new port to a server, as Fastify's second address does. */
async function forwardTo(stack: AsyncDisposableStack, http: HttpServer) {
  const front = await listen(createServer().on('upgrade', http.emit.bind(http, 'upgrade')));
  stack.defer(() => void front.http.close());
  return front.url;
}

test.concurrent('a request of 9 s succeeds', async () => {
  await using stack = new AsyncDisposableStack();
  const { server, http, url, begins } = await start(stack);
  const running = (await visit(stack, url)).request(where, 9000, { timeoutMs: 30_000 });
  await begins(9000);
  await close(http);
  expect(await running).toBe(server.cluster.id);
});

test.concurrent.for([0, 1000])('a server attached %i ms later admits while a reader drains', async (afterMs) => {
  await using stack = new AsyncDisposableStack();
  const old = await start(stack);
  await readForever(stack, old);
  old.http.close();
  await sleep(afterMs);
  const next = await listen();
  stack.defer(() => void next.http.close());
  old.server.attach(next.http);
  await sleep(500);
  // The reader could stay for 21 s.
  await vi.waitFor(async () => expect(await handshake(next.url)).toBe(101), { timeout: 15_000, interval: 200 });
});

test.concurrent('the browsers of a server that never listens stay', async () => {
  await using stack = new AsyncDisposableStack();
  const { server, http, url } = await start(stack);
  const inner = createServer();
  server.attach(inner);
  const [staying] = [await visit(stack, await forwardTo(stack, inner)), await visit(stack, url)];
  const statuses = vi.fn();
  staying.on('status', statuses);
  await close(http);
  await staying.request(where, 100);
  expect(statuses).not.toHaveBeenCalled();
});

test.concurrent('a stopped server refuses forwarded handshakes', async () => {
  await using stack = new AsyncDisposableStack();
  const { http } = await start(stack);
  const url = await forwardTo(stack, http);
  await close(http);
  expect(await handshake(url)).toBe(503);
});

test.concurrent('a client that does not move is told why it ends', async () => {
  await using stack = new AsyncDisposableStack();
  const { http, url } = await start(stack);
  const ended = Promise.withResolvers<string>();
  class Deaf extends WebSocket {
    override emit(event: string, ...values: unknown[]) {
      if (event === 'close') ended.resolve(String(values[1]));
      return (event === 'message' && !http.listening) || super.emit(event, ...values);
    }
  }
  await stack.adopt(connect({ gateways: url, WebSocket: Deaf as never, logger: {} }), (one) => one.close()).whenReady();
  await close(http);
  expect(await ended.promise).toBe('the gateway is closing');
});

test.concurrent('a leader keeps leading while a reader drains', async () => {
  await using stack = new AsyncDisposableStack();
  const { server, http, url } = await start(stack);
  server.streams.handle(answer, async function* () {
    for (const part of [1, 2, 3]) yield await sleep(1000, part);
  });
  const handOver = vi.fn();
  server.cluster.shell.extend({ handOver });
  const signal = await new Promise<AbortSignal>((resolve) => {
    void server.whileLeader('lead', ({ signal }) => {
      resolve(signal);
      return once(signal, 'abort');
    });
  });
  const parts = Array.fromAsync(await clientStreams(await visit(stack, url)).open(answer, null));
  await close(http);
  expect([await parts, signal.aborted, handOver.mock.calls]).toEqual([[1, 2, 3], false, []]);
});

/** Three replicas that connect on their HTTP ports, oldest first. A response takes as many ms as its path says. */
async function replicas(stack: AsyncDisposableStack) {
  const all = [];
  const ports = [await freePort(), await freePort(), await freePort()];
  for (const port of ports) {
    const [join, advertise] = [`ws://127.0.0.1:${ports[0]}`, `ws://127.0.0.1:${port}`];
    const server = await startServer({ env: {}, join, advertise, key: 'ab'.repeat(32), logger: {}, expose: [] });
    const http = createServer(({ url = '' }, response) => void setTimeout(() => response.end(), Number(url.slice(1))));
    server.attach(http);
    await listen(http, port);
    stack.defer(() => server.cluster.close().finally(() => http.close()));
    await server.cluster.waitFor({ members: all.length + 1, timeoutMs: WAIT.timeout });
    const request = async (ms: number) => {
      get({ host: '127.0.0.1', port, path: `/${ms}`, agent: false }, (response) => response.resume());
      await once(http, 'request');
    };
    all.push({ server, cluster: server.cluster, http, request });
  }
  for (const { cluster } of all) await cluster.waitFor({ members: 3, timeoutMs: WAIT.timeout });
  const stores = await Promise.all(all.map(({ cluster }) => createStore(cluster)));
  type Replica = (typeof all)[number] & { store: (typeof stores)[number] };
  return all.map((one, index) => ({ ...one, store: stores[index] })) as [Replica, Replica, Replica];
}

test.concurrent.for([0, 8000])('the oldest replica hands over after a request of %i ms', async (requestMs) => {
  await using stack = new AsyncDisposableStack();
  const [oldest, ...others] = await replicas(stack);
  await oldest.request(requestMs);
  await close(oldest.http);
  const states = () => others.map(({ cluster }) => cluster.member(oldest.cluster.id)?.state);
  expect(states()).toEqual(['alive', 'alive']);
  await oldest.store.set('last', 1);
  await oldest.server.close();
  expect(others.map(({ store }) => store.get('last'))).toEqual([1, 1]);
  await vi.waitFor(() => expect(states()).toEqual(['leaving', 'leaving']), WAIT);
});

test.concurrent('replicas that stop together stay connected during their requests', async () => {
  await using stack = new AsyncDisposableStack();
  const all = await replicas(stack);
  for (const { request } of all) await request(5000);
  const stopped = all.map(({ http, server }) => close(http).then(() => server.close({ timeoutMs: 10_000 })));
  await sleep(1000);
  await all[2].store.set('last', 1);
  await vi.waitUntil(() => all.every(({ store }) => store.get('last') === 1), WAIT);
  await Promise.all(stopped);
});

test.concurrent('a leaving replica keeps the connections of the others', async () => {
  await using stack = new AsyncDisposableStack();
  const [oldest, other] = await replicas(stack);
  const began = Promise.withResolvers<void>();
  oldest.cluster.handle(where, async () => {
    began.resolve();
    await sleep(1500);
    return isClosed ? 'closed' : 'open';
  });
  const running = other.cluster.request(oldest.cluster.id, where, 0);
  await began.promise;
  let isClosed = false;
  await Promise.all([close(oldest.http).then(() => (isClosed = true)), oldest.server.close()]);
  expect(await running).toBe('open');
});

test.concurrent("closing the port lets another replica's call finish", async () => {
  await using stack = new AsyncDisposableStack();
  const [oldest, other] = await replicas(stack);
  const began = Promise.withResolvers<void>();
  oldest.cluster.handle(where, async () => {
    began.resolve();
    await sleep(1500);
    return 'done';
  });
  const running = other.cluster.request(oldest.cluster.id, where, 0);
  await began.promise;
  await close(oldest.http);
  expect(await running).toBe('done');
});
