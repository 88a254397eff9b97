/** What the next holder of a lock or leadership reads after a graceful stop, and how long it waits. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { REAL_TIMERS } from '../../src/base/frozen-timers.js';
import { PLATFORM_CLOCK } from '../../src/base/io-clock.js';
import { type Cluster, createCluster, defineMessage, defineRequest } from '../../src/index.js';
import { createElection } from '../../src/modules/election/index.js';
import { createLocks, type Locks } from '../../src/modules/lock/index.js';
import { createStore, type Store } from '../../src/modules/store/store.js';
import { Jobs } from '../../src/server/jobs.js';
import { Reloads } from '../../src/server/reloads.js';
import { createTestCluster } from '../../src/testing/index.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { pass, withBackend } from '../backend/world.js';
import { Harness } from '../support/cluster-harness.js';

const world = withBackend();
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const aborted = (signal: AbortSignal) => new Promise((end) => signal.addEventListener('abort', end));
const ignore = () => {};
const note = defineMessage('note');
const call = defineRequest('call');

async function done<T>(promise: Promise<T>): Promise<T> {
  let isDone = false;
  const ended = promise.finally(() => (isDone = true));
  for (let ms = 0; !isDone && ms < 40_000; ms += 50) await pass(50);
  expect(isDone).toBe(true);
  return ended;
}

type Work = (signal: AbortSignal) => unknown;
type Keeper = 'fixed' | 'automatic' | 'backend';
const VOTERS = { fixed: ['m0', 'm1', 'm2'], automatic: { tag: 'isogossip.server', expect: 3 } };

const locksOf = (member: Cluster, keeper: Keeper) =>
  keeper === 'backend' ? createLocks(member) : createLocks(member, { voters: VOTERS[keeper] });

/** Each runs `work` when this member becomes the holder. */
const KINDS = {
  async acquire(member, keeper, work) {
    void (await locksOf(member, keeper)).acquire('x').then(({ signal }) => work(signal), ignore);
  },
  async withLock(member, keeper, work) {
    (await locksOf(member, keeper)).withLock('x', (_, signal) => work(signal)).catch(ignore);
  },
  async election(member, keeper, work) {
    const election = await createElection(member, { name: 'e', voters: VOTERS[keeper as 'fixed'] });
    election.on('elected', ({ signal }) => work(signal));
  },
  async whileLeader(member, _keeper, work) {
    new Jobs(member, new Reloads(), { replicas: 3, autoRecover: false }).whileLeader('x', ({ signal }) => work(signal));
  },
} satisfies Record<string, (member: Cluster, keeper: Keeper, work: Work) => Promise<void>>;
type Kind = keyof typeof KINDS;

/** Members with 5 ms between them. Frames to an address in `silent` are lost. */
async function members(keeper: Keeper, count = 3) {
  const network = createMemoryNetwork();
  const silent = new Set<string>();
  const all: Cluster[] = [];
  for (let index = 0; index < count; index++) {
    const direct = network.transport({ address: `m${index}` });
    const send: typeof direct.send = async (to, frame, how) => {
      const copy = frame.slice();
      if (!silent.has(to)) setTimeout(() => direct.send(to, copy, how).catch(ignore), 5);
    };
    const options = { transport: { ...direct, send }, tags: ['isogossip.server'], requestTimeoutMs: 20_000 };
    const member = await done(keeper === 'backend' ? world.start(options) : createCluster({ ...options, logger: {} }));
    if (keeper !== 'backend') onTestFinished(() => member.close());
    if (index > 0) await done(member.join('m0'));
    all.push(member);
  }
  await pass(2000);
  return { all, silent };
}

/** Other replicas refuse most of a burst of writes, and have to fetch it. */
const openStores = (member: Cluster) =>
  Promise.all(['a', 'b'].map((name) => createStore(member, { name, durable: false, limits: { remoteWritesPerS: 5 } })));
const KEYS = 40;
const save = (stores: Store[]) => {
  for (const store of stores) for (let key = 0; key < KEYS; key++) void store.set(`k${key}`, 'x'.repeat(4000));
};
const sizes = (stores: Store[]) => stores.map((store) => store.keys().length);

