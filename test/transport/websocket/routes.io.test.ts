/** Several WebSocket listeners on one HTTP server: our own, other copies of the library, and foreign ones. */
import { once } from 'node:events';
import { createServer, get, type Server } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import type { Duplex } from 'node:stream';
import { expect, test, vi } from 'vitest';
import Client, { WebSocketServer } from 'ws';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { createCluster } from '../../../src/cluster/create-cluster.js';
import { createGateway, type GatewayOptions } from '../../../src/gateway/gateway.js';
import { descriptorOf } from '../../../src/transport/direct-write.node.js';
import { createMemoryNetwork } from '../../../src/transport/memory.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { reserveWrites } from '../../../src/transport/websocket/stand-in-socket.node.js';
import { type WebSocketListenContext, webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { after, outcome, rawClient, rawServer } from '../../support/io/websocket-peers.js';
import { TRUSTING } from '../../support/trusting.js';

async function startServer(): Promise<Server> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  after(() => server.close());
  return server;
}

const portOf = (server: Server) => (server.address() as AddressInfo).port;

/** A listener that greets each connection with its name. */
async function listen(
  server: Server,
  path: string,
  name: string,
  more: Partial<WebSocketListenContext> = {},
  listener = webSocketListener,
) {
  const reports: string[] = [];
  const listening = await listener({ server, path })({
    limits: DEFAULT_LIMITS,
    count: (counter) => reports.push(counter),
    warn: (message) => reports.push(message),
    allowsOrigin: () => true,
    accept: (socket) => socket.send(name),
    ...more,
  });
  after(() => listening.close());
  return { reports, close: () => listening.close() };
}

async function greeting(server: Server, path: string) {
  return (await rawClient(`ws://127.0.0.1:${portOf(server)}${path}`)).message(0);
}

function requestUpgrade(server: Server, target: string, headers = '') {
  const socket = connect(portOf(server), '127.0.0.1').on('error', () => {});
  after(() => socket.destroy());
  const key = Buffer.alloc(16).toString('base64');
  const upgrade = `Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${key}`;
  socket.write(`GET ${target} HTTP/1.1\r\nHost: a\r\n${headers}${upgrade}\r\n\r\n`, 'latin1');
  const status = new Promise((resolve) => socket.once('data', (data) => resolve(String(data).split(' ')[1])));
  return { socket, status };
}

/** The listener of a second copy of the library, as after a hot reload. */
async function reloaded(): Promise<typeof webSocketListener> {
  vi.resetModules();
  return (await import('../../../src/transport/websocket/listener.node.js')).webSocketListener;
}

async function startGateway(options: GatewayOptions) {
  const cluster = await createCluster({ transport: createMemoryNetwork().transport() });
  after(() => cluster.close());
  return { cluster, gateway: await createGateway(cluster, { ...TRUSTING, ...options }) };
}

test('three listeners serve their paths and reject all others once', async () => {
  const server = await startServer();
  const all = [
    await listen(server, '/a', 'a'),
    await listen(server, '/b', 'b', { tellsPages: true }),
    await listen(server, '/c', 'c', {}, await reloaded()),
  ];
  for (const name of ['a', 'b', 'c']) expect(await greeting(server, `/${name}?x=/a`)).toBe(name);
  const targets = ['/d', '/a/', '//', '/%', '*', 'http://[/a', '/\xff'];
  for (const target of targets) expect(await requestUpgrade(server, target).status, target).toMatch(/^40[04]$/);
  expect(all.map(({ reports }) => new Set(reports))).toEqual([new Set(), new Set(['wrongPaths']), new Set()]);
});

test('the newer listener of a path serves it until it closes', async () => {
  const server = await startServer();
  const old = await listen(server, '/g', 'old');
  const next = await listen(server, '/g', 'new', {}, await reloaded());
  expect(next.reports).toEqual([expect.stringContaining('already uses the path /g')]);
  expect(await greeting(server, '/g')).toBe('new');
  await next.close();
  expect(await greeting(server, '/g')).toBe('old');
  await old.close();
  expect(server.listenerCount('upgrade')).toBe(0);
  expect((await listen(server, '/g', 'again')).reports).toEqual([]);
  expect(await greeting(server, '/g')).toBe('again');
});

test.each(['write', 'end'] as const)("a late %s of a foreign listener ends a gateway's connection", async (method) => {
  const server = await startServer();
  const { reports } = await listen(server, '/g', 'gateway', { tellsPages: true });
  let socket!: Duplex;
  server.on('upgrade', (_request, given) => (socket = given));
  expect(await greeting(server, '/g')).toBe('gateway');
  socket[method]('HTTP/1.1 401 Unauthorized\r\n\r\n');
  expect([socket.destroyed, reports]).toEqual([true, ['refusedConnections']]);
});

test('the view of a reserved socket works as the socket', async () => {
  const server = await startServer();
  const { status } = requestUpgrade(server, '/');
  const [, socket] = await once(server, 'upgrade');
  const view = reserveWrites(socket, expect.unreachable);
  expect(descriptorOf(view)).toBe(descriptorOf(socket));
  view.end('HTTP/1.1 503 Service Unavailable\r\n\r\n');
  expect(await status).toBe('503');
});

test('a gateway cannot share a path with a transport', async () => {
  const server = await startServer();
  await listen(server, '/', 'transport');
  expect(await outcome(startGateway({ listen: webSocketListener({ server }) }))).toBe('ERR_ADDRESS_IN_USE');
  expect(await greeting(server, '/')).toBe('transport');
});

