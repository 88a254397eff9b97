/** `attach` on plain servers. The tests with real plug-ins and other runtimes are in `system/frameworks`. */
import { once } from 'node:events';
import { createServer, get, type Server as HttpServer, request as httpRequest } from 'node:http';
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2';
import { type AddressInfo, connect as connectTcp, type Server as NetServer, type Socket } from 'node:net';
import { Readable } from 'node:stream';
import { expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { connect } from '../../src/client/index.js';
import { createCluster, defineRequest } from '../../src/index.js';
import { startServer } from '../../src/server/server.node.js';
// Loaded now, so that compiling it does not count toward the first test's timeout.
import '../../src/server/start-server.node.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';

const hello = defineRequest<null, string>('hello');

async function start(options = {}) {
  const warn = vi.fn();
  const server = await startServer({ env: {}, authorize: () => true, expose: [hello], logger: { warn }, ...options });
  onTestFinished(() => server.cluster.close());
  server.cluster.handle(hello, () => 'gateway');
  return { server, warnings: () => warn.mock.calls.map(([message]) => message) };
}

async function listen(server: NetServer): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

function greet(port: number): Promise<string> {
  const client = connect({ gateways: `ws://127.0.0.1:${port}/gossip`, logger: {} });
  return client.request(hello, null).finally(() => client.close());
}

async function status(port: number | string, path: string, headers = {}): Promise<number> {
  const [response] = await once(get({ host: '127.0.0.1', port, path, headers, agent: false }), 'response');
  return response.resume().statusCode;
}

const response = (status: number) => `HTTP/1.1 ${status} Text\r\n\r\n`;

/** Resolves with the status of a handshake, or 0 if there is none. */
function handshake(port: number, path = '/gossip'): Promise<number | undefined> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}${path}`);
  return new Promise<number | undefined>((resolve) => {
    socket.on('open', () => resolve(101)).on('error', () => resolve(0));
    socket.on('unexpected-response', (_request, { statusCode }) => resolve(statusCode));
  }).finally(() => socket.terminate());
}

test('a server that exposes a type needs authorize', async () => {
  await expect(start({ authorize: undefined })).rejects.toThrow('add authorize: () => true');
});

test('a server only for jobs is ready, and admits nobody', async () => {
  const { server } = await start({ authorize: undefined, expose: undefined });
  const http = createServer();
  server.attach(http);
  const port = await listen(http);
  expect(await status(port, '/gossip/ready')).toBe(200);
  await expect(greet(port)).rejects.toThrow('no option authorize');
});

test('a catch-all WebSocket server cannot take the gateway’s sockets', async () => {
  const { server } = await start();
  const http = createServer();
  server.attach(http);
  const foreign = vi.fn();
  new WebSocketServer({ server: http }).on('connection', foreign);
  expect(await greet(await listen(http))).toBe('gateway');
  expect([foreign.mock.calls, http.listenerCount('upgrade')]).toEqual([[], 1]);
});

test('an offer of HTTP/2 reaches the probes beside an upgrade listener', async () => {
  const { server } = await start();
  const http = createServer().on('upgrade', (_request, stream) => stream.destroy());
  server.attach(http);
  expect(await status(await listen(http), '/gossip/live', { connection: 'Upgrade', upgrade: 'h2c' })).toBe(200);
});

test('a closing or closed gateway responds with 503', async () => {
  const { server } = await start();
  const http = createServer((_request, response) => response.end());
  server.attach(http);
  const port = await listen(http);
  const lingering = new WebSocket(`ws://127.0.0.1:${port}/gossip`);
  await once(lingering, 'open');
  const statuses = async () => [
    await handshake(port),
    server.fetch(new Request('http://localhost/gossip', { headers: { upgrade: 'websocket' } })).status,
    await status(port, '/gossip/ready'),
  ];
  const closed = server.gateway.close();
  expect(await statuses()).toEqual([503, 503, 503]);
  lingering.terminate();
  await closed;
  expect(await statuses()).toEqual([503, 503, 503]);
  http.on('upgrade', () => {});
  expect(await handshake(port)).toBe(503);
});

test('fetch takes a URL that is only a path', async () => {
  const { server } = await start();
  const statusOf = (url: string, headers = {}) =>
    server.fetch({ url, headers: new Headers(headers) } as Request).status;
  expect(['/gossip/ready?a', '//a/gossip/ready', '//'].map((url) => statusOf(url))).toEqual([200, 404, 404]);
  expect(statusOf('/gossip', { upgrade: 'websocket' })).toBe(426);
});

