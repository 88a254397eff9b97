/** The manual's shutdown recipes as printed, on Node, Bun and Deno, with HTTP requests that are calling a service. */
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { Agent, get } from 'node:http';
import { createConnection } from 'node:net';
import { describe, type TestContext, test, vi } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { defineRequest } from '../../../src/index.js';
import { startCluster } from '../../../src/server/server.node.js';
import { blocksOf, ROOT } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { Program } from '../../support/io/program.js';
import { BUN, DENO } from './members-hosts.js';
import { HAS_OLD_VERSIONS, OLDEST_BUN, OLDEST_DENO } from './old-versions.js';

const WAIT = { timeout: 30_000, interval: 20 };
const NODE = [process.execPath];
const RUNTIMES = { Node: NODE, Bun: BUN, Deno: DENO };
const OLD_RUNTIMES = HAS_OLD_VERSIONS ? { 'old Bun': OLDEST_BUN, 'old Deno': OLDEST_DENO } : {};
const FILES = ['operate/production', 'integrations/bun', 'integrations/deno'].flatMap((page) =>
  blocksOf(`docs/${page}.md`).filter(({ file }) => file),
);

type Recipe = [file: string, runtime: string, command: string[]];
const on = (file: string, runtimes: Record<string, string[] | undefined>, only = '') =>
  Object.entries(runtimes).flatMap(([name, command]) => (name.includes(only) ? [[file, name, command] as Recipe] : []));
const recipesOn = (runtimes: Record<string, string[] | undefined>) => [
  ...on('api.mjs', runtimes),
  ...on('site.mjs', runtimes),
  ...on('bun-site.mjs', runtimes, 'Bun'),
  ...on('deno-site.mjs', runtimes, 'Deno'),
];

/** It sends no request, because old Deno never responds on a connection that arrives while its port closes. */
const refuses = (port: number) =>
  new Promise<boolean>((resolve) => {
    const socket = createConnection(port, '127.0.0.1', () => {
      socket.destroy();
      resolve(false);
    });
    socket.on('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED'));
  });

/** Starts a recipe, and a worker that holds each call for a path below /held until the test responds to it. */
async function start([file, , [command = '', ...args]]: Recipe, { onTestFinished, expect }: TestContext) {
  await mkdir(`${ROOT}dist.members`, { recursive: true });
  const folder = await mkdtemp(`${ROOT}dist.members/shutdown-`);
  for (const { file, code } of FILES) await writeFile(`${folder}/${file}`, code);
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
  const program = new Program(command, [...args, `${folder}/${file}`], { ISOGOSSIP_JOIN: bind, PORT: `${port}` });
  const agent = new Agent({ keepAlive: true });
  onTestFinished(async () => {
    program.kill();
    agent.destroy();
    await Promise.all([program.ended, worker.close()]);
    await rm(folder, { recursive: true });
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
  const probe = () => visit(file === 'api.mjs' ? '/ready' : '/gossip/ready', false);
  await expect.poll(probe, WAIT).toMatch(/^200/);
  await expect.poll(() => visit('/'), WAIT).toMatch(/^200 keep-alive "?small"?$/);
  return { program, port, changes, visit, hold, probe };
}

describe.for(recipesOn({ ...RUNTIMES, ...OLD_RUNTIMES }))(
  '%s on %s',
  { concurrent: true, timeout: 90_000 },
  (recipe) => {
    const isPlain = recipe[0] === 'api.mjs';
    // A closed port cannot refuse further requests on a keep-alive connection.
    const finished = isPlain ? /^200 close late$/ : /^200 \S+ "?late"?$/;

    test('finishes a request that is calling a service at SIGINT', async (context) => {
      const { expect } = context;
      const { program, port, changes, visit, hold } = await start(recipe, context);
      const open = await hold('/held');
      program.kill('SIGINT');
      if (isPlain) await vi.waitUntil(() => refuses(port), WAIT);
      else {
        await expect.poll(() => visit('/', false), WAIT).toMatch(/^503/);
        expect(await visit('/gossip/live', false)).toMatch(/^200/);
      }
      program.kill('SIGINT');
      await new Promise((resolve) => setTimeout(resolve, 500));
      open.respond();
      expect(await open.response, program.printed).toMatch(finished);
      expect(await program.ended, program.printed).toBe(0);
      await expect.poll(() => changes, WAIT).toEqual(['left']);
    });

    test('responds to a probe that has no Host', async (context) => {
      const { port } = await start(recipe, context);
      const socket = createConnection(port, '127.0.0.1');
      context.onTestFinished(() => void socket.destroy());
      socket.write(`GET ${isPlain ? '' : '/gossip'}/ready HTTP/1.0\r\n\r\n`);
      context.expect(String(await once(socket, 'data'))).toMatch(/^HTTP\S+ 200/);
    });

    test('serves on after SIGTERM, while its readiness fails', async (context) => {
      const { expect } = context;
      const { program, port, changes, visit, hold, probe } = await start(recipe, context);
      const client = isPlain ? undefined : connect({ gateways: `ws://127.0.0.1:${port}/gossip`, logger: {} });
      context.onTestFinished(() => client?.close());
      if (client) await expect(client.request(defineRequest('secret'))).rejects.toMatchObject({ code: 'ERR_REFUSED' });
      const open = await hold('/held');
      program.kill('SIGTERM');
      await expect.poll(probe, WAIT).toMatch(/^503/);
      program.kill('SIGTERM');
      expect(await visit('/'), program.printed).toMatch(/^200 close "?small"?$/);
      open.respond();
      expect(await open.response, program.printed).toMatch(finished);
      expect(await program.ended, program.printed).toBe(0);
      await expect.poll(() => changes, WAIT).toEqual(['left']);
    });
  },
);

test.concurrent.for(recipesOn(RUNTIMES))(
  '%s on %s leaves at the deadline of a slow request',
  { timeout: 90_000 },
  async (recipe, context) => {
    const { expect } = context;
    const { program, changes, hold } = await start(recipe, context);
    await hold('/held');
    program.kill('SIGINT');
    expect(await program.ended, program.printed).toBe(0);
    // The call itself would have timed out later.
    expect(program.printed).toContain('ERR_CLOSED');
    await expect.poll(() => changes, WAIT).toEqual(['left']);
  },
);
