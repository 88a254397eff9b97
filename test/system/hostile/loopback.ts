/**
 * The cluster of `world.ts` on real loopback sockets and in real time: three members with a key and locks, one gateway,
 * and a page. It records the traffic, and lets members dial only each other, whatever input they get.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { assert } from 'vitest';
import Client from 'ws';
import { memberIdFromBytes } from '../../../src/base/member-id.js';
import { createGateway, type Gateway } from '../../../src/gateway/gateway.js';
import { createCluster as createLeaf } from '../../../src/index.browser.js';
import { type Cluster, defineMessage, GossipError, type Transport } from '../../../src/index.js';
import { createLocks, type Locks } from '../../../src/modules/lock/index.js';
import { Random } from '../../../src/protocol/random.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { cleanUp, double, later, startVictim, type Victim } from '../../support/io/attack.js';
import type { Scene } from './speakers.js';
import { TICKET } from './world.js';

/** Small, so that oversized frames are cheap to send. */
export const FRAME_BYTES_MAX = 60_000;
/** The timeout of requests and locks, long enough for a busy machine. */
const DEADLINE_MS = 20_000;
const LEASE_MS = 500;
const chat = defineMessage<string>(129);
const ask = { ...double, type: 201 };

/** Names a connection by its ports, at the end that opened it. */
export const portsOf = ({ localPort, remotePort }: Socket) => `${localPort} to ${remotePort}`;

export class Loopback implements Scene {
  readonly clock = { epochMs: performance.timeOrigin, now: () => performance.now() };
  readonly servers: Victim[] = [];
  readonly frames: Uint8Array[] = [];
  readonly pageFrames: Uint8Array[] = [];
  page!: Cluster;
  gateway!: Gateway;
  session = 0;
  /** Failures: logged errors, and outside addresses that members tried to dial. */
  readonly odd: string[] = [];
  /** The messages and requests that reached applications, and whether a page sent them. */
  readonly heard: { what: string; byPage: boolean }[] = [];
  readonly #random: Random;
  readonly #addresses = new Set<string>();
  readonly #locks: Locks[] = [];
  /** Open accepted connections, by both ports, because connections to different members may share a source port. */
  readonly #accepted = new Map<Socket, string>();
  #isRecording = true;

  constructor(seed: number) {
    this.#random = new Random(seed);
  }