test('a new server takes the path of a closed one', async () => {
  const http = createServer((_request, response) => response.end());
  const { server } = await start();
  server.attach(http);
  await server.close();
  (await start()).server.attach(http);
  expect(await handshake(await listen(http))).toBe(101);
});

test('after close, only the probes stay ours', async () => {
  const { server } = await start();
  const http = createServer((_request, response) => response.end());
  server.attach(http);
  const port = await listen(http);
  await server.close();
  expect([await status(port, '/gossip'), await status(port, '/gossip/ready')]).toEqual([200, 503]);
});

test.each<[string, (socket: Socket) => unknown, number]>([
  ['destroys the socket', (socket) => socket.destroy(new Error('unknown path')), 1],
  ['ends the socket', (socket) => socket.end(), 1],
  ['responds with 400', (socket) => socket.end(response(400)), 1],
  ['responds with 404', (socket) => socket.end(response(404)), 1],
  ['responds with 101', (socket) => socket.write(response(101)), 0],
  ['only sets options', (socket) => socket.setNoDelay().setTimeout(1).setEncoding('utf8'), 0],
])('a listener that %s refuses nobody', async (_name, act, count) => {
  const { server, warnings } = await start({ authorize: () => true });
  const http = createServer().on('upgrade', (_request, socket) => act(socket as Socket));
  server.attach(http);
  const port = await listen(http);
  expect([await greet(port), await greet(port)]).toEqual(['gateway', 'gateway']);
  expect(warnings()).toEqual(Array(count).fill(expect.stringContaining('option authorize')));
});

test.each<[string, (socket: Socket) => unknown, number]>([
  ['401', (socket) => socket.write(response(401)) && socket.destroy(), 401],
  ['a redirect', (socket) => socket.end(response(302)), 302],
  ['a login page', (socket) => socket.write(response(200)), 200],
  ['a status in pieces', (socket) => [...response(403)].map((byte) => socket.write(byte)), 403],
  ['an exception', () => JSON.parse('no session'), 500],
  ['a rejection', () => Promise.reject(new Error('no session')), 500],
])('a listener behind a router refuses with %s', async (_name, act, status) => {
  const { server, warnings } = await start();
  const http = createServer().on('upgrade', (_request, socket) => socket.end(response(404)));
  server.attach(http);
  http.on('upgrade', function checkLogin(_request, socket) {
    return act(socket as Socket);
  });
  const port = await listen(http);
  expect([await handshake(port), await handshake(port)]).toEqual([status, status]);
  expect(warnings().slice(1)).toEqual([expect.stringMatching(/2 \(checkLogin\) refused .* to exempt \/gossip/)]);
});

test('a router does not hide an ignored login check', async () => {
  const { server, warnings } = await start();
  const http = createServer().on('upgrade', (_request, socket) => socket.end(response(404)));
  server.attach(http.on('upgrade', (_request, socket) => socket.destroy()));
  await handshake(await listen(http));
  expect(warnings().slice(1)).toEqual([expect.stringContaining('listener 2 closed the socket')]);
});

test('an ignored shouldUpgradeCallback causes one warning', async () => {
  const { server, warnings } = await start();
  const shouldUpgradeCallback = ({ headers }: { url: string; headers: object }) => 'cookie' in headers;
  const http = Object.assign(createServer(), { shouldUpgradeCallback });
  server.attach(http);
  const visit = (more = {}) =>
    http.shouldUpgradeCallback({ url: '/gossip', headers: { upgrade: 'websocket', ...more } });
  expect([visit({ cookie: 'a' }), warnings()]).toEqual([true, []]);
  expect([visit(), visit(), warnings()]).toEqual([true, true, [expect.stringContaining('returned false')]]);
});

test('a shouldUpgradeCallback that rejects only causes a warning', async () => {
  const { server, warnings } = await start();
  const http = Object.assign(createServer(), { shouldUpgradeCallback: (_: object) => Promise.reject(new Error('no')) });
  server.attach(http);
  expect(http.shouldUpgradeCallback({ url: '/gossip', headers: { upgrade: 'websocket' } })).toBe(true);
  expect(warnings()).toEqual([expect.stringContaining('returned a promise')]);
});

