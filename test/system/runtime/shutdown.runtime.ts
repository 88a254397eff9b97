/** `withShutdown` in real processes of Node, Bun and Deno, with HTTP requests that are calling a service. */
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { Agent, get } from 'node:http';
import { createConnection } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, type TestContext, test, vi } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { defineRequest } from '../../../src/index.js';
import { startCluster } from '../../../src/server/server.node.js';
import { blocksOf, ROOT } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { Program } from '../../support/io/program.js';
import { BUN, DENO } from './members-hosts.js';

const WAIT = { timeout: 30_000, interval: 20 };
const NODE = [process.execPath];
const RUNTIMES = { Node: NODE, Bun: BUN, Deno: DENO };
const REPLICA = `${ROOT}test/support/io/shutdown-replica.mjs`;

type Recipe = [kind: string, api: string, runtime: string, command: string[]];
const RECIPES = Object.entries(RUNTIMES).flatMap(([name, command]) =>
  ['plain', 'server'].flatMap((kind) =>
    ['node:http', ...(name === 'Node' ? [] : ['serve'])].map((api) => [kind, api, name, command] as Recipe),
  ),
);
const ON_NODE: Recipe = ['plain', 'node:http', 'Node', NODE];

const refuses = (port: number) =>
  new Promise<boolean>((resolve) => {
    const socket = createConnection(port, '127.0.0.1', () => {
      socket.destroy();
      resolve(false);
    });
    socket.on('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED'));
  });

/** Starts a replica, and a worker that holds each call for a path below /held until the test responds to it. */
async function start(
  [KIND, API, , [command = '', ...args]]: Recipe,
  { onTestFinished, expect }: TestContext,
  { options = {}, FAULT = '', file = REPLICA } = {},
) {
  const bind = `127.0.0.1:${await freePort()}`;
  const worker = await startCluster({ bind, tags: ['thumbnails'], requestTimeoutMs: 60_000, logger: {}, env: {} });
  const held = new Map<unknown, () => void>();
  worker.handle(defineRequest('thumbnail'), ({ data }) =>
    String(data).startsWith('/held') ? new Promise((resolve) => held.set(data, () => resolve('late'))) : 'small',
  );
  const changes: string[] = [];
  worker.on('state', ({ member }) => void (member.state === 'dead' && changes.push('dead')));
  worker.on('left', () => void changes.push('left'));

  const port = await freePort();
  const env = { KIND, API, FAULT, OPTIONS: JSON.stringify(options), ISOGOSSIP_JOIN: bind, PORT: `${port}` };
  const program = new Program(command, [...args, file], env);
  const agent = new Agent({ keepAlive: true });
  onTestFinished(async () => {
    program.kill();
    agent.destroy();
    await Promise.all([program.ended, worker.close()]);
  });
  /** @returns the status, the header `connection` and the body, or the code of the error. */
  const visit = (path: string, how: Agent | false = agent) =>
    new Promise<string>((resolve) => {
      const failed = (error: NodeJS.ErrnoException) => resolve(String(error.code));
      get({ host: '127.0.0.1', port, path, agent: how }, (response) => {
        const { statusCode, headers } = response;
        const describe = (chunks: Buffer[]) => `${statusCode} ${headers.connection ?? 'keep-alive'} ${chunks.join('')}`;
        response.toArray().then((chunks) => resolve(describe(chunks)), failed);
      }).on('error', failed);
    });
  const hold = async (path: string) => {
    const response = visit(path);
    await vi.waitUntil(() => held.has(path), WAIT);
    return { response, respond: held.get(path) as () => void };
  };
  const probe = () => visit('/gossip/ready', false);
  await expect.poll(probe, WAIT).toMatch(/^200/);
  await expect.poll(() => visit('/'), WAIT).toMatch(/^200 keep-alive small$/);
  return { program, port, changes, visit, hold, probe };
}

