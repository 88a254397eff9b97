/**
 * A cluster in virtual time for fuzzing: three servers that vote in a quorum, locks and an election and share a store,
 * a gateway, and a page. It records all frames, and can check its own state. Needs no test runner.
 */

import { memberIdFromBytes } from '../../../src/base/member-id.js';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import { createGateway, type Gateway } from '../../../src/gateway/gateway.js';
import { createCluster as createLeaf } from '../../../src/index.browser.js';
import { type Cluster, createCluster, type Logger, type Transport } from '../../../src/index.js';
import { createElection, type Election } from '../../../src/modules/election/index.js';
import { createLocks, type Lock, type Locks, type LocksOptions } from '../../../src/modules/lock/index.js';
import type { LockTable } from '../../../src/modules/lock/table.js';
import { LockVoter } from '../../../src/modules/lock/voter.js';
import { createQuorum, type Quorum } from '../../../src/modules/quorum/index.js';
import { createStore, type Store } from '../../../src/modules/store/store.js';
import { AGE_MS } from '../../../src/protocol/broadcast/message-cache.js';
import { STALLED_MS } from '../../../src/protocol/broadcast/receipts.js';
import { Random } from '../../../src/protocol/random.js';
import { createMemoryNetwork } from '../../../src/transport/memory.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { gossipV1 } from '../../../src/v1.js';
import { PairSocket } from '../../support/socket-pair.js';
import { VirtualClock } from '../../support/virtual-clock.js';

export const KEY = new Uint8Array(32).fill(7);
export const VOTERS = ['m0', 'm1', 'm2'];
/** The ticket that authorizes a page. */
export const TICKET = 'ticket';
const GATEWAY = 'wss://a/';
const LEASE_MS = 1000;
/** Gauges of work in flight, which must return to zero from time to time. */
const OPEN = ['contactsPending', 'strangersWaiting', 'suspicionsRunning', 'broadcastsMissing', 'broadcastsUnsentBytes'];

export interface Server {
  cluster: Cluster;
  store: Store;
  locks: Locks;
  lockTable: LockTable;
  election: Election;
  quorum: Quorum<string, number, null, number>;
}

export class World {
  readonly clock = new VirtualClock();
  readonly network = createMemoryNetwork();
  readonly random: Random;
  readonly servers: Server[] = [];
  page!: Cluster;
  pageStore!: Store;
  gateway!: Gateway;
  /** Frames between members, recorded during normal operation. */
  readonly frames: Uint8Array[] = [];
  /** Frames of pages to their gateway. */
  readonly pageFrames: Uint8Array[] = [];
  /** Errors in the log of a server. */
  readonly errors: string[] = [];
  /** The members that joined after setup, and the senders of what the applications have received since. */
  readonly joined: string[] = [];
  readonly heard: string[] = [];
  #held: Lock | undefined;
  /** The holder gave up its lock after the leader was deposed, and while every voter still listed it with its token. */
  #hasExpiredInElection = false;
  #proposed = 0;
  #isRecording = true;
  #termsBefore = '';

  constructor(seed: number) {
    this.random = new Random(seed);
  }

