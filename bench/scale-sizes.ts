/**
 * One table of one size, in a process of its own: what it takes to fill, what it holds, and what one operation costs beside all that
 * is there. Prints one line of JSON. The members talk by memory, so that the network costs next to nothing.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, createCluster } from '../src/index.js';
import { createLocks, type Lock, type Locks } from '../src/modules/lock/index.js';
import { storeFile } from '../src/modules/store/file.node.js';
import { createStore, type Store, type StoreOptions } from '../src/modules/store/store.js';
import type { Core } from '../src/protocol/member.js';
import { createMemoryNetwork } from '../src/transport/memory.js';
import type { Transport } from '../src/transport/transport.js';
import { recordOf } from './scale-members.js';

/** Operations of which the mean is taken. */
const TIMES = 500;
/** Clients that share the locks: one may have a thousand at most. */
const CLIENTS = 10;
const DAY_MS = 86_400_000;

const network = createMemoryNetwork();

/** A member. What it sends to the members of a prepared table is taken. */
function member(options: { tags?: string[] } = {}): Promise<Cluster> {
  const transport = network.transport();
  const quiet: Transport = {
    ...transport,
    send: async (address, ...rest) => (address.startsWith('127.') ? undefined : transport.send(address, ...rest)),
  };
  return createCluster({ transport: quiet, ...options });
}

async function pair(): Promise<[Cluster, Cluster]> {
  const [one, other] = [await member(), await member()];
  await other.join(one.address);
  return [one, other];
}

/** A member that has known so many others for long. */
async function informed(others: number): Promise<Cluster> {
  const cluster = await member();
  const { members, updates } = cluster.shell.core as Core;
  for (let n = 0; n < others; n++) members.merge(recordOf(n, {}, 0), cluster.id);
  updates.clear();
  return cluster;
}

/** Bytes in use after a collection. */
const heap = () => {
  (globalThis as { gc?: () => void }).gc?.();
  return process.memoryUsage().heapUsed;
};

/** Processor time of this process, in ms. */
async function cpuMs(run: () => unknown): Promise<number> {
  const before = process.cpuUsage();
  await run();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

/** Of one operation, in µs; the first ones are the compiler's. */
async function eachUs(operate: (i: number) => unknown): Promise<number> {
  const all = (from: number) => async () => {
    for (let i = from; i < from + TIMES; i++) await operate(i);
  };
  await all(0)();
  return ((await cpuMs(all(TIMES))) / TIMES) * 1000;
}

/** What one operation or one item costs, by its name and unit. */
type Figures = Record<string, number>;

const PARTS: Record<string, (size: number) => Promise<Figures>> = {
  async members(size) {
    await pair();
    const before = heap();
    const one = await informed(size);
    const bytes = (heap() - before) / size;
    const other = await member();
    const joined = await cpuMs(async () => {
      await other.join(one.address);
      while (other.stats().members < size + 2) await sleep(1);
    });
    return {
      'memory per entry, B': bytes,
      'send the list to a new member, ms': joined,
    };
  },

  async store(size) {
    const folder = mkdtempSync(join(tmpdir(), 'isogossip-bench-'));
    const limits = { cellsMax: size + 2 * TIMES, writesPerS: 1e9, remoteWritesPerS: 1e9 };
    const open = (cluster: Cluster, more: StoreOptions = {}) => createStore(cluster, { limits, ...more });
    const storage = () => storeFile({ path: join(folder, 'store'), sync: false });
    const whole = (store: Store) => {
      const { cells = 0 } = store.stats();
      if (cells < size) throw new Error(`${cells} of ${size} cells are there`);
    };
    try {
      const [one, other] = await pair();
      const store = await open(one, { storage: storage() });
      const before = heap();
      const filled = await cpuMs(async () => {
        for (let i = 0; i < size; i++) {
          store.set(`key-${i}`, i, { ttlMs: DAY_MS + i });
          if (i % 1000 === 999) await sleep(0);
        }
        await store.flush();
      });
      const bytes = (heap() - before) / size;
      const copy = await open(other);
      const caughtUp = await cpuMs(() => copy.whenReady());
      whole(copy);
      const written = await eachUs((i) => store.set(`key-${i}`, -i, { ttlMs: DAY_MS }));
      await store.close();
      const opened = await cpuMs(async () => whole(await open(one, { storage: storage() })));
      return {
        'memory per entry, B': bytes,
        'write all keys, ms': filled,
        'sync a new replica, ms': caughtUp,
        'open the file, ms': opened,
        'write one key, µs': written,
      };
    } finally {
      rmSync(folder, { recursive: true });
    }
  },

  async locks(size) {
    const first = await member();
    const open = (cluster: Cluster): Promise<Locks> => createLocks(cluster, { voters: [first.address] });
    const clients = [await open(first)];
    while (clients.length < CLIENTS) {
      const cluster = await member();
      await cluster.join(first.address);
      clients.push(await open(cluster));
    }
    const before = heap();
    const held: Lock[] = [];
    const filled = await cpuMs(async () => {
      const locks = Array.from({ length: size }, (_, i) => (clients[i % CLIENTS] as Locks).acquire(`lock-${i}`));
      held.push(...(await Promise.all(locks)));
    });
    const bytes = (heap() - before) / size;
    const granted = await eachUs(async () => {
      const lock = await (clients[1] as Locks).acquire('one more');
      await lock.release();
    });
    if (held.some(({ signal }) => signal.aborted)) throw new Error('locks were lost');
    return { 'memory per entry, B': bytes, 'grant all locks, ms': filled, 'grant and release one lock, µs': granted };
  },
};

const [part = '', size] = process.argv.slice(2);
const figures = await PARTS[part]?.(Number(size));
process.stdout.write(`${JSON.stringify(figures)}\n`, () => process.exit(0));
