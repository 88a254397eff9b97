/**
 * Runs the examples for Deno, Bun and workerd with the commands of their READMEs. Each joins a member in Node, does its
 * work, and leaves.
 */
import { expect, test, vi } from 'vitest';
import { aesGcm } from '../../../src/cipher/aes-gcm.js';
import { clientStreams, connect } from '../../../src/client/index.js';
import type { Cluster } from '../../../src/cluster/cluster.js';
import { createCluster } from '../../../src/cluster/create-cluster.js';
import type { Member } from '../../../src/cluster/events.js';
import { deflate } from '../../../src/compressor/deflate.js';
import { defineMessage, defineRequest, defineStream } from '../../../src/messages/message.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { createStore } from '../../../src/modules/store/store.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import type { Transport } from '../../../src/transport/transport.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { blocksOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { after, runEdgeExample, runExample, runInWorkerd } from './members-hosts.js';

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

const SECRETS = { KEY: Buffer.from(KEY).toString('hex'), TICKET: 'a secret' };

test.each([
  ['not set', {}],
  ['invalid', { KEY: `${SECRETS.KEY}0` }],
])('the edge example reports a key that is %s', async (problem, key) => {
  const port = await freePort();
  await runEdgeExample(port, { TICKET: SECRETS.TICKET, ...key });
  const response = await fetch(`http://127.0.0.1:${port}/`);
  expect([response.status, await response.text()]).toEqual([
    503,
    expect.stringContaining(`the secret KEY is ${problem}`),
  ]);
  const outsider = await start(overWebSocket(), 'outsider');
  await expect(outsider.join(`ws://127.0.0.1:${port}/member`)).rejects.toMatchObject({ code: 'ERR_JOIN_FAILED' });
});

test.each([
  ['set', SECRETS],
  ['missing', { KEY: Buffer.from(KEY).toString('base64') }],
])('the edge example shows outsiders nothing, with its ticket %s', async (_name, secrets) => {
  const port = await freePort();
  await runEdgeExample(port, secrets);
  expect(await (await fetch(`http://127.0.0.1:${port}/`)).text()).toBe('running\n');
  const outsider = await start(overWebSocket(), 'outsider');
  await expect(outsider.join(`ws://127.0.0.1:${port}/member`)).rejects.toMatchObject({ code: 'ERR_JOIN_FAILED' });
  for (const ticket of [undefined, 'a Secret', 'undefined']) {
    await expect(attach(`ws://127.0.0.1:${port}/gossip`, ticket)).rejects.toMatchObject({ code: 'ERR_JOIN_REJECTED' });
  }
});

/** Checks that a client of a Durable Object gets the messages and store writes of `node`, and a stream. */
async function expectLobby(node: Cluster, port: number) {
  const client = connect({ gateways: [`ws://127.0.0.1:${port}/gossip`], ticket: SECRETS.TICKET });
  after(() => client.close());
  const channels = createChannels(node);
  const store = await createStore(node, { serverOnly: true });
  const received: unknown[] = [];
  const lobby = await client.subscribe('lobby');
  lobby.on(chat, ({ data }) => received.push(data));
  lobby.on('state', (entries) => received.push(entries.get('topic')));
  store.map('lobby').set('topic', 'Ideas');
  await channels.publish('lobby', chat, 'hello');
  for await (const number of await clientStreams(client).open(defineStream('countdown'), null)) received.push(number);
  await vi.waitFor(() => expect(received).toEqual(expect.arrayContaining(['Ideas', 'hello', 3, 2, 1])), 15_000);
  await expect(client.subscribe('other')).rejects.toMatchObject({ code: 'ERR_REFUSED' });
  return { client, store };
}

test('the documented Durable Object serves members and clients', async () => {
  const program = blocksOf('docs/integrations/cloudflare.md')[0]?.code.replace(
    'env.CLUSTER_KEY',
    `' ${SECRETS.KEY}\\n'`,
  );
  const sessions = `const sessions = { find: (ticket) => ticket === '${SECRETS.TICKET}' && { id: 'ada' } };`;
  const port = await freePort();
  await runInWorkerd(program + sessions, port);
  const node = await createCluster({ transport: overWebSocket(), cipher: aesGcm([KEY]) });
  after(() => node.close());
  await vi.waitFor(() => node.join(`ws://127.0.0.1:${port}/member`), { timeout: 15_000, interval: 200 });
  expect(node.members({ state: 'alive' }).map(({ address }) => address)).toContain(`ws://127.0.0.1:${port}/member`);
  await expectLobby(node, port);
  const stranger = connect({ gateways: [`ws://127.0.0.1:${port}/gossip`], ticket: 'wrong' });
  after(() => stranger.close());
  await expect(stranger.whenReady()).rejects.toMatchObject({ code: 'ERR_REFUSED' });
  await expect(attach(`ws://127.0.0.1:${port}/gossip`, SECRETS.TICKET)).rejects.toThrow('admits only clients');
});

test('the edge object joins over WebSocket and admits pages', async () => {
  const node = await createCluster({ transport: overWebSocket(), cipher: aesGcm([KEY]), metadata: { name: 'node' } });
  after(() => node.close());
  const port = await freePort();
  await runEdgeExample(port, { ...SECRETS, SEED: node.address });
  // Nothing runs before the first request.
  await (await fetch(`http://127.0.0.1:${port}/`)).text();
  const member = await named(node, 'edge');
  expect(member.address).toBe(`ws://127.0.0.1:${port}/member`);
  const leaf = await attach(`ws://127.0.0.1:${port}/gossip`, SECRETS.TICKET);
  await vi.waitFor(() => expect(leaf.member(node.id)).toMatchObject({ address: node.id, state: 'alive' }), 15_000);
  expect(await named(node, 'leaf')).toMatchObject({ id: leaf.id, via: member.id });
  await heard(leaf, node, 'from the page');
  await heard(node, leaf, 'to the page');

  const { client, store } = await expectLobby(node, port);
  await client.request(defineRequest('setTopic'), 'Plans');
  await vi.waitFor(() => expect(store.map('lobby').get('topic')).toBe('Plans'), 15_000);
  await expect(client.request(defineRequest('setTopic'), 7)).rejects.toMatchObject({ code: 'invalid' });
});
