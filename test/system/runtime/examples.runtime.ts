/**
 * Runs the examples for Deno and Bun with the commands of their READMEs, and the member of the Cloudflare page. Each
 * works with a member in Node.
 */
import { expect, test, vi } from 'vitest';
import { aesGcm } from '../../../src/cipher/aes-gcm.js';
import { connect } from '../../../src/client/index.js';
import type { Cluster } from '../../../src/cluster/cluster.js';
import { createCluster } from '../../../src/cluster/create-cluster.js';
import type { Member } from '../../../src/cluster/events.js';
import { deflate } from '../../../src/compressor/deflate.js';
import { defineMessage, defineRequest } from '../../../src/messages/message.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import type { Transport } from '../../../src/transport/transport.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { blocksOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { after, runExample, runInWorkerd } from './members-hosts.js';

const chat = defineMessage<string>('chat');
const echo = defineRequest<unknown, string>('echo');
const KEY = new Uint8Array(32).fill(7);

const overSockets = () => socketTransport({ bind: '127.0.0.1:0' });
const overWebSocket = (path = '/') => webSocketTransport({ listen: webSocketListener({ bind: '127.0.0.1:0', path }) });

async function start(transport: Transport, name: string): Promise<Cluster> {
  const cluster = await createCluster({ transport, metadata: { name } });
  after(() => cluster.close());
  return cluster;
}

/** Waits until the member with this name is alive. */
const named = (cluster: Cluster, name: string): Promise<Member> =>
  vi.waitUntil(() => cluster.members().find((one) => one.metadata.name === name && one.state === 'alive'), 15_000);

const hasLeft = (cluster: Cluster, { id }: Member) =>
  vi.waitFor(() => expect(cluster.member(id)?.state).toBe('leaving'), 10_000);

/** Starts and attaches a leaf. */
async function attach(url: string, ticket?: string): Promise<Cluster> {
  const leaf = await start(webSocketTransport({ gateways: [url], ticket }), 'leaf');
  await leaf.join();
  return leaf;
}

/** Broadcasts a text, and waits until `to` receives it. */
async function heard(from: Cluster, to: Cluster, text: string): Promise<void> {
  const message = new Promise<void>((resolve) => {
    to.on(chat, ({ data, from: { id } }) => {
      if (id === from.id && data === text) resolve();
    });
  });
  from.broadcast(chat, text);
  await message;
}

test.each([
  ['deno', 'WebSocket'],
  ['deno', 'UDP and TCP'],
  ['bun', 'WebSocket'],
  ['bun', 'UDP and TCP'],
] as const)('the %s service joins over %s, admits a leaf and leaves', { timeout: 90_000 }, async (runtime, how) => {
  const transport = how === 'WebSocket' ? overWebSocket('/gossip/members') : overSockets();
  const node = await createCluster({ transport, cipher: aesGcm([KEY]) });
  after(() => node.close());
  const port = await freePort();
  const env = { PORT: `${port}`, ISOGOSSIP_JOIN: node.address, ISOGOSSIP_KEY: Buffer.from(KEY).toString('hex') };
  const service = await runExample(runtime, env);
  const member = await named(node, runtime);
  expect(member.address).toBe(service.line);
  expect(await node.request(member, echo, [2])).toMatch(new RegExp(`^${runtime} \\d\\S+ received \\[2\\]$`, 'i'));
  const leaf = await attach(`ws://127.0.0.1:${port}/gossip`);
  expect(await named(node, 'leaf')).toMatchObject({ id: leaf.id, via: member.id });
  await heard(leaf, node, 'from the page');
  await heard(node, leaf, 'to the page');
  expect(await leaf.request(member, echo, null)).toMatch(/ received null$/);
  expect(await (await fetch(`http://127.0.0.1:${port}/`)).text()).toBe('your page\n');
  const client = connect({ gateways: `ws://127.0.0.1:${port}/gossip`, compressor: deflate() });
  after(() => client.close());
  const lobby = await client.subscribe('lobby');
  const received = new Promise((resolve) => lobby.on(chat, ({ data }) => resolve(data)));
  await client.publish('lobby', chat, 'hello'.repeat(1000));
  expect(await received).toBe('hello'.repeat(1000));
  await client.close();
  service.interrupt();
  await hasLeft(node, member);
  await service.ended;
});

/** Starts the member of the Cloudflare page. @returns its host. */
async function startObject(variables: Record<string, string> = {}): Promise<string> {
  const program = blocksOf('docs/integrations/cloudflare.md').find(({ language }) => language === 'js')?.code;
  const login = `const authorize = ({ ticket }) => ticket === 'a secret' && { user: 'ada' };`;
  const port = await freePort();
  await runInWorkerd(program + login, port, { CLUSTER_KEY: ` ${Buffer.from(KEY).toString('hex')}\n`, ...variables });
  return `127.0.0.1:${port}`;
}

async function startWithKey(): Promise<Cluster> {
  const node = await createCluster({ transport: overWebSocket(), cipher: aesGcm([KEY]) });
  after(() => node.close());
  return node;
}

/** Checks that a client of the Durable Object gets the messages of `node`. */
async function expectLobby(node: Cluster, host: string): Promise<void> {
  const addresses = () => node.members({ state: 'alive' }).map(({ address }) => address);
  await vi.waitFor(() => expect(addresses()).toContain(`ws://${host}/member`), 15_000);
  const client = connect({ gateways: [`ws://${host}/gossip`], ticket: 'a secret' });
  after(() => client.close());
  const channels = createChannels(node);
  const lobby = await client.subscribe('lobby');
  const received: string[] = [];
  lobby.on(chat, ({ data }) => received.push(data));
  await vi.waitFor(async () => expect(await channels.count('lobby')).toMatchObject({ users: 1 }), 15_000);
  await channels.publish('lobby', chat, 'hello');
  await vi.waitFor(() => expect(received).toEqual(['hello']), 15_000);
  await expect(client.subscribe('other')).rejects.toMatchObject({ code: 'ERR_REFUSED' });
}

test('the documented Durable Object serves members and clients', async () => {
  const [host, node] = [await startObject(), await startWithKey()];
  await vi.waitFor(() => node.join(`ws://${host}/member`), { timeout: 15_000, interval: 200 });
  await expectLobby(node, host);
  const stranger = connect({ gateways: [`ws://${host}/gossip`], ticket: 'wrong' });
  after(() => stranger.close());
  await expect(stranger.whenReady()).rejects.toMatchObject({ code: 'ERR_REFUSED' });
  await expect(attach(`ws://${host}/gossip`, 'a secret')).rejects.toThrow('admits only clients');
  const outsider = await start(overWebSocket(), 'outsider');
  await expect(outsider.join(`ws://${host}/member`)).rejects.toMatchObject({ code: 'ERR_JOIN_FAILED' });
});

test('the documented Durable Object joins its seed', async () => {
  const node = await startWithKey();
  const host = await startObject({ SEED: node.address });
  // Nothing runs before the first request.
  await (await fetch(`http://${host}/`)).text();
  await expectLobby(node, host);
});
