/**
 * Full members in Deno, Bun and workerd with members in Node: joins and messages in both directions, mixed transports, and
 * leaving.
 */
import { once } from 'node:events';
import { describe, expect, test, vi } from 'vitest';
import Client from 'ws';
import { type Cluster, createCluster } from '../../../src/index.js';
import { createLocks } from '../../../src/modules/lock/index.js';
import { createStore } from '../../../src/modules/store/store.js';
import { several } from '../../../src/transport/several.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import type { Transport } from '../../../src/transport/transport.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { keepsNumber, lockAdd, lockStart } from './lock-behaviour.js';
import {
  add,
  askBack,
  chat,
  count,
  counted,
  flood,
  floodBack,
  goodbye,
  stats,
  storeState,
  storeWrite,
} from './members-behaviour.js';
import { after, inBun, inDeno, inWorkerd, type StartHost } from './members-hosts.js';
import { stateOf, writeAs } from './store-behaviour.js';

const overSockets = () => socketTransport({ bind: '127.0.0.1:0' });
const overWebSocket = () => webSocketTransport({ listen: webSocketListener({ bind: '127.0.0.1:0', path: '/gossip' }) });

async function inNode(transport: Transport): Promise<Cluster> {
  const cluster = await createCluster({ transport, preset: 'local' });
  after(() => cluster.close());
  cluster.handle(add, ({ data }) => data.a + data.b);
  return cluster;
}

/** Waits until the member at `address` is alive. @returns its id. */
async function peerOf(cluster: Cluster, address: string): Promise<string> {
  const find = () => cluster.members().find((one) => one.address === address && one.state === 'alive')?.id;
  await vi.waitFor(() => expect(find()).toBeDefined(), 10_000);
  return find() as string;
}

/** Broadcasts, and waits for the peer's echo. */
async function echoed(cluster: Cluster, peer: string): Promise<void> {
  const heard = new Promise<void>((resolve) => {
    cluster.on(chat, ({ data, from }) => {
      if (from.id === peer && data === `echo from ${cluster.id}`) resolve();
    });
  });
  cluster.broadcast(chat, `from ${cluster.id}`);
  await heard;
}

/** Requests and broadcasts both ways. */
async function talk(cluster: Cluster, peer: string): Promise<void> {
  expect(await cluster.request(peer, add, { a: 2, b: 3 })).toBe(5);
  expect(await cluster.request(peer, askBack, { a: 20, b: 30 })).toBe(50);
  await echoed(cluster, peer);
}

/** Has the peer leave gracefully, and waits for that. */
async function seeOff(cluster: Cluster, peer: string): Promise<void> {
  await cluster.send(peer, goodbye, null, { reliable: true });
  await vi.waitFor(() => expect(cluster.member(peer)?.state).toBe('leaving'), 10_000);
}

/** Sends 1,000 reliable, ordered messages each way, more than any queue holds. */
async function floods(cluster: Cluster, peer: string): Promise<void> {
  const all = { count: 1_000, ordered: true };
  const counts = count(cluster);
  await flood(cluster, peer, all.count);
  await vi.waitFor(async () => expect(await cluster.request(peer, counted, null)).toEqual(all), 10_000);
  await cluster.request(peer, floodBack, all.count, { timeoutMs: 10_000 });
  await vi.waitFor(() => expect(counts()).toEqual(all), 10_000);
}

/** The error counters that are not 0. */
function troubles(counters: Record<string, number>): [string, number][] {
  const names =
    /framesMalformed|framesNotOpened|packetsMalformed|bad(Hellos|Frames|Windows)|textMessages|stalled|brokenReq/;
  return Object.entries(counters).filter(([name, value]) => names.test(name) && value > 0);
}

/** A socket transport that counts received datagrams. */
function countingSockets(): { transport: Transport; datagrams(): number } {
  const sockets = overSockets();
  let datagrams = 0;
  const start: Transport['start'] = (host) =>
    sockets.start({
      ...host,
      receive(frame, source) {
        if (!source.reliable) datagrams++;
        return host.receive(frame, source);
      },
    });
  return { transport: { ...sockets, datagramBytesMax: sockets.datagramBytesMax, start }, datagrams: () => datagrams };
}

const hosts: [string, StartHost][] = [
  ['Deno', inDeno('ws')],
  ['Bun', inBun('ws')],
  ['workerd', inWorkerd('hibernating')],
  ['workerd with standard sockets', inWorkerd('plain')],
];