test('a socket without a listener limit causes no warning', async () => {
  const { server } = await start();
  const http = createServer().on('connection', (socket) => socket.setMaxListeners(0));
  server.attach(http.on('upgrade', () => {}));
  using emitWarning = vi.spyOn(process, 'emitWarning');
  expect([await handshake(await listen(http)), emitWarning.mock.calls]).toEqual([101, []]);
});

test.each([
  ['write', 'the socket argument'],
  ['write', 'request.socket'],
  ['end', 'request.socket'],
] as const)('a late %s on %s disconnects the visitor', async (method, where) => {
  const { server, warnings } = await start();
  const http = createServer();
  server.attach(http);
  const visitor = new WebSocket(`ws://127.0.0.1:${await listen(http)}/gossip`);
  const [[request, socket]] = await Promise.all([once(http, 'upgrade'), once(visitor, 'open')]);
  (where === 'request.socket' ? request.socket : socket)[method](response(401));
  expect(request.socket.destroyed).toBe(true);
  await Promise.all([once(visitor, 'close'), once(socket, 'close')]);
  expect(warnings()).toEqual([expect.stringContaining('only option authorize can safely wait')]);
});

test('a response through request.socket refuses the visitor', async () => {
  const { server } = await start();
  const http = createServer().on('upgrade', ({ socket }) => socket.write(response(401)));
  server.attach(http);
  const headers = { connection: 'Upgrade', upgrade: 'websocket' };
  const [refusal] = await once(
    get({ host: '127.0.0.1', port: await listen(http), path: '/gossip', headers }),
    'response',
  );
  expect([refusal.statusCode, await refusal.toArray()]).toEqual([401, []]);
});

test.each([
  ['Content-Length: 1', 'x'],
  ['Transfer-Encoding: chunked', '0\r\n\r\n'],
])('a handshake with %s cannot pass a refusal', async (header, body) => {
  const { server } = await start();
  const http = createServer().on('upgrade', ({ socket }) => socket.write(response(401)));
  server.attach(http);
  const key = `Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${Buffer.alloc(16).toString('base64')}`;
  const socket = connectTcp(await listen(http), '127.0.0.1');
  socket.write(
    `GET /gossip HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n${key}\r\n${header}\r\n\r\n`,
  );
  let received = '';
  for await (const chunk of socket) {
    // Node.js treats a body differently if it arrives after the headers.
    if (!received) socket.write(body);
    received += chunk;
    expect(received).not.toContain('HTTP/1.1 101');
  }
  expect(received).toMatch(/^HTTP\/1.1 401/);
});

test('a visitor cannot forge a header that a listener sets', async () => {
  const authorize = vi.fn((_visitor: { headers: Headers }) => true);
  const { server } = await start({ authorize });
  const http = createServer().on('upgrade', ({ headers }, socket) => {
    headers['x-user'] = `guest at ${(socket as Socket).remoteAddress}`;
    delete headers['x-role'];
  });
  server.attach(http);
  class Forging extends WebSocket {
    constructor(url: string, protocols?: string[]) {
      super(url, protocols, { headers: { 'x-user': 'ada', 'x-role': 'admin' } });
    }
  }
  const client = connect({ gateways: `ws://127.0.0.1:${await listen(http)}/gossip`, WebSocket: Forging as never });
  await client.whenReady().finally(() => client.close());
  const seen = authorize.mock.calls.map(([{ headers }]) => [headers.get('x-user'), headers.get('x-role')]);
  expect(seen).toEqual([['guest at 127.0.0.1', null]]);
});

test('a login check never sees the members’ path', async () => {
  const http = createServer().on('upgrade', (_request, socket) => socket.end(response(401)));
  const port = await listen(http);
  const { server } = await start({ advertise: `ws://127.0.0.1:${port}`, key: 'ab'.repeat(32) });
  server.attach(http);
  expect([await handshake(port), await handshake(port, '/gossip/members')]).toEqual([401, 101]);
});

test('upgrades that a second server forwards reach the gateway', async () => {
  const { server } = await start();
  const [main, second] = [createServer(), createServer()];
  // As Fastify does for the second address of `localhost`, before `attach` can be called.
  second.on('upgrade', main.emit.bind(main, 'upgrade'));
  server.attach(main);
  expect(await greet(await listen(second))).toBe('gateway');
});