describe.for(RECIPES)('a %s service with %s on %s', { concurrent: true, timeout: 90_000 }, (recipe) => {
  const [kind, api, runtime] = recipe;
  const staysOpen = api === 'serve' && runtime === 'Deno';

  test('serves on after SIGTERM, and finishes open requests', async (context) => {
    const { expect } = context;
    const options = { noticeMs: 3000, requestsMs: 30_000 };
    const { program, port, changes, visit, hold, probe } = await start(recipe, context, { options });
    const socket = createConnection(port, '127.0.0.1');
    context.onTestFinished(() => void socket.destroy());
    // HAProxy's probe has no Host.
    socket.write('GET /gossip/ready HTTP/1.0\r\n\r\n');
    expect(String(await once(socket, 'data'))).toMatch(/^HTTP\S+ 200/);
    const gateways = `ws://127.0.0.1:${port}/gossip`;
    const client = kind === 'server' ? connect({ gateways, logger: {} }) : undefined;
    context.onTestFinished(() => client?.close());
    await client?.request(defineRequest('echo'), 1);
    const statuses: string[] = [];
    client?.on('status', ({ status }) => statuses.push(status));
    const [open, streamed] = await Promise.all([hold('/held'), hold('/held/stream')]);

    program.kill('SIGTERM');
    await expect.poll(probe, WAIT).toMatch(/^503/);
    program.kill('SIGINT');
    expect(await visit('/'), program.printed).toBe('200 close small');
    if (api === 'serve') expect(await visit('/redirect')).toMatch(/^302 close/);

    if (staysOpen) await expect.poll(() => visit('/', false), WAIT).toMatch(/^503/);
    else await vi.waitUntil(() => refuses(port), WAIT);
    if (staysOpen && client) expect(await visit('/gossip/live', false)).toMatch(/^200/);
    program.kill('SIGTERM');
    if (client) expect([await client.request(defineRequest('echo'), 2), statuses]).toEqual([2, []]);
    open.respond();
    expect(await open.response, program.printed).toBe('200 close late');
    await sleep(500);
    streamed.respond();
    expect(await streamed.response, program.printed).toMatch(/^200 \S+ first late$/);
    expect(await program.ended, program.printed).toBe(0);
    expect(program.printed.match(/beforeExit: .*/g)).toEqual(['beforeExit: closed']);
    await expect.poll(() => changes, WAIT).toEqual(['left']);
  });
});

describe.for(RECIPES.filter(([kind]) => kind === 'plain'))(
  'a %s service with %s on %s',
  { concurrent: true, timeout: 90_000 },
  (recipe) => {
    test('leaves at the deadline of a slow request', async (context) => {
      const { expect } = context;
      const options = { noticeMs: 0, requestsMs: 300 };
      const { program, changes, hold } = await start(recipe, context, { options });
      await hold('/held');
      program.kill('SIGTERM');
      expect(await program.ended, program.printed).toBe(0);
      expect(program.printed).toContain('HTTP requests are still open after 300 ms');
      await expect.poll(() => changes, WAIT).toEqual(['left']);
    });

    // The manual states this limit: Deno.serve reports a buffered body as sent at once.
    if (recipe[1] === 'serve' && recipe[2] === 'Deno') return;
    test('sends a large response to a slow reader', async (context) => {
      const { program, port } = await start(recipe, context, { options: { noticeMs: 0, requestsMs: 30_000 } });
      const [response] = await once(get({ host: '127.0.0.1', port, path: '/large' }), 'response');
      program.kill('SIGTERM');
      await sleep(1000);
      context.expect(Buffer.concat(await response.toArray()).length).toBe(30e6);
      context.expect(await program.ended, program.printed).toBe(0);
    });
  },
);

test.concurrent.for([
  ['leave rejects', /leave\(\) failed during the shutdown: no handover.*beforeExit: /s],
  ['beforeExit throws', /beforeExit failed during the shutdown: no database/],
  ['beforeExit hangs', /beforeExit has not finished in time/],
] as const)('logs and exits with 1 if %s', { timeout: 90_000 }, async ([FAULT, logged], context) => {
  const { program } = await start(ON_NODE, context, { FAULT, options: { noticeMs: 0, leaveMs: 500 } });
  program.kill('SIGTERM');
  context.expect(await program.ended, program.printed).toBe(1);
  context.expect(program.printed).toMatch(logged);
});

test.concurrent("the manual's recipe pauses at SIGINT without a terminal", { timeout: 90_000 }, async (context) => {
  const { expect } = context;
  const name = 'site.mjs';
  const file = `${ROOT}dist.members/shutdown-${name}`;
  await mkdir(`${ROOT}dist.members`, { recursive: true });
  await writeFile(file, blocksOf('docs/operate/production.md').find((block) => block.file === name)?.code ?? '');
  const { program, changes, visit, probe } = await start(ON_NODE, context, { file });
  program.kill('SIGINT');
  await expect.poll(probe, WAIT).toMatch(/^503/);
  await sleep(500);
  expect(await visit('/', false)).toBe('200 close small');
  expect(await program.ended, program.printed).toBe(0);
  await expect.poll(() => changes, WAIT).toEqual(['left']);
});