/** On a starved machine, the check for frozen timers would end a short wait early. */
function checkInVirtualTime() {
  const spies = [
    vi.spyOn(REAL_TIMERS, 'schedule').mockImplementation(PLATFORM_CLOCK.schedule),
    vi.spyOn(AbortSignal, 'timeout').mockImplementation(() => new AbortController().signal),
  ];
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
  });
}

/** Three members compete, and a fourth is only a replica. `work` runs at the first holder. */
async function stage(kind: Kind, keeper: Keeper, order: string, work: (signal: AbortSignal, own: Store[]) => unknown) {
  const { all, silent } = await members(keeper, 4);
  const stores = new Map<Cluster, Store[]>();
  const open = async () => {
    for (const member of all) stores.set(member, await done(openStores(member)));
  };
  const of = (member: Cluster) => stores.get(member) as Store[];
  const holders: { member: Cluster; signal: AbortSignal; atMs: number; read: number[] }[] = [];
  let onOpened = ignore;
  const opened = new Promise<void>((resolve) => (onOpened = resolve));
  const compete = (member: Cluster) =>
    KINDS[kind](member, keeper, async (signal) => {
      holders.push({ member, signal, atMs: Date.now(), read: sizes(stores.get(member) ?? []) });
      if (holders.length > 1) return aborted(signal);
      await opened;
      return work(signal, of(member));
    });
  if (order === 'before') await open();
  await done(Promise.all(all.slice(0, keeper === 'automatic' ? 4 : 3).map(compete)));
  if (order === 'after') await open();
  onOpened();
  await pass(20_000);
  expect(holders).toHaveLength(1);
  const { member, signal } = holders[0] as (typeof holders)[0];
  const leave = async (timeoutMs = 25_000) => {
    const startMs = Date.now();
    let abortedMs: number | undefined;
    signal.addEventListener('abort', () => (abortedMs = Date.now() - startMs));
    const leftMs = await done(member.leave({ timeoutMs }).then(() => Date.now() - startMs));
    await pass(1000);
    return { abortedMs, leftMs, read: holders[1]?.read, passedMs: (holders[1]?.atMs ?? Number.NaN) - startMs };
  };
  return { member, own: of(member), silent, leave };
}

const CASES: [Kind, Keeper][] = [
  ['acquire', 'fixed'],
  ['acquire', 'backend'],
  ['withLock', 'automatic'],
  ['withLock', 'backend'],
  ['election', 'fixed'],
  ['election', 'automatic'],
  ['whileLeader', 'automatic'],
  ['whileLeader', 'backend'],
];

describe.each(CASES)('%s with %s', (kind, keeper) => {
  test.each(['before', 'after'])('the next holder reads stores opened %s', async (order) => {
    const { own, leave } = await stage(kind, keeper, order, aborted);
    save(own);
    const { abortedMs, passedMs, read } = await leave();
    expect([abortedMs, read]).toEqual([0, [KEYS, KEYS]]);
    expect(passedMs).toBeLessThan(800);
  });

  test('the next holder reads what is saved after the abort', async () => {
    const { leave } = await stage(kind, keeper, 'after', async (signal, own) => {
      signal.addEventListener('abort', () => save(own.slice(0, 1)));
      await aborted(signal);
      // Nothing waits for the holder of a lock from `acquire`.
      if (kind !== 'acquire') await pause(300);
      save(own.slice(1));
    });
    expect((await leave()).read).toEqual([KEYS, KEYS]);
  });
});

describe.each(CASES.filter(([kind, keeper]) => keeper === (kind === 'withLock' ? 'backend' : 'fixed')))(
  '%s with %s and a silent replica',
  (kind, keeper) => {
    test.each([
      [25_000, 1000],
      [600, 300],
    ])('with timeout %i it passes on after %i ms', async (timeoutMs, waitMs) => {
      checkInVirtualTime();
      const { own, silent, leave } = await stage(kind, keeper, 'after', aborted);
      silent.add('m3');
      save(own);
      const { abortedMs, passedMs, read } = await leave(timeoutMs);
      expect([abortedMs, read]).toEqual([0, [KEYS, KEYS]]);
      expect(passedMs).toBeGreaterThanOrEqual(waitMs);
      expect(passedMs).toBeLessThan(waitMs + 200);
    });
  },
);

