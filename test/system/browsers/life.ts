/**
 * A cluster for pages to join: two gateways, and an observer that records each leaf's states. Also a TCP proxy that injects
 * faults.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { vi } from 'vitest';
import type { Cluster } from '../../../src/cluster/cluster.js';
import { createCluster } from '../../../src/cluster/create-cluster.js';
import type { ClusterOptions } from '../../../src/cluster/options.js';
import { createGateway, type GatewayOptions } from '../../../src/gateway/gateway.js';
import { createMemoryNetwork } from '../../../src/transport/memory.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';

/** The gateways' ping interval, which is the default. */
export const PING_MS = 5000;

/** A leaf's state as the observer saw it. */
interface Seen {
  id: string;
  state: string;
  /** Unix milliseconds, as in a page's journal. */
  atMs: number;
}

/**
 * @param options - for both gateways.
 * @param memberOptions - for all members.
 */
export async function openWorld(options: Partial<GatewayOptions> = {}, memberOptions: Partial<ClusterOptions> = {}) {
  const network = createMemoryNetwork();
  const member = async () => {
    const one = await createCluster({ transport: network.transport(), ...memberOptions });
    if (first) await one.join(first);
    return one;
  };
  let first: string | undefined;
  const a = await member();
  first = a.address;
  const [b, observer] = [await member(), await member()];
  const listen = webSocketListener({ bind: '127.0.0.1:0' });
  const start = (one: Cluster) =>
    createGateway(one, {
      listen,
      authorize: () => true,
      expose: '*',
      origins: '*',
      pingIntervalMs: PING_MS,
      ...options,
    });
  const gateways = [await start(a), await start(b)] as const;
  const seen: Seen[] = [];
  for (const type of ['joined', 'state', 'left', 'removed'] as const) {
    observer.on(type, ({ member: { id, state } }) => seen.push({ id, state, atMs: Date.now() }));
  }
  return {
    a,
    b,
    observer,
    gateways,
    member,
    /** The states of a leaf since a time, in order. */
    states: (id: string, sinceMs = 0) =>
      seen.filter((one) => one.id === id && one.atMs >= sinceMs).map(({ state }) => state),
    /** Waits until a leaf has been seen in a state. @returns when that was. */
    async when(id: string, state: string, sinceMs: number, withinMs: number): Promise<number> {
      const find = () => seen.find((one) => one.id === id && one.state === state && one.atMs >= sinceMs);
      const found = await vi.waitUntil(find, { timeout: withinMs, interval: 25 }).catch(() => {
        const states = seen.filter((one) => one.id === id).map((one) => `${one.state} at ${one.atMs - sinceMs} ms`);
        throw new Error(`not ${state} within ${withinMs} ms: ${states}`);
      });
      return found.atMs;
    },
    async close() {
      await Promise.all([a.leave(), b.leave(), observer.leave()]);
    },
  };
}

/** A TCP proxy to a WebSocket server. */
export async function openWay(url: string) {
  const { pathname } = new URL(url);
  let to = new URL(url);
  const sockets = new Set<Socket>();
  let silent = false;
  let shut = false;
  let slowMs = 0;
  let taken = 0;
  const server = createServer((socket) => {
    taken++;
    if (shut) {
      socket.destroy();
      return;
    }
    const other = connect(Number(to.port), to.hostname);
    for (const [from, to] of [
      [socket, other],
      [other, socket],
    ] as const) {
      sockets.add(from);
      let last = Promise.resolve();
      from.on('data', (data) => {
        if (silent) return;
        const late = slowMs > 0 && new Promise((resolve) => setTimeout(resolve, slowMs));
        // Keeps the order, even when the delay shrinks.
        last = last.then(() => late).then(() => void to.write(data));
      });
      from.on('error', () => {});
      from.on('close', () => {
        sockets.delete(from);
        void last.then(() => to.destroy());
      });
    }
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}${pathname}`,
    /** The number of connections so far. */
    get taken() {
      return taken;
    },
    /** Sends new connections to another server. */
    lead(url: string) {
      to = new URL(url);
    },
    /** Destroys all open connections. */
    cut() {
      for (const socket of sockets) socket.destroy();
    },
    /** Drops all data without closing connections. */
    silence(on: boolean) {
      silent = on;
    },
    /** Delays data by `ms` in each direction. */
    slow(ms: number) {
      slowMs = ms;
    },
    /** Closes new connections immediately. */
    shut(on: boolean) {
      shut = on;
    },
    close() {
      for (const socket of sockets) socket.destroy();
      server.close();
    },
  };
}
