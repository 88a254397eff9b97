/** `attach` beside an application's own routes, real WebSocket plug-ins and HTTP/2, on each runtime. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { request as httpRequest } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { request as httpsRequest } from 'node:https';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { connect, defineMessage, defineRequest } from '../../../src/client/index.js';
import { startCluster } from '../../../src/server/server.node.js';
import { install } from '../../../tools/packages.mjs';
import { blocksOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { createProject, type Project } from './project.js';

const fixture = (name: string) => fileURLToPath(new URL(`../../support/fixtures/test-${name}.pem`, import.meta.url));
const ca = readFileSync(fixture('cert'));
const H2C = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AAMAAABkAAQCAAAAAAIAAAAA' };
const HANDSHAKE = {
  connection: 'Upgrade',
  upgrade: 'websocket',
  'sec-websocket-version': '13',
  'sec-websocket-key': Buffer.alloc(16).toString('base64'),
};

let project: Project;
let runtimes: Record<string, string[]>;
beforeAll(async () => {
  project = await createProject('servers');
  const others = await install('bun-deno');
  runtimes = {
    node: [process.execPath],
    bun: [join(others, 'bun/bin/bun.exe')],
    deno: [join(others, 'deno/deno'), 'run', '--allow-all', '--cached-only'],
  };
});
afterEach(endAll);
afterAll(() => project?.remove());

function send(url: string, headers = {}, body?: string): Promise<string> {
  const options = { method: body ? 'POST' : 'GET', headers: { 'content-type': 'text/plain', ...headers }, ca };
  return new Promise((resolve) => {
    (url.startsWith('https') ? httpsRequest : httpRequest)(url, { ...options, agent: false })
      .on('response', async (response) => resolve(`${response.statusCode} ${(await response.toArray()).join('')}`))
      .on('upgrade', (_response, socket) => resolve(socket.destroy() && '101'))
      .on('error', (error) => resolve(error.message))
      .end(body);
  });
}

async function overHttp2(origin: string, path: string): Promise<number> {
  const session = connectHttp2(origin, { ca });
  const [headers] = await once(session.request({ ':path': path }).resume(), 'response');
  session.destroy();
  return headers[':status'];
}

test.each([
  ...['http', 'http2', 'ws', 'fastify', 'hono'].map((host) => [host, 'node']),
  ...['http', 'ws', 'fastify', 'hono'].flatMap((host) => [
    [host, 'bun'],
    [host, 'deno'],
  ]),
])('attach respects the routes and login of %s on %s', async (host, runtime) => {
  const [command, ...args] = runtimes[runtime] as [string, ...string[]];
  const env = { KEY_FILE: fixture('key'), CERT_FILE: fixture('cert'), NO_COLOR: '1' };
  const program = new Program(command, [...args, 'host.js', host], env, project.folder);
  const origin = `${host === 'http2' ? 'https' : 'http'}://127.0.0.1:${await program.prints(/port (\d+)/)}`;
  const order = (line: string) => {
    program.type(line);
    return program.prints(new RegExp(`did ${line}`));
  };
  const others = () =>
    Promise.all([
      send(`${origin}/api`),
      send(`${origin}/api`, H2C),
      send(`${origin}/api`, H2C, 'body'),
      send(`${origin}/own`, HANDSHAKE),
      send(`${origin}/nothing`, HANDSHAKE),
      send(`${origin}/gossip/other`, HANDSHAKE),
      host === 'http2' && overHttp2(origin, '/api'),
    ]);

  const before = await others();
  const gatewayBefore = await send(`${origin}/gossip`, HANDSHAKE);
  expect(before[0]).toBe('200 app:');
  expect(before[3]).toBe(host.startsWith('http') ? '200 app:' : '101');

  await order('attach');
  class Trusting extends WebSocket {
    constructor(url: string, protocols?: string[]) {
      super(url, protocols, { ca });
    }
  }
  const client = connect({ gateways: `${origin.replace('http', 'ws')}/gossip`, WebSocket: Trusting as never });
  onTestFinished(() => client.close());
  const statuses: string[] = [];
  await client.whenReady();
  client.on('status', ({ status }) => statuses.push(status));
  expect(await others()).toEqual(before);
  for (const headers of [{}, H2C, HANDSHAKE])
    expect(await send(`${origin}/gossip/live`, headers)).toBe('200 {"status":"connected"}');
  expect(await send(`${origin}/gossip`, H2C)).toMatch(/^426 /);
  if (host === 'http2') expect(await overHttp2(origin, '/gossip')).toBe(426);
  if (!host.startsWith('http')) {
    expect(await send(`${origin}/gossip`, { ...HANDSHAKE, cookie: 'wrong' })).toMatch(/^401 /);
    const late = new WebSocket(`${origin}/gossip`, { headers: { cookie: 'late' } }).on('error', () => {});
    // The gateway's own timeout would send a close frame.
    expect(await new Promise((resolve) => late.on('close', resolve))).toBe(1006);
  }
  if (host === 'ws') {
    // Unlike a WebSocket client, this one does not close by itself when it reads an invalid frame.
    const direct = httpRequest(`${origin}/gossip`, { headers: { ...HANDSHAKE, cookie: 'late-direct' } }).end();
    const [, socket] = await once(direct, 'upgrade');
    // 0x88 begins the close frame of the gateway's own timeout.
    expect((await socket.setEncoding('latin1').toArray()).join('')).not.toMatch(/HTTP|\x88/);
  }
  expect(await client.request(defineRequest('hello'), null)).toBe('gateway');
  expect(statuses).toEqual([]);

  await client.close();
  await order('close');
  expect(await others()).toEqual(before);
  expect(await send(`${origin}/gossip`, HANDSHAKE)).toBe(gatewayBefore);
  expect(await send(`${origin}/gossip/ready`)).toMatch(/^503 /);
});

const PAGE = 'docs/integrations/node-servers.md';
const [ON_EXPRESS = '', ...ON_FASTIFY] = blocksOf(PAGE).map(({ code }) => code);
const ATTACH = ON_EXPRESS.trim().split('\n').at(-1) ?? '';
const ROUTES = '// your plug-ins and routes';
const WITH_SHUTDOWN = {
  Express: `import express from 'express';
    const app = express().get('/', async (_, response) => response.send(await route()));
    ${ATTACH}`,
  Fastify: `import Fastify from 'fastify';
    ${ON_FASTIFY[0]?.replace(/^(import|const server) .*/gm, '').replace(ROUTES, "app.get('/', route);")}`,
  Hono: `import { getRequestListener } from '@hono/node-server';
    import { Hono } from 'hono';
    const app = new Hono().get('/', async (c) => c.text(await route()));
    ${ATTACH.replace('app', 'getRequestListener(app.fetch)')}`,
};

test.each(Object.entries(WITH_SHUTDOWN))('%s finishes a request before the member leaves', async (_, lines) => {
  const port = await freePort();
  const code = `import { createServer as createHttpServer } from 'node:http';
    import { setTimeout as sleep } from 'node:timers/promises';
    import { startServer, withShutdown } from 'isogossip/server';
    const server = await startServer();
    let http;
    const createServer = (handler) => (http = createHttpServer(handler));
    async function route() {
      console.log('open');
      while (http.listening) await sleep(10);
      await sleep(500);
      return server.cluster.status;
    }
    ${lines.replace('(3000)', `(${port}, '127.0.0.1')`)}`;
  await writeFile(join(project.folder, 'with-shutdown.js'), code);
  const program = new Program(process.execPath, ['with-shutdown.js'], { PORT: `${port}` }, project.folder);
  await expect.poll(() => send(`http://127.0.0.1:${port}/gossip/ready`), { timeout: 15_000 }).toMatch(/^200/);
  const response = send(`http://127.0.0.1:${port}/`);
  await program.prints(/open/);
  program.kill('SIGINT');
  expect([await response, await program.ended]).toEqual(['200 connected', 0]);
});