test('a repeated cron run reads the saved progress', async () => {
  const { all } = await members('backend');
  const runs: { member: Cluster; read: number[] }[] = [];
  for (const member of all) {
    const own = await done(openStores(member));
    const run = async ({ signal }: { signal: AbortSignal }) => {
      runs.push({ member, read: sizes(own) });
      await aborted(signal);
      save(own);
    };
    const jobs = new Jobs(member, new Reloads(), { replicas: 3, autoRecover: false });
    void jobs.cron('x', '* * * * * *', run, { retry: true });
  }
  await pass(25_000);
  expect(runs).toHaveLength(1);
  await done((runs[0] as (typeof runs)[0]).member.leave());
  await pass(3000);
  expect(runs[1]?.read).toEqual([KEYS, KEYS]);
});

test('an automatic leader that drains passes on after its writes', async () => {
  const { member, leave } = await stage('election', 'automatic', 'before', (signal, own) =>
    signal.addEventListener('abort', () => save(own)),
  );
  member.handle(call, () => pause(5000));
  void member.request(member.id, call, 1);
  await pass(10);
  const { passedMs, read } = await leave();
  expect(read).toEqual([KEYS, KEYS]);
  expect(passedMs).toBeLessThan(2000);
});

test('a stuck elected handler delays the next leader by 1 s', async () => {
  const { own, leave } = await stage('election', 'fixed', 'before', () => new Promise(ignore));
  save(own);
  const { passedMs, read } = await leave();
  expect(read).toEqual([KEYS, KEYS]);
  expect(passedMs).toBeLessThan(1200);
});

async function withSilentReplica() {
  const { all, silent } = await members('fixed', 4);
  const [locks] = (await done(Promise.all(all.map((one) => locksOf(one, 'fixed'))))) as [Locks];
  const [store] = (await done(Promise.all(all.map((one) => createStore(one))))) as [Store];
  await pass(10_000);
  silent.add('m3');
  return { member: all[0] as Cluster, locks, store };
}

test('a silent replica delays a series of locks once', async () => {
  const { member, locks, store } = await withSilentReplica();
  member.handle(call, async () => {
    await pause(100);
    for (let item = 0; item < 5; item++) await locks.withLock('x', () => store.set('item', item));
  });
  const startMs = Date.now();
  const responded = member.request(member.id, call, 1).then(() => Date.now() - startMs);
  await pass(10);
  await done(member.leave());
  expect(await responded).toBeLessThan(2000);
});

test('a handler still saves after a delayed release', async () => {
  const { member, locks, store } = await withSilentReplica();
  const saved = vi.fn();
  member.on(note, async () => {
    await aborted(member.closed);
    await locks.withLock('x', () => store.set('first', 1));
    await store.set('second', 1).then(saved);
  });
  await done(member.send(member.id, note, 1));
  await done(member.leave());
  expect(saved).toHaveBeenCalledOnce();
});

test("the next holder reads a leaf's last writes", async () => {
  // The harness has its own clock, and the backend's cleanup needs the fake one.
  vi.useRealTimers();
  const harness = new Harness();
  const [server] = (await harness.members(1)) as [Cluster];
  const leaf = await harness.leafAt(server);
  const options = { voters: ['m0'], clock: harness.clock };
  const open = (member: Cluster) =>
    harness.within(Promise.all([createLocks(member, options), openStores(member)]), 5000);
  const [[locks, stores], [leafLocks, leafStores]] = [await open(server), await open(leaf)];
  await harness.within(leafLocks.acquire('x'), 20_000);
  const read = locks.acquire('x').then(() => sizes(stores));
  await harness.clock.advance(3000);
  save(leafStores);
  await harness.within(leaf.leave(), 3000);
  const sizesRead = await harness.within(read, 100);
  vi.useFakeTimers();
  expect(sizesRead).toEqual([KEYS, KEYS]);
});

test('a holder with a store leaves under frozen timers', async () => {
  await using cluster = await createTestCluster(2);
  const [stays, leaves] = cluster.members as [Cluster, Cluster];
  const open = async (member: Cluster) =>
    [await done(createLocks(member, { voters: [stays.id] })), await createStore(member)] as const;
  const [[locks, store], [ownLocks, own]] = [await open(stays), await open(leaves)];
  await done(ownLocks.acquire('x'));
  const read = locks.acquire('x').then(() => store.get('last'));
  await pass(100);
  await own.set('last', 1);
  await leaves.leave();
  expect(await read).toBe(1);
});
