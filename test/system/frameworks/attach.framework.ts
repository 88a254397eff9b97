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
import { connect, defineRequest } from '../../../src/client/index.js';
import { install } from '../../../tools/packages.mjs';
import { blocksOf, textOf } from '../../support/io/docs.js';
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
const linesOf = (name: string) => new RegExp(`^\\| ${name}.* \\| \`(.*)\` \\|$`, 'm').exec(textOf(PAGE))?.[1] ?? '';
const WITH_SHUTDOWN = {
  Express: `import express from 'express';
    const app = express().get('/', async (_, response) => response.send(await route()));
    ${blocksOf(PAGE)[0]?.code.trim().split('\n').at(-1)}`,
  Fastify: `import Fastify from 'fastify';
    ${linesOf('Fastify').replace('await app.listen', "app.get('/', route); $&")}`,
  Hono: `import { getRequestListener } from '@hono/node-server';
    import { Hono } from 'hono';
    const app = new Hono().get('/', async (c) => c.text(await route()));
    ${linesOf('Hono')}`,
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
    ${lines.replace('port: 3000', `port: ${port}, host: '127.0.0.1'`).replace('(3000)', `(${port}, '127.0.0.1')`)}`;
  await writeFile(join(project.folder, 'with-shutdown.js'), code);
  const program = new Program(process.execPath, ['with-shutdown.js'], {}, project.folder);
  await expect.poll(() => send(`http://127.0.0.1:${port}/gossip/ready`), { timeout: 15_000 }).toMatch(/^200/);
  const response = send(`http://127.0.0.1:${port}/`);
  await program.prints(/open/);
  program.kill('SIGINT');
  expect([await response, await program.ended]).toEqual(['200 connected', 0]);
});