  async start(): Promise<void> {
    const { clock } = this;
    const random = () => this.random.unit();
    for (const address of VOTERS) {
      const cluster = await this.member(address);
      if (address !== 'm0') await this.within(cluster.join('m0'), 5000);
      const common = { clock, random, voters: VOTERS, leaseMs: LEASE_MS };
      let applied = 0;
      const machine = {
        apply: () => ++applied,
        query: () => applied,
        snapshot: () => applied,
        restore: (value: unknown) => {
          applied = value as number;
        },
      };
      this.servers.push({
        cluster,
        store: await createStore(cluster, { clock, random }),
        ...(await this.#openLocks(cluster, { ...common, sessionTtlMs: 6 * LEASE_MS })),
        election: await this.within(createElection(cluster, { ...common, name: 'first' }), 5000),
        quorum: await createQuorum(cluster, { ...common, name: 'count', machine }),
      });
    }
    const [first] = this.servers as [Server];
    this.gateway = await createGateway(first.cluster, {
      url: GATEWAY,
      authorize: ({ ticket }) => ticket === TICKET,
      expose: '*',
    });
    this.page = await this.leaf();
    this.pageStore = await createStore(this.page, { clock, random });
    // Generate every kind of normal traffic, so that it is recorded.
    this.#held = await this.within(first.locks.acquire('held'), 20_000);
    for (const [i, { cluster, store, locks, quorum }] of this.servers.entries()) {
      store.set(`key ${i}`, i);
      store.setOf<string>('names').add(cluster.address);
      store.counter('visits').increment();
      cluster.setMetadata({ i });
      await this.within(quorum.propose(`word ${i}`), 20_000);
      this.#proposed++;
      await this.within((await this.within(locks.acquire('each'), 20_000)).release(), 5000);
      cluster.handle({ type: 200, schema: undefined, answerSchema: undefined }, ({ data }) => data);
      cluster.broadcast({ type: 129, schema: undefined }, { hello: i });
      // A datagram, which no stream protects from being replayed.
      const next = this.servers[(i + 1) % VOTERS.length] as Server;
      next.cluster.on({ type: 130, schema: undefined }, () => {});
      await cluster.send(next.cluster.id, { type: 130, schema: undefined }, i, { reliable: false });
      await this.within(
        cluster.request(this.page.id, { type: 200, schema: undefined, answerSchema: undefined }, i).catch(() => {}),
        5000,
      );
      await this.within(
        this.page.request(cluster.id, { type: 200, schema: undefined, answerSchema: undefined }, i),
        5000,
      );
    }
    this.pageStore.set('key of a page', true);
    await clock.advance(5000);
    this.#isRecording = false;
    this.#termsBefore = this.#terms();
    this.#watchLock(this.#held, first);
    for (const { cluster } of this.servers) {
      cluster.on('joined', ({ member }) =>
        this.joined.push(`${member.address} ${member.via ? 'by a gateway' : member.protocol}`),
      );
      cluster.on('message', ({ type, from }) => type > 127 && this.heard.push(`${type} of ${from.address}`));
    }
  }

  /** Also returns the voter's table, which the API shows only at the leader. */
  async #openLocks(cluster: Cluster, options: LocksOptions): Promise<Pick<Server, 'locks' | 'lockTable'>> {
    const { start } = LockVoter.prototype;
    let lockTable!: LockTable;
    LockVoter.prototype.start = function (quorum) {
      lockTable = this.table;
      start.call(this, quorum);
    };
    try {
      return { locks: await this.within(createLocks(cluster, options), 5000), lockTable };
    } finally {
      LockVoter.prototype.start = start;
    }
  }