  async start(carrier: () => Transport): Promise<void> {
    const onAccepted = (message: unknown) => {
      const { socket } = message as { socket: Socket };
      this.#accepted.set(socket, `${socket.remotePort} to ${socket.localPort}`);
      socket.once('close', () => this.#accepted.delete(socket));
    };
    subscribe('net.server.socket', onAccepted);
    later(() => unsubscribe('net.server.socket', onAccepted));
    const limits = { frameBytesMax: FRAME_BYTES_MAX };
    const error = (line: string, fields: unknown) => void this.odd.push(`${line} ${JSON.stringify(fields)}`);
    const logger = { debug() {}, info() {}, warn() {}, error };
    for (let i = 0; i < 3; i++) {
      const transport = this.#guarded(carrier());
      const one = await startVictim({ sealed: true, v1: true, transport, limits, logger });
      const [first] = this.servers;
      if (first) await one.cluster.join(first.cluster.address);
      this.servers.push(one);
    }
    const [first] = this.servers as [Victim];
    const voters = this.servers.map(({ cluster }) => cluster.address);
    for (const { cluster } of this.servers)
      this.#locks.push(await createLocks(cluster, { voters, leaseMs: LEASE_MS, sessionTtlMs: 60_000 }));
    this.gateway = await createGateway(first.cluster, {
      listen: webSocketListener({ bind: '127.0.0.1:0' }),
      authorize: ({ ticket }) => ticket === TICKET,
      expose: '*',
      // A history sends much faster than a real page.
      limits: { messagesPerS: 10_000 },
    });
    const { pageFrames } = this;
    class Recorded extends Client {
      override send(data: string | Uint8Array): void {
        if (typeof data !== 'string') pageFrames.push(data.slice());
        super.send(data);
      }
    }
    const transport = webSocketTransport({ gateways: [this.gateway.url], WebSocket: Recorded, ticket: () => TICKET });
    this.page = await createLeaf({ transport, preset: 'local', limits });
    later(() => this.page.close());
    await this.page.join();
    await this.#talk();
  }

  /** Generates normal traffic. */
  async #talk(): Promise<void> {
    const [first] = this.servers as [Victim];
    const all = [...this.servers.map(({ cluster }) => cluster), this.page];
    await first.until(() => all.every((one) => one.members().length === all.length), 'all know each other');
    for (const one of all) {
      one.on(chat, ({ from }) => void this.heard.push({ what: 'a message', byPage: from.via !== undefined }));
      one.handle(ask, ({ data, from }) => {
        this.heard.push({ what: 'a request', byPage: from.via !== undefined });
        return data;
      });
    }
    this.session = (await (this.#locks[0] as Locks).acquire('held', { timeoutMs: DEADLINE_MS })).token - 1;
    for (const one of all) {
      one.setMetadata({ good: 'day' });
      one.broadcast(chat, 'to all');
      for (const other of all) {
        if (other === one) continue;
        await one.send(other.id, chat, 'to you');
        await one.request(other.id, ask, 1, { timeoutMs: DEADLINE_MS });
      }
    }
    const pairs = all.length * (all.length - 1);
    await first.until(() => this.heard.length === 3 * pairs, 'all have heard all');
    this.heard.length = 0;
    this.#isRecording = false;
  }

  newId(): string {
    return memberIdFromBytes(Uint8Array.from({ length: 16 }, () => this.#random.below(256)));
  }

  /** Records frames, and dials only members. Tests must not reach other hosts, nor may input make a member try. */
  #guarded(transport: Transport): Transport {
    const check = (address: string, frame?: Uint8Array) => {
      if (frame && this.#isRecording) this.frames.push(frame.slice());
      if (this.#addresses.has(address)) return;
      this.odd.push(`a member would have dialled ${address}`);
      throw new GossipError('ERR_UNREACHABLE', 'the test lets nobody dial that');
    };
    const own: Pick<Transport, 'start' | 'send' | 'request' | 'lookup'> = {
      start: async (host) => {
        const address = await transport.start(host);
        this.#addresses.add(address);
        return address;
      },
      send: async (address, frame, options) => {
        check(address, frame);
        return transport.send(address, frame, options);
      },
      request: async (address, frame, options) => {
        check(address, frame);
        return transport.request(address, frame, options);
      },
      lookup: async (address) => {
        check(address);
        return [address];
      },
    };
    return Object.assign(Object.create(transport) as Transport, own);
  }

  /** Asserts that every member responds to the others, sees exactly the three as alive, and can get a lock. */
  async assertWorks(): Promise<void> {
    const addresses = [...this.#addresses].sort().join();
    for (const [i, one] of this.servers.entries()) {
      for (const { cluster } of this.servers) {
        if (cluster !== one.cluster)
          assert.equal(await one.cluster.request(cluster.id, double, 21, { timeoutMs: DEADLINE_MS }), 42);
      }
      const seen = () => one.cluster.members().filter(({ state, via }) => state === 'alive' && !via);
      const areSeen = () =>
        seen()
          .map(({ address }) => address)
          .sort()
          .join() === addresses;
      await one.until(areSeen, `${addresses} are alive, and nobody else`);
      const lock = await (this.#locks[i] as Locks).acquire('after', { timeoutMs: DEADLINE_MS });
      await lock.release();
      assert.deepEqual([one.stat('packetsFailed'), one.stat('handlersFailed')], [0, 0]);
    }
    assert.deepEqual(this.odd, []);
  }

  /** Asserts that these connections, named by {@link portsOf}, are closed. */
  async assertGone(gone: ReadonlySet<string>): Promise<void> {
    const [first] = this.servers as [Victim];
    const left = () => [...this.#accepted.values()].filter((ports) => gone.has(ports));
    await first.until(() => left().length === 0, 'connections of who has gone are closed');
  }

  close(): Promise<void> {
    return cleanUp();
  }
}