test('a slow foreign listener keeps its path; unserved paths time out', async () => {
  const server = await startServer();
  await listen(server, '/a', 'a');
  await listen(server, '/b', 'b');
  const foreign = new WebSocketServer({ noServer: true });
  server.on('upgrade', (request, stream, head) => {
    if (request.url !== '/chat') return;
    setTimeout(
      () => foreign.handleUpgrade(request, stream, head, (one) => one.on('message', () => one.send('chat'))),
      5_000,
    );
  });
  expect(await greeting(server, '/a')).toBe('a');
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  after(() => vi.useRealTimers());
  const chat = rawClient(`ws://127.0.0.1:${portOf(server)}/chat`);
  await once(server, 'upgrade');
  const { status } = requestUpgrade(server, '/nothing');
  await once(server, 'upgrade');
  vi.advanceTimersByTime(10_000);
  expect(await status).toBe('404');
  (await chat).socket.send('hello');
  expect(await (await chat).message(0)).toBe('chat');
});

test('a reset on a path that nobody serves is harmless', async () => {
  const server = await startServer();
  await listen(server, '/a', 'a');
  server.on('upgrade', () => {});
  const { socket } = requestUpgrade(server, '/nothing');
  const stream: Duplex = (await once(server, 'upgrade'))[1];
  const closed = new Promise((resolve) => stream.resume().on('close', resolve));
  socket.resetAndDestroy();
  expect(await closed).toBe(true);
  expect(await greeting(server, '/a')).toBe('a');
});

test.each(['before', 'after'])('a catch-all server added %s ours is reported', async (order) => {
  const server = await startServer();
  const catchAll = () => new WebSocketServer({ server }).on('connection', (socket) => socket.send('foreign'));
  if (order === 'before') catchAll();
  const { reports } = await listen(server, '/a', 'a');
  if (order === 'after') catchAll();
  expect(await greeting(server, '/a')).toBe('foreign');
  expect(reports).toEqual(['refusedConnections']);
});

test.each(['accept', 'allowsOrigin', 'protocol'])('an error in %s ends only that connection', async (name) => {
  const server = await startServer();
  const fail = () => {
    throw new Error('broken');
  };
  const { reports } = await listen(server, '/a', 'a', { [name]: fail });
  const { socket } = requestUpgrade(server, '/a', 'Origin: http://a\r\nSec-WebSocket-Protocol: x\r\n');
  await new Promise((resolve) => socket.on('close', resolve));
  expect(reports).toEqual(['socketErrors']);
});

test('a tab learns the path even if the reason is too long', async () => {
  const server = await startServer();
  await listen(server, '/a', 'a', { tellsPages: true });
  const client = new Client(`ws://127.0.0.1:${portOf(server)}/${'x'.repeat(200)}`, { origin: 'http://a' });
  const [code, reason] = await once(client, 'close');
  expect([code, reason.length]).toEqual([4004, 123]);
});

test('a connection that resets while authorize is pending is not admitted', async () => {
  const server = await startServer();
  const pending: ((verdict: Promise<boolean>) => void)[] = [];
  const authorize = () => new Promise<boolean>((resolve) => pending.push(resolve));
  const { gateway } = await startGateway({ listen: webSocketListener({ server }), authorize });
  for (const [i, verdict] of [async () => true, () => Promise.reject(new Error('broken'))].entries()) {
    const accepted = once(server, 'upgrade');
    const leaf = await createCluster({ transport: webSocketTransport({ gateways: [gateway.url] }) });
    const stream: Duplex = (await accepted)[1];
    await vi.waitUntil(() => pending[i], 10_000);
    const closed = new Promise((resolve) => stream.on('close', resolve));
    stream.destroy(Object.assign(new Error('reset'), { code: 'ECONNRESET' }));
    await Promise.all([closed, leaf.close()]);
    pending[i]?.(verdict());
  }
  await greeting(server, '/');
  expect(gateway.leaves).toBe(0);
});

test.each([
  ['a list of origins and no headers', ['https://a.test'], undefined],
  ['an origin and a request that both lack a host', undefined, { headers: new Headers({ origin: 'file://' }) }],
])('a gateway refuses %s', async (_name, origins, info) => {
  const { gateway } = await startGateway({ url: 'ws://a/', origins });
  const { url } = await rawServer((socket) => gateway.accept(socket, info));
  const { socket, messages, closed } = await rawClient(url);
  socket.close();
  expect([(await closed).code, messages]).toEqual([4003, []]);
});

test('a gateway warns of a port that browsers block', async () => {
  const warn = vi.fn();
  const logger = { debug() {}, info() {}, warn, error() {} };
  const cluster = await createCluster({ transport: createMemoryNetwork().transport(), logger });
  after(() => cluster.close());
  await createGateway(cluster, { ...TRUSTING, url: 'wss://a.test:5060/' });
  expect(warn.mock.calls.join()).toContain('port 5060');
});

test('an offer of HTTP/2 reaches the application as a request', async () => {
  const server = await startServer();
  server.on('request', (_request, response) => response.end());
  await listen(server, '/a', 'a');
  const headers = { connection: 'Upgrade', upgrade: 'h2c' };
  const [response] = await once(get({ host: '127.0.0.1', port: portOf(server), headers, agent: false }), 'response');
  expect(response.resume().statusCode).toBe(200);
  expect(await greeting(server, '/a')).toBe('a');
});