describe.each(hosts)('a member in %s, over WebSocket', (_name, start) => {
  test('joins a member in Node, talks, and leaves', async () => {
    const node = await inNode(overWebSocket());
    const host = await start(node.address);
    const peer = await peerOf(node, host.address);
    await talk(node, peer);
    await floods(node, peer);
    expect(troubles({ ...node.stats() })).toEqual([]);
    expect(troubles(await node.request(peer, stats, null))).toEqual([]);
    await seeOff(node, peer);
    await host.ended;
  });

  test('refuses plain HTTP and foreign origins', async () => {
    const { address } = await start();
    expect((await fetch(address.replace('ws', 'http'))).status).toBe(426);
    const { host } = new URL(address);
    for (const [origin, welcome] of [
      [undefined, true],
      [`http://${host}`, true],
      ['https://evil.test', false],
    ] as const) {
      const socket = new Client(address, origin === undefined ? {} : { origin });
      after(() => socket.terminate());
      const closed = once(socket, 'close');
      if (welcome) {
        expect(String((await once(socket, 'message'))[0])).toMatch(`isogossip 1 ${address}`);
      } else {
        // The server may keep its end of the connection open for a while.
        await vi.waitFor(() => expect(socket.readyState).toBeGreaterThan(Client.OPEN), 10_000);
        socket.terminate();
        expect((await closed)[0]).toBe(4003);
      }
    }
  });

  test('reaches socket-only members through one with both transports', async () => {
    const host = await start();
    const both = await inNode(several([overSockets(), overWebSocket()]));
    const server = await inNode(overSockets());
    await both.join(host.address);
    await server.join(both.address);
    const peer = await peerOf(both, host.address);
    await talk(both, peer);
    await vi.waitFor(() => expect(server.member(peer)?.state).toBe('alive'), 10_000);
    // They can reach each other only through the member with both transports.
    await echoed(server, peer);
    await seeOff(both, peer);
    await host.ended;
  });
});

describe.each([
  ['Deno', inDeno('both')],
  ['Bun', inBun('both')],
])('a member in %s, over both transports', (_name, start) => {
  test('is joined over sockets and over WebSocket', async () => {
    const host = await start();
    const server = await inNode(overSockets());
    const service = await inNode(overWebSocket());
    for (const node of [server, service]) {
      const part = host.address.split(' ').find((one) => node.address.startsWith('ws') === one.startsWith('ws'));
      await node.join(part as string);
      await talk(node, await peerOf(node, host.address));
    }
    await echoed(server, await peerOf(server, host.address));
    await peerOf(server, service.address);
    await seeOff(service, await peerOf(service, host.address));
    await host.ended;
  });
});

describe.each([
  ['Deno', inDeno('socket')],
  ['Bun', inBun('socket')],
])('a member in %s, over UDP and TCP', (_name, start) => {
  test('joins a member in Node, talks, and leaves', async () => {
    const { transport, datagrams } = countingSockets();
    const node = await inNode(transport);
    const host = await start(node.address);
    const peer = await peerOf(node, host.address);
    await talk(node, peer);
    await vi.waitFor(() => expect(datagrams()).toBeGreaterThan(5), 10_000);
    await floods(node, peer);
    expect(troubles({ ...node.stats() })).toEqual([]);
    expect(troubles(await node.request(peer, stats, null))).toEqual([]);
    await seeOff(node, peer);
    await host.ended;
  });
});

test.each([
  ['Bun', inBun('ws')],
  ['workerd', inWorkerd('hibernating')],
])('the adapter of %s chooses the first of the subprotocols', async (_name, start) => {
  const { address } = await start();
  const socket = new Client(address, ['one', 'two']);
  after(() => socket.terminate());
  await once(socket, 'open');
  expect(socket.protocol).toBe('one');
});

test('Deno, Bun, workerd and Node hold the same store', async () => {
  const node = await inNode(overWebSocket());
  const store = await createStore(node, { syncIntervalMs: 1000 });
  after(() => store.close());
  const started = await Promise.all(hosts.slice(0, 3).map(([, start]) => start(node.address)));
  const peers = await Promise.all(started.map(({ address }) => peerOf(node, address)));
  for (const round of [1, 2]) {
    writeAs(store, 'node', round);
    await Promise.all(peers.map((peer, i) => node.request(peer, storeWrite, { who: hosts[i]?.[0] ?? '', round })));
  }
  const states = async () =>
    new Set([stateOf(store), ...(await Promise.all(peers.map((peer) => node.request(peer, storeState, null))))]);
  await vi.waitFor(
    async () => {
      expect((await states()).size).toBe(1);
      expect([store.counter('writes').value, store.setOf('all').size]).toEqual([12, 4]);
    },
    { timeout: 15_000, interval: 100 },
  );
  await store.set('confirmed', true, { acks: 3 });
  for (const peer of peers) await seeOff(node, peer);
  await Promise.all(started.map(({ ended }) => ended));
});

test('Deno, Bun, workerd and Node share a lock', async () => {
  const node = await inNode(overWebSocket());
  const started = await Promise.all(hosts.slice(0, 3).map(([, start]) => start(node.address)));
  const peers = await Promise.all(started.map(({ address }) => peerOf(node, address)));
  const voters = [node.address, ...started.slice(0, 2).map(({ address }) => address)];
  const locks = await createLocks(node, { voters, sessionTtlMs: 5000, leaseMs: 500 });
  after(() => locks.close());
  const value = keepsNumber(node);
  await Promise.all(peers.map((peer) => node.request(peer, lockStart, { voters })));
  const first = await locks.acquire('number', { timeoutMs: 15_000 });
  const adding = peers.map((peer) => node.request(peer, lockAdd, { times: 5 }));
  await expect(locks.tryAcquire('number')).resolves.toBeUndefined();
  await first.release();
  const tokens = (await Promise.all(adding)).flat();
  expect(value()).toBe(15);
  expect(new Set([first.token, ...tokens]).size).toBe(16);
  expect(Math.min(...tokens)).toBeGreaterThan(first.token);
  for (const peer of peers) await seeOff(node, peer);
  await Promise.all(started.map(({ ended }) => ended));
});