/** As Fastify 5.12.13 listens at the second address of `localhost`. @returns its port. */
function listenBeside(main: HttpServer): Promise<number> {
  const second = createServer((_request, response) => response.writeHead(404).end());
  if (main.listenerCount('upgrade') > 0) second.on('upgrade', main.emit.bind(main, 'upgrade'));
  return listen(second);
}

test('a second address has the gateway and its login check', async () => {
  const { server } = await start();
  const main = createServer();
  server.attach(main);
  const port = await listenBeside(main);
  expect(await greet(port)).toBe('gateway');
  main.on('upgrade', (_request, socket) => socket.end(response(401)));
  expect(await handshake(port)).toBe(401);
});

test('a second address serves other offers as plain requests', async () => {
  const { server } = await start();
  const main = createServer(async (request, response) => {
    const body = (await request.toArray()).join('');
    Readable.from([body, 'x'.repeat(1e6), '.']).pipe(response);
  });
  server.attach(main);
  const port = await listenBeside(main);
  const headers = { connection: 'upgrade', upgrade: 'h2c' };
  const [reply] = await once(httpRequest({ port, host: '127.0.0.1', method: 'POST', headers }).end('body'), 'response');
  expect((await reply.toArray()).join('').replace(/x+/, '')).toBe('body.');
  expect(await handshake(port, '/other')).toBe(200);
});

test('a second address responds to the expectation of an offer', async () => {
  const { server } = await start();
  const main = createServer((request, response) => request.pipe(response));
  server.attach(main);
  const port = await listenBeside(main);
  const post = async (expected: string) => {
    const headers = { connection: 'upgrade', upgrade: 'h2c', expect: expected };
    const request = httpRequest({ port, host: '127.0.0.1', method: 'POST', headers }).on('error', () => {});
    request.on('continue', () => request.end('body'));
    const [reply] = await once(request, 'response');
    return [reply.statusCode, (await reply.toArray()).join('')];
  };
  expect(await post('100-continue')).toEqual([200, 'body']);
  expect(await post('other')).toEqual([417, '']);
  main.on('checkContinue', (_request, response) => response.writeHead(413).end());
  expect(await post('100-continue')).toEqual([413, '']);
});

test('a server with only HTTP/2 warns, and survives a GET', async () => {
  const { server, warnings } = await start();
  const http2 = createHttp2Server((_request, response) => response.end());
  server.attach(http2 as unknown as HttpServer);
  const session = connectHttp2(`http://127.0.0.1:${await listen(http2)}`);
  const [headers] = await once(session.request({ ':path': '/gossip' }).resume(), 'response');
  session.destroy();
  expect([headers[':status'], warnings()]).toEqual([426, [expect.stringContaining('allowHTTP1')]]);
});

test.each(['attach', 'fetch', 'listener'])('%s warns once of a proxy that drops the upgrade', async (how) => {
  const { server, warnings } = await start();
  const http = createServer();
  server.attach(http);
  const ownPort = async () => {
    const transport = webSocketTransport({ listen: webSocketListener({ bind: '127.0.0.1:0' }) });
    const member = await createCluster({ transport, logger: server.cluster.logger });
    onTestFinished(() => member.close());
    return new URL(member.address).port;
  };
  const port = await (how === 'listener' ? ownPort() : listen(http));
  const request = (headers = {}) =>
    how === 'fetch'
      ? server.fetch(new Request('http://a/gossip', { headers })).status
      : status(port, '/gossip', headers);
  expect([await request(), warnings()]).toEqual([426, []]);
  for (const key of ['a', 'b']) expect(await request({ 'sec-websocket-key': key })).toBe(426);
  expect(warnings()).toEqual([expect.stringContaining('Upgrade and Connection')]);
});

test('a name in place of a definition points to defineMessage', async () => {
  const { server } = await start();
  const room = await server.channels.subscribe('room');
  const tick = 'tick' as never;
  const calls = [
    async () => server.channels.publish('room', tick, 1),
    async () => server.cluster.broadcast(tick, 1),
    async () => room.publish(tick, 1),
  ];
  for (const call of calls) await expect(call()).rejects.toThrow(/defineMessage/);
});

test('a handshake after server.close() reaches the application', async () => {
  const { server } = await start();
  const http = createServer((_request, response) => response.end());
  server.attach(http);
  await server.close();
  expect(await handshake(await listen(http))).toBe(200);
});