test.each([false, true])('both addresses of localhost have the gateway, with a login hook: %s', async (hasLogin) => {
  const code = `import dns from 'node:dns';
    import Fastify from 'fastify';
    import { startServer } from 'isogossip/server';
    const { lookup } = dns;
    const both = ['127.0.0.1', '127.0.0.2'].map((address) => ({ address, family: 4 }));
    dns.lookup = (name, options, done) =>
      name === 'localhost' ? process.nextTick(done, null, both) : lookup(name, options, done);
    const server = await startServer({ authorize: () => true, expose: [] });
    const app = Fastify();
    server.attach(app.server);
    if (${hasLogin}) await app.register(import('@fastify/websocket'));
    app.addHook('onRequest', async ({ headers }, reply) => headers.cookie && reply.code(401).send());
    app.post('/api', ({ body }) => body);
    await app.listen({ port: 0 });
    console.log('port', app.server.address().port);`;
  await writeFile(join(project.folder, 'localhost.js'), code);
  const port = await new Program(process.execPath, ['localhost.js'], {}, project.folder).prints(/port (\d+)/);
  // Only Linux has a second IPv4 address on loopback.
  for (const host of process.platform === 'linux' ? ['127.0.0.1', '127.0.0.2'] : ['127.0.0.1']) {
    const origin = `http://${host}:${port}`;
    expect(await send(`${origin}/gossip`, HANDSHAKE)).toBe('101');
    if (hasLogin) expect(await send(`${origin}/gossip`, { ...HANDSHAKE, cookie: 'wrong' })).toMatch(/^401 /);
    else expect(await send(`${origin}/api`, H2C, 'body')).toBe('200 body');
  }
});