  #watchLock({ name, token, signal }: Lock, { cluster, locks }: Server): void {
    const before = locks.stats().term;
    const listed = JSON.stringify([{ name, holder: cluster.id, token, waiting: 0 }]);
    signal.addEventListener('abort', () => {
      const isStillHeld = this.servers.every(({ lockTable }) => JSON.stringify(lockTable.held()) === listed);
      this.#hasExpiredInElection = isStillHeld && locks.stats().term !== before;
    });
  }

  /** The number of the session that holds a lock. */
  get session(): number {
    return (this.#held as Lock).token - 1;
  }

  /** Derives an id from the seed, so that runs are repeatable. */
  newId(): string {
    return memberIdFromBytes(Uint8Array.from({ length: 16 }, () => this.random.below(256)));
  }

  /** The terms of each voter's quorums. They grow with each election. */
  #terms(): string {
    const terms = this.servers.flatMap((one) => [one.quorum, one.locks, one.election].map((of) => of.stats().term));
    return terms.join();
  }

  /** Starts a member with encryption, which Go peers may join. */
  member(address: string, transport = this.network.transport({ address })): Promise<Cluster> {
    const { clock, errors } = this;
    const logger: Logger = {
      debug() {},
      info() {},
      warn() {},
      error: (line, fields) => errors.push(`${address}: ${line} ${JSON.stringify(fields)}`),
    };
    const options = {
      preset: 'local',
      clock,
      seed: this.random.uint32(),
      id: this.newId(),
      cipher: aesGcm([KEY]),
      v1: gossipV1(),
      logger,
    } as const;
    return createCluster({ ...options, transport: this.#tapped(transport) });
  }

  #tapped(transport: Transport): Transport {
    const { frames } = this;
    const tap = { send: transport.send.bind(transport), request: transport.request.bind(transport) };
    return Object.assign(Object.create(transport) as Transport, {
      send: (...given: Parameters<Transport['send']>) => {
        if (this.#isRecording) frames.push(given[1]);
        return tap.send(...given);
      },
      request: (...given: Parameters<Transport['request']>) => {
        if (this.#isRecording) frames.push(given[1]);
        return tap.request(...given);
      },
    });
  }

  /** Starts an authorized page. */
  async leaf(): Promise<Cluster> {
    const world = this;
    class Dial extends PairSocket {
      constructor() {
        super();
        queueMicrotask(() => world.dial(this));
      }
      override send(data: string | Uint8Array<ArrayBuffer>): void {
        if (typeof data !== 'string' && world.#isRecording) world.pageFrames.push(data);
        super.send(data);
      }
    }
    const transport = webSocketTransport({ gateways: [GATEWAY], WebSocket: Dial, ticket: () => TICKET });
    const own = { id: this.newId(), seed: this.random.uint32() };
    const leaf = await createLeaf({ transport, preset: 'local', clock: this.clock, ...own });
    await this.within(leaf.join(), 5000);
    return leaf;
  }

  /** Connects a socket to the gateway. */
  dial(socket: PairSocket): void {
    const theirs = new PairSocket();
    [socket.peer, theirs.peer] = [theirs, socket];
    for (const one of [theirs, socket]) one.opened('');
    this.gateway.accept(theirs, { url: GATEWAY, headers: new Headers() });
  }

  /** Advances time by up to `ms` until the promise settles. */
  async within<T>(promise: Promise<T>, ms: number): Promise<T> {
    let done = false;
    const finished = promise.finally(() => {
      done = true;
    });
    finished.catch(() => {});
    for (let passed = 0; passed < ms && !done; passed += 50) await this.clock.advance(50);
    if (!done) throw new Error(`not within ${ms} ms`);
    return finished;
  }

  /**
   * @param maySay - whether the speaker was allowed to depose leaders, which can make a lock expire.
   * @param mayWrite - whether the speaker was allowed to write to the store and have commands applied.
   * @returns the problems that remain after a quiet period. Empty if the cluster is unharmed.
   */
  async troubles({ maySay = true, mayWrite = true } = {}): Promise<string[]> {
    const troubles = [...this.errors];
    for (const { cluster } of this.servers) {
      const { hlc, nowMs } = cluster.shell.core;
      const aheadMs = hlc.aheadMs(hlc.last, nowMs);
      if (aheadMs > 61_000) troubles.push(`the clock of ${cluster.address} is ${aheadMs} ms ahead`);
    }
    const terms = this.#terms();
    if (!maySay && terms !== this.#termsBefore) troubles.push(`terms were ${this.#termsBefore}, and are ${terms}`);
    if (!mayWrite) {
      const values = this.servers.map(({ store }) => [0, 1, 2].map((i) => store.get(`key ${i}`)).join());
      if (values.some((one) => one !== '0,1,2')) troubles.push(`the store has ${values}`);
      const [{ quorum }] = this.servers as [Server];
      const applied = await this.within(quorum.query(null), 10_000);
      if (applied !== this.#proposed) troubles.push(`${this.#proposed} commands were applied ${applied} times`);
    }
    const check = async (what: string, work: () => unknown, ms = 30_000) => {
      for (let passed = 0; ; passed += 250) {
        const left = await work();
        if (left === undefined || left === true) return;
        if (passed >= ms) {
          troubles.push(`${what}: ${JSON.stringify(left)}`);
          return;
        }
        await this.clock.advance(250);
      }
    };
    const tries = async (what: string, work: () => Promise<unknown>) => {
      await this.within(work(), 30_000).catch((error) => troubles.push(`${what}: ${error}`));
    };
    const clusters = [...this.servers.map(({ cluster }) => cluster), this.page];
    const ids = clusters.map(({ id }) => id).sort();
    for (const one of clusters) {
      await check(
        `${one.address || 'the page'} does not see these alone alive`,
        () => {
          const alive = one.members().filter(({ state }) => state === 'alive');
          const others = alive
            .filter(({ id }) => !ids.includes(id))
            .map(({ address, via }) => `${address} ${via ?? ''}`);
          const missing = clusters
            .filter(({ id }) => !alive.some((other) => other.id === id))
            .map(({ address }) => address);
          return (others.length === 0 && missing.length === 0) || { others, missing };
        },
        120_000,
      );
      const { packetsFailed, handlersFailed } = one.stats();
      if (packetsFailed + handlersFailed > 0)
        troubles.push(`${one.address}: ${packetsFailed} packets and ${handlersFailed} handlers failed`);
    }
    // The speaker may have posed as a leader until its end. A proposal to a vanished leader rightly has no outcome.
    if (maySay) await this.clock.advance(3 * LEASE_MS);
    for (const { cluster, quorum, locks, store } of this.servers) {
      await tries(`${cluster.address} proposes`, () => quorum.propose('after', { timeoutMs: 20_000 }));
      await tries(`${cluster.address} locks`, async () =>
        (await locks.acquire('after', { timeoutMs: 20_000 })).release(),
      );
      // Overwrites whatever the speaker has left.
      store.set(`key ${VOTERS.indexOf(cluster.address)}`, 'after');
      store.counter('visits').increment();
    }
    const same = (what: string, of: (server: Server) => unknown) =>
      check(what, () => {
        const all = this.servers.map(of);
        return (new Set(all.map((one) => JSON.stringify(one))).size === 1 && all[0] !== undefined) || all;
      });
    await same('all voters have the same log', ({ quorum }) => quorum.stats().committed);
    await same('all name one leader', ({ election }) => election.leader?.token);
    await check('visits are counted', () => {
      const { value } = (this.servers[0] as Server).store.counter('visits');
      return Number.isInteger(value) || value;
    });
    await same('all have the same store', ({ store }) => [[...store.keys()].sort(), store.counter('visits').value]);
    await check('the page has the store', () => VOTERS.every((_, i) => this.pageStore.get(`key ${i}`) === 'after'));
    for (const { cluster } of this.servers) {
      // A broadcast queue to an unresponsive neighbor is dropped only after STALLED_MS, which may start during this wait.
      // So may the AGE_MS for which an announced broadcast is awaited.
      await check(
        `${cluster.address} is done with all`,
        () => {
          const stats = cluster.stats();
          const left = OPEN.filter((name) => stats[name] !== 0).map((name) => `${name} ${stats[name]}`);
          return left.length === 0 || left;
        },
        2 * Math.max(STALLED_MS, AGE_MS),
      );
    }
    const held = this.#held as Lock;
    const hasExpired = maySay && this.#hasExpiredInElection;
    if (held.signal.aborted && !hasExpired) troubles.push('a lock was lost');
    const [, other] = this.servers as [Server, Server];
    const asked = hasExpired ? other.locks.acquire('held', { timeoutMs: 20_000 }) : other.locks.tryAcquire('held');
    const next = await this.within(asked, 30_000);
    if (next && !hasExpired) troubles.push('a lock was given away that is held');
    if (next && next.token <= held.token) troubles.push(`the token ${next.token} follows ${held.token}`);
    return troubles;
  }

  async close(): Promise<void> {
    for (const { cluster } of this.servers) await cluster.close();
    await this.page?.close();
  }
}
