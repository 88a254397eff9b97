/** A rolling update of two replicas behind each recipe of the manual, while 40 clients and 10 leaves chat. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect, type Subscription } from '../../../src/client/index.js';
import { createCluster } from '../../../src/index.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { sharedTabs } from '../../../src/transport/tabs/shared-tabs.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { chat, range, record } from '../../client/world.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { BALANCERS, hashingOf } from './balancers.js';

const DEADLINE_MS = 30_000;
const REPLICA = `
  import { createServer } from 'node:http';
  import { defineMessage } from 'isogossip';
  import { startServer } from 'isogossip/server';

  const expose = [defineMessage('chat'), { leaves: 'none' }];
  const server = await startServer({ authorize: () => true, expose, authorizeChannel: () => true });
  const http = createServer(({ headers }, response) => response.end(headers['x-forwarded-for']));
  server.attach(http);
  http.listen(Number(process.env.PORT), '127.0.0.1');
  process.once('SIGTERM', () => server.close().then(() => process.exit()));
  await server.cluster.waitFor({ members: 2, timeoutMs: 30_000 });
  console.log('joined');
`;

async function get(url: string, headers = {}) {
  const response = await fetch(url, { headers });
  return { status: response.status, text: await response.text() };
}

const whenReady = (url: string) =>
  vi.waitFor(async () => expect((await get(`${url}/gossip/ready`)).status).toBe(200), DEADLINE_MS);

// Where Web Locks are refused, each tab leads its own shared connection.
vi.stubGlobal('navigator', { locks: { request: () => Promise.reject(new Error('refused')) } });

/** Records each change of status once it has subscribed. The first ten are leaves, and every fifth uses `sharedTabs`. */
async function openBrowser(url: string, at: number, changes: string[]): Promise<Subscription> {
  const options = {
    gateways: `${url.replace('http', 'ws')}/gossip?room=${at}`,
    WebSocket: at % 5 === 0 ? sharedTabs({ name: `${url} ${at}`, WebSocket }) : WebSocket,
  };
  if (at < 10) {
    const leaf = await createCluster({ transport: webSocketTransport(options), logger: {} });
    onTestFinished(() => leaf.close());
    await leaf.join();
    const room = await createChannels(leaf).subscribe('room');
    leaf.on('status', ({ status }) => changes.push(`leaf ${status}`));
    return room;
  }
  const client = connect({ ...options, logger: {} });
  onTestFinished(() => client.close());
  const room = await client.subscribe('room');
  client.on('status', ({ status, error }) => changes.push(`client ${status} ${error?.message}`));
  return room;
}

describe.each(Object.entries(BALANCERS))('%s', (name, startBalancer) => {
  test.each(['round-robin', 'hashing'])('browsers stay connected through a deploy, with %s', async (policy) => {
    const folder = await mkdtemp(join(tmpdir(), 'isogossip-balancer-'));
    onTestFinished(() => endAll().then(() => rm(folder, { recursive: true, force: true })));
    const ports = [await freePort(), await freePort()];
    const env = {
      ISOGOSSIP_KEY: randomBytes(32).toString('hex'),
      ISOGOSSIP_REPLICAS: '2',
      ISOGOSSIP_JOIN: ports.map((port) => `ws://127.0.0.1:${port}`).join(),
    };
    const start = async (port: number) => {
      const program = new Program(process.execPath, ['--input-type=module', '-e', REPLICA], {
        ...env,
        PORT: `${port}`,
      });
      await program.prints(/joined/);
      await whenReady(`http://127.0.0.1:${port}`);
      return { port, program };
    };
    const replicas = await Promise.all(ports.map(start));
    const url = await startBalancer(folder, ports, policy === 'hashing' ? hashingOf(name) : undefined);
    await whenReady(url);
    expect((await get(`${url}/gossip/members`)).status).toBe(404);
    expect((await get(url, { 'x-forwarded-for': '192.0.2.1' })).text).toBe('127.0.0.1');

    const changes: string[] = [];
    const open = (at: number) => openBrowser(url, at, changes);
    const seen = (await Promise.all(range(50).map(open))).map(record);
    const sender = await open(50);
    const published: Promise<void>[] = [];
    const timer = setInterval(() => published.push(sender.publish(chat, published.length)), 50);
    onTestFinished(() => clearInterval(timer));
    for (const { port, program } of replicas) {
      program.kill('SIGTERM');
      expect(await program.ended).toBe(0);
      await start(port);
    }
    clearInterval(timer);
    await Promise.all(published);
    expect(changes).toEqual([]);
    await vi.waitFor(() => expect(seen).toEqual(Array(50).fill(range(published.length))), 10_000);
  });
});