/** A database that takes 300 ms a query, one at a time, and that an `onClose` hook closes. */
const SLOW_CLEANUPS = `
  const { defineMessage } = await import('isogossip');
  let queue = Promise.resolve();
  let isOpen = true;
  const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
  const query = (row) => (queue = queue.then(() => pause(300)).then(() => isOpen && console.log('row:', row)));
  server.gateway.on('connected', ({ user }) => console.log('began:', user));
  server.gateway.on('disconnected', ({ user }) => query(user));
  const mail = () => pause(3000).then(() => query('mail'));
  server.cluster.on(defineMessage('mail'), () => (console.log('began: mail'), mail()));
  app.register(async (plugin) => plugin.addHook('onClose', async () => console.log('open:', (isOpen = false))));
  await server.cluster.waitFor({ members: 2, timeoutMs: 60_000 });`;

test.for([
  ['withShutdown', 0],
  ['app.close()', 1],
] as const)('a deploy under %s loses no cleanup', { timeout: 120_000 }, async ([, recipe]) => {
  const code = ON_FASTIFY[recipe]
    ?.replace('expose: []', 'authorize: ({ ticket }) => ({ user: ticket }), $&')
    .replace('{ beforeExit', '{ noticeMs: 0, beforeExit')
    .replace(ROUTES, SLOW_CLEANUPS);
  await writeFile(join(project.folder, 'replica.js'), `${code}\nconsole.log('id', server.cluster.id);`);
  await using seed = await startCluster({ bind: '127.0.0.1:0', env: {}, logger: {} });
  const ports = [await freePort(), await freePort()];
  const start = (port: number) =>
    new Program(process.execPath, ['replica.js'], { PORT: `${port}`, ISOGOSSIP_JOIN: seed.address }, project.folder);
  const [old, next] = ports.map(start) as [Program, Program];
  const [id = ''] = await Promise.all([old, next].map((one) => one.prints(/^id (\S+)/m)));
  const gateways = ports.map((port) => `ws://127.0.0.1:${port}/gossip`);
  const users = ['ada', 'ben', 'cy', 'di', 'eve', 'flo'];
  for (const ticket of users) {
    const client = connect({ gateways, ticket, logger: {} });
    onTestFinished(() => client.close());
    await client.whenReady();
  }
  await seed.send(id, defineMessage('mail'), null);
  await old.prints(/began: mail/);
  old.kill('SIGTERM');
  expect(await old.ended, old.printed).toBe(0);
  expect(old.printed.match(/(?<=^row: ).*/gm)?.sort()).toEqual([...users, 'mail']);
  expect(old.printed).toContain('open: false');
  for (const user of users) await next.prints(new RegExp(`began: ${user}`));
});
