/**
 * Rolling deploys of two replicas with `withShutdown`, behind the manual's nginx and HAProxy at once, under HTTP
 * requests, calls and chat. `DEPLOYS=10` runs that many, with the default times, and on Bun and Deno too.
 */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { clientStreams, connect } from '../../../src/client/index.js';
import { defineRequest, defineStream } from '../../../src/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { startCluster, startServer } from '../../../src/server/server.node.js';
import { install } from '../../../tools/packages.mjs';
import { chat, range, record } from '../../client/world.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { BALANCERS } from './balancers.js';

const DEPLOYS = Number(process.env.DEPLOYS ?? 1);
const WAIT = { timeout: 60_000, interval: 100 };
/** HAProxy needs three failed checks, 500 ms apart. */
const OPTIONS = JSON.stringify(DEPLOYS > 1 ? {} : { noticeMs: 2500 });
const echo = defineRequest<string, string>('echo');
const answer = defineStream<number, string>('answer');

type Service = [kind: string, runtime: string, api: string, membersUse: 'their own port' | 'the HTTP port'];
const SERVICES: Service[] = [
  ['plain', 'Node', 'node:http', 'their own port'],
  ['server', 'Node', 'node:http', 'their own port'],
  ['server', 'Node', 'node:http', 'the HTTP port'],
];
const OTHER_SERVICES: Service[] = [
  ['plain', 'Bun', 'node:http', 'their own port'],
  ['server', 'Bun', 'node:http', 'their own port'],
  ['server', 'Bun', 'serve', 'their own port'],
  ['plain', 'Deno', 'node:http', 'their own port'],
  ['server', 'Deno', 'node:http', 'their own port'],
  ['server', 'Deno', 'serve', 'their own port'],
];
const tools = DEPLOYS > 1 ? await install('bun-deno') : '';
const COMMANDS: Record<string, string[]> = {
  Node: [process.execPath],
  Bun: [join(tools, 'bun/bin/bun.exe')],
  Deno: [join(tools, 'deno/deno'), 'run', '--allow-all', '--cached-only', '--no-prompt'],
};

afterAll(endAll);

async function visit(url: string, init?: RequestInit): Promise<string> {
  const response = await fetch(url, init);
  return `${response.status} ${await response.text()}`;
}
const whenReady = (url: string) =>
  vi.waitUntil(async () => /^200/.test(await visit(`${url}/gossip/ready`).catch(String)), WAIT);

test.concurrent.for([...SERVICES, ...(DEPLOYS > 1 ? OTHER_SERVICES : [])])(
  'a deploy fails nothing: %s on %s with %s, members on %s',
  { timeout: 60_000 + DEPLOYS * 60_000 },
  async ([KIND, runtime, API, membersUse], { expect, onTestFinished }) => {
    const folder = await mkdtemp(join(tmpdir(), 'isogossip-deploys-'));
    onTestFinished(() => rm(folder, { recursive: true, force: true }));
    const isShared = membersUse === 'the HTTP port';
    const ISOGOSSIP_KEY = randomBytes(32).toString('hex');
    const ports = [await freePort(), await freePort()];
    const seedPort = await freePort();
    const seed = `${isShared ? 'ws://' : ''}127.0.0.1:${seedPort}`;
    const settings = { tags: ['thumbnails'], env: { ISOGOSSIP_KEY }, logger: {} };
    const shared = isShared ? await startServer({ ...settings, advertise: seed }) : undefined;
    const worker = shared?.cluster ?? (await startCluster({ ...settings, bind: seed }));
    onTestFinished(() => worker.close());
    if (shared) {
      const http = createServer().listen(seedPort, '127.0.0.1');
      shared.attach(http);
      onTestFinished(() => void http.close());
    }
    const failures: string[] = [];
    const handled = new Set<unknown>();
    worker.handle(defineRequest('thumbnail'), ({ data }) => {
      if (handled.has(data)) failures.push(`${data} ran twice`);
      handled.add(data);
      return sleep(100, 'small');
    });

    const [command = '', ...args] = COMMANDS[runtime] ?? [];
    const start = async (port: number) => {
      const env = { KIND, API, OPTIONS, PORT: `${port}`, ISOGOSSIP_KEY, ISOGOSSIP_JOIN: seed };
      const program = new Program(command, [...args, 'test/support/io/shutdown-replica.mjs'], env);
      await vi.waitUntil(() => program.printed.includes('joined'), WAIT);
      await whenReady(`http://127.0.0.1:${port}`);
      return program;
    };
    const programs = await Promise.all(ports.map(start));
    const urls = { nginx: await BALANCERS.nginx?.(folder, ports), HAProxy: await BALANCERS.HAProxy?.(folder, ports) };

    let isDeploying = true;
    let sent = 0;
    const loops: Promise<void>[] = [];
    const repeat = (name: string, expected: unknown, send: (id: number) => Promise<unknown>) => {
      const loop = async () => {
        for (; isDeploying; await sleep(150)) {
          const result = await send(sent++).catch((error) => `${error} ${error.cause ?? ''}`);
          if (result !== expected) failures.push(`${name}: ${result}`);
        }
      };
      loops.push(loop());
    };
    onTestFinished(() => {
      isDeploying = false;
    });
    const replicas = createGroup(worker, { tag: 'replica' });
    repeat('a call of a member', 'hello', () => replicas.requestAny(echo, 'hello'));
    const clients = [];
    for (const [name, url = ''] of Object.entries(urls)) {
      await whenReady(url);
      repeat(`GET through ${name}`, '200 first small', (id) => visit(`${url}/${id}/stream`));
      // The manual states this limit: nginx repeats no POST after the 503 of a port that stays open.
      if (name !== 'nginx' || !(isShared || (runtime === 'Deno' && API === 'serve')))
        repeat(`POST through ${name}`, '200 small', (id) => visit(`${url}/${id}`, { method: 'POST', body: 'x' }));
      for (const _ of range(KIND === 'server' ? 2 : 0)) {
        const client = connect({ gateways: `${url.replace('http', 'ws')}/gossip`, WebSocket, logger: {} });
        onTestFinished(() => client.close());
        clients.push(client);
        repeat(`a call through ${name}`, 'hello', () => client.request(echo, 'hello'));
        const streams = clientStreams(client);
        repeat(`a stream through ${name}`, 'smallsmallsmall', async (id) => {
          let text = '';
          for await (const part of await streams.open(answer, id)) text += part;
          return text;
        });
      }
    }
    const rooms = await Promise.all(clients.map((client) => client.subscribe('room')));
    const [sender, ...listeners] = rooms;
    const seen = listeners.map(record);
    for (const room of rooms) room.on('gap', () => failures.push('gap'));
    let published = 0;
    if (sender) repeat('a publish', undefined, () => sender.publish(chat, published++));

    for (const _ of range(DEPLOYS))
      for (const [at, port] of ports.entries()) {
        const old = programs[at] as Program;
        old.kill('SIGTERM');
        expect(await old.ended, old.printed).toBe(0);
        programs[at] = await start(port);
      }
    isDeploying = false;
    await Promise.all(loops);
    console.log(`${KIND} on ${runtime} with ${API}, members on ${membersUse}: ${failures.length} of ${sent} failed`);
    expect(failures).toEqual([]);
    expect(handled.size).toBeGreaterThan(20 * DEPLOYS);
    await expect.poll(() => seen, WAIT).toEqual(listeners.map(() => range(published)));
  },
);
