/** What the next holder of a lock or leadership reads while all members keep running. */
import { readFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { oneAtATime } from '../../src/backend/adapter.node.js';
import { REAL_TIMERS } from '../../src/base/frozen-timers.js';
import { PLATFORM_CLOCK } from '../../src/base/io-clock.js';
import type { Cluster } from '../../src/index.js';
import { createElection, type Election, type Lease } from '../../src/modules/election/index.js';
import { createLocks, type Locks } from '../../src/modules/lock/index.js';
import { once } from '../../src/modules/schedule/index.js';
import { createStore, type Store } from '../../src/modules/store/store.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { pass, withBackend } from '../backend/world.js';
import '../../src/modules/store/durable.js';

const world = withBackend();
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const ignore = () => {};
const voters = ['m0', 'm1', 'm2'];
type Three<T> = [T, T, T];

async function done<T>(promise: Promise<T>): Promise<T> {
  let isDone = false;
  const ended = promise.finally(() => (isDone = true));
  ended.catch(ignore);
  for (let ms = 0; !isDone && ms < 40_000; ms += 20) await pass(20);
  expect(isDone).toBe(true);
  return ended;
}

/** Three voters with a store. Nothing passes between the members and those in `apart`. */
async function stage(durable: boolean) {
  // On a starved machine, the check for frozen timers would end a wait early.
  vi.spyOn(REAL_TIMERS, 'schedule').mockImplementation(PLATFORM_CLOCK.schedule);
  vi.spyOn(AbortSignal, 'timeout').mockImplementation(() => new AbortController().signal);
  onTestFinished(() => void vi.restoreAllMocks());
  const network = createMemoryNetwork();
  const apart = new Set<string>();
  const members: Cluster[] = [];
  for (const address of voters) {
    const direct = network.transport({ address });
    const send: typeof direct.send = async (to, frame, how) => {
      const copy = frame.slice();
      if (!apart.has(to) && !apart.has(address)) setTimeout(() => direct.send(to, copy, how).catch(ignore), 1);
    };
    members.push(await done(world.start({ transport: { ...direct, send } })));
  }
  const open = <T>(create: (member: Cluster) => Promise<T>) =>
    done(Promise.all(members.map(create)) as Promise<Three<T>>);
  await open(async (member) => member.address === 'm0' || member.join('m0'));
  // The replicas refuse most of a burst of writes, and have to fetch it.
  const stores = await open((member) => createStore(member, { durable, limits: { remoteWritesPerS: 5 } }));
  await pass(1000);
  /** Cuts one member off from the backend. */
  const silence = (index: number) => {
    const hosts = [...world.backend.latenciesMs.keys()].slice(index, index + 1);
    world.backend.outages.add({ kind: 'silent', hosts });
  };
  return { members, stores, apart, open, silence };
}

async function withLocks(durable: boolean) {
  const staged = await stage(durable);
  const locks = await staged.open((member) => createLocks(member, { voters, leaseMs: 500, sessionTtlMs: 3000 }));
  await pass(2000);
  return { ...staged, locks };
}

async function withElection(durable: boolean) {
  const staged = await stage(durable);
  const elections = await staged.open((member) => createElection(member, { name: 'e', voters, leaseMs: 500 }));
  await pass(2000);
  const index = elections.findIndex((one) => one.isLeader());
  return { ...staged, elections, index, leader: elections[index] as Election, own: staged.stores[index] as Store };
}

const count = (store: Store) =>
  Promise.all([
    store.set('register', (store.get<number>('register') ?? 0) + 1),
    store.map<number>('map').set('last', (store.map<number>('map').get('last') ?? 0) + 1),
    store.counter('counter').increment(),
  ]);
const read = (store: Store) => [store.get('register'), store.map('map').get('last'), store.counter('counter').value];

describe.each([false, true])('with durable: %s', (durable) => {
  test('each holder reads registers, maps and counters', async () => {
    const { locks, stores } = await withLocks(durable);
    const seen: unknown[][] = [];
    const turns = stores.map(async (store, index) => {
      for (let turn = 0; turn < 4; turn++) {
        const lock = await (locks[index] as Locks).acquire('x');
        await count(store);
        seen.push(read(store));
        await lock.release();
      }
    });
    await done(Promise.all(turns));
    expect(seen).toEqual(Array.from({ length: 12 }, (_, n) => [n + 1, n + 1, n + 1]));
  });

  test('the next holder sees a removal from a map', async () => {
    const { locks, stores } = await withLocks(durable);
    const [first, second] = [stores[0].map('map'), stores[1].map('map')];
    for (let turn = 0; turn < 5; turn++) {
      await done(locks[0].withLock('x', () => first.set('field', turn)));
      await done(locks[0].withLock('x', () => first.delete('field')));
      expect(await done(locks[1].withLock('x', () => second.has('field')))).toBe(false);
    }
  });

  test.each(['resign', 'close'] as const)('the leader after %s() reads all writes', async (how) => {
    const { elections, stores, leader, own } = await withElection(durable);
    const seen: number[] = [];
    for (const [index, one] of elections.entries())
      one.on('elected', () => seen.push((stores[index] as Store).keys().length));
    await pass(0);
    leader.lease?.signal.addEventListener('abort', () => {
      for (let key = 0; key < 40; key++) void own.set(`k${key}`, key);
    });
    await done(leader[how]());
    await pass(1000);
    expect(seen).toEqual([0, 40]);
  });
});

test("the guide's example never repeats a number", async () => {
  const guide = readFileSync(new URL('../../docs/guide/locks.md', import.meta.url), 'utf8');
  const [, code] = /## Pass data to the next holder[\s\S]*?```ts\n([\s\S]*?)```/.exec(guide) ?? [];
  const example = new Function(
    'locks',
    'store',
    'console',
    `return (async () => {${code?.replaceAll('<number>', '')}})()`,
  );
  const { locks, stores } = await withLocks(false);
  const log = vi.fn();
  await done(Promise.all([0, 1, 2, 0, 1, 2].map((index) => example(locks[index], stores[index], { log }))));
  expect(log.mock.calls.map(([, number]) => number).sort()).toEqual([1, 2, 3, 4, 5, 6]);
});

test('a holder reads the backend while replicas are apart', async () => {
  const { open, stores, apart } = await stage(true);
  const locks = await open((member) => createLocks(member, { sessionTtlMs: 1000 }));
  apart.add('m0');
  for (const index of [0, 1, 0, 2])
    await done((locks[index] as Locks).withLock('x', () => count(stores[index] as Store)));
  expect(read(stores[2])).toEqual([4, 4, 4]);
});

test('a release waits for a write that nobody awaits', async () => {
  const { locks, stores } = await withLocks(true);
  const lock = await done(locks[0].acquire('x'));
  const next = locks[1].withLock('x', () => stores[1].keys().length);
  world.backend.stalledUntilMs = Date.now() + 500;
  for (let key = 0; key < 40; key++) void stores[0].set(`k${key}`, key);
  void lock.release();
  expect(await done(next)).toBe(40);
});

test('a call waits for the backend within its timeout', async () => {
  const { locks } = await withLocks(true);
  world.backend.fault = 'down';
  const refused = { code: 'ERR_NO_QUORUM', message: expect.stringContaining('durable stores could not be read') };
  await expect(done(locks[0].acquire('x', { timeoutMs: 500 }))).rejects.toMatchObject(refused);
  await expect(done(locks[0].tryAcquire('x'))).rejects.toMatchObject(refused);
  const patient = locks[0].withLock('x', () => 'ran', { timeoutMs: 30_000 });
  await pass(7000);
  world.backend.fault = undefined;
  expect(await done(patient)).toBe('ran');
});

test('a member without the backend passes the lock on', async () => {
  const { locks, silence } = await withLocks(true);
  silence(0);
  const stop = new AbortController();
  const cut = locks[0].acquire('x', { timeoutMs: 60_000, signal: stop.signal });
  await pass(100);
  expect(await done(locks[1].withLock('x', () => 'ran', { timeoutMs: 4000 }))).toBe('ran');
  await pass(100);
  stop.abort();
  await expect(cut).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  await pass(100);
  expect(await done(locks[1].list())).toEqual([]);
});

test('a schedule fires while the backend is down', async () => {
  const { locks } = await withLocks(true);
  const run = vi.fn();
  once(locks[0], 'job', '* * * * * *', run);
  await pass(8000);
  world.backend.fault = 'down';
  run.mockClear();
  await pass(4000);
  expect(run).toHaveBeenCalledTimes(4);
});

test('nobody leads before reading the backend', async () => {
  const { elections, leader } = await withElection(true);
  world.backend.fault = 'down';
  await done(leader.resign());
  await pass(2000);
  expect(elections.map((one) => [one.isLeader(), one.lease, one.leader?.mine ?? false])).toEqual(
    Array(3).fill([false, undefined, false]),
  );
  world.backend.fault = undefined;
  await pass(5000);
  expect(elections.filter((one) => one.isLeader())).toHaveLength(1);
});

test('a new leader without the backend resigns', async () => {
  const { elections, leader, index, silence } = await withElection(true);
  for (const other of [0, 1, 2]) if (other !== index) silence(other);
  await done(leader.resign());
  await pass(25_000);
  expect(elections.map((one) => one.isLeader())).toEqual([0, 1, 2].map((one) => one === index));
});

test('the last voter leads if only it has the backend', async () => {
  const { elections, leader, silence } = await withElection(true);
  silence(0);
  silence(1);
  await done(leader.resign());
  await pass(25_000);
  expect(elections.map((one) => one.isLeader())).toEqual([false, false, true]);
});

test('resignations pass the leadership to every voter in turn', async () => {
  const { elections } = await withElection(true);
  const leaders = new Set<Election>();
  for (const _ of voters) {
    const leader = elections.find((one) => one.isLeader()) as Election;
    leaders.add(leader);
    await done(leader.resign());
    await pass(2000);
  }
  expect(leaders.size).toBe(3);
});

test('a write rejects if it is saved after the lock is lost', async () => {
  const { locks, stores, apart } = await withLocks(true);
  await done(locks[0].acquire('x'));
  apart.add('m0');
  world.backend.stalledUntilMs = Date.now() + 4000;
  await expect(done(stores[0].set('late', 1))).rejects.toMatchObject({ code: 'ERR_LOCK_LOST' });
  await done(stores[0].set('later', 1));
});

test('a write rejects if it is saved after the lease ends', async () => {
  const { own, index, apart } = await withElection(true);
  apart.add(`m${index}`);
  world.backend.stalledUntilMs = Date.now() + 900;
  await expect(done(own.set('late', 1))).rejects.toMatchObject({ code: 'ERR_LOCK_LOST' });
});

test('a slow write succeeds beside a release or resignation', async () => {
  const { own, leader, open, index } = await withElection(true);
  const locks = await open((member) => createLocks(member, { voters, leaseMs: 500 }));
  const lock = await done((locks[index] as Locks).acquire('x'));
  world.backend.stalledUntilMs = Date.now() + 3000;
  await expect(done(Promise.all([own.set('slow', 1), lock.release()]))).resolves.toBeDefined();
  world.backend.stalledUntilMs = Date.now() + 500;
  await expect(done(Promise.all([own.set('slow', 2), pause(10).then(() => leader.resign())]))).resolves.toBeDefined();
});

test('a cancelled withLock holds on until writes are saved', async () => {
  const { locks, stores } = await withLocks(true);
  const stop = new AbortController();
  const cancelled = new Promise((resolve) => stop.signal.addEventListener('abort', resolve));
  void locks[0].withLock('x', () => cancelled, { signal: stop.signal });
  await pass(100);
  const order: string[] = [];
  world.backend.stalledUntilMs = Date.now() + 1500;
  const write = stores[0].set('slow', 1).then(() => order.push('saved'));
  stop.abort();
  await pass(1400);
  expect((await done(locks[1].holder('x')))?.holder).toBeDefined();
  await done(Promise.all([write, locks[1].withLock('x', () => order.push('next holder'))]));
  expect(order).toEqual(['saved', 'next holder']);
});

test.each(['close', 'leave'])('%s() keeps a lock until writes are saved', async (end) => {
  const { members, locks, stores } = await withLocks(true);
  await done(locks[0].acquire('x'));
  const next = locks[1].withLock('x', () => stores[1].get('count'));
  world.backend.stalledUntilMs = Date.now() + 4000;
  const write = stores[0].set('count', 1);
  const ended = end === 'close' ? locks[0].close() : members[0]?.leave();
  await pass(3500);
  expect((await done(locks[2].holder('x')))?.holder).toBe(members[0]?.id);
  expect(await done(Promise.all([next, write, ended]))).toEqual([1, undefined, undefined]);
});

test.each([true, false])('a lock outlasts the last save of a closing store: %s', async (isStoreFirst) => {
  const { members, locks, stores } = await withLocks(true);
  await done(locks[0].acquire('x'));
  const next = locks[1].withLock('x', () => stores[1].get('count'));
  world.backend.stalledUntilMs = Date.now() + 2500;
  const write = stores[0].set('count', 1);
  const closed = Promise.all((isStoreFirst ? [stores[0], locks[0]] : [locks[0], stores[0]]).map((one) => one.close()));
  await pass(2000);
  expect((await done(locks[2].holder('x')))?.holder).toBe(members[0]?.id);
  expect(await done(Promise.all([next, write]))).toEqual([1, undefined]);
  await done(closed);
});

test('a leadership outlasts the last save of a closing store', async () => {
  const { elections, own, leader } = await withElection(true);
  world.backend.stalledUntilMs = Date.now() + 2500;
  const ended = Promise.all([own.set('slow', 1), own.close(), leader.close()]);
  await pass(2400);
  expect(elections.filter((one) => one.isLeader())).toEqual([]);
  await done(ended);
});

test("a listener's write rejects if it outlasts the hold", async () => {
  const { locks, stores } = await withLocks(true);
  const { signal } = await done(locks[0].acquire('x'));
  world.backend.stalledUntilMs = Date.now() + 13_000;
  const write = new Promise((resolve) => {
    signal.onabort = () => resolve(stores[0].set('late', 1, { timeoutMs: 30_000 }));
  });
  void locks[0].close();
  await expect(done(write)).rejects.toMatchObject({ code: 'ERR_LOCK_LOST' });
});

test('a write rejects if a closing holder loses its lease', async () => {
  const { locks, stores, apart } = await withLocks(true);
  await done(locks[0].acquire('x'));
  world.backend.stalledUntilMs = Date.now() + 6000;
  const write = stores[0].set('late', 1);
  void locks[0].close();
  await pass(1500);
  apart.add('m0');
  await expect(done(write)).rejects.toMatchObject({ code: 'ERR_LOCK_LOST' });
});

test('a leaving leader stays until its writes are saved', async () => {
  const { members, elections, own, index } = await withElection(true);
  world.backend.stalledUntilMs = Date.now() + 3000;
  const [write, left] = [own.set('slow', 1), members[index]?.leave()];
  await pass(2900);
  expect(elections.filter((one) => one.isLeader())).toEqual([]);
  await done(Promise.all([write, left]));
  await pass(1000);
  expect(elections.filter((one) => one.isLeader())).toHaveLength(1);
});

test('a cancelled withLock gives up after one session', async () => {
  const { locks, stores } = await withLocks(true);
  const stop = new AbortController();
  const held = locks[0].withLock('x', () => pause(200), { signal: stop.signal });
  await pass(100);
  world.backend.stalledUntilMs = Date.now() + 4500;
  const write = stores[0].set('late', 1);
  stop.abort();
  await done(held);
  expect(Date.now()).toBeLessThan(world.backend.stalledUntilMs);
  await expect(done(write)).rejects.toMatchObject({ code: 'ERR_LOCK_LOST' });
});

test('a write that is saved in time may get its acks later', async () => {
  const { locks, stores, apart } = await withLocks(true);
  const stop = new AbortController();
  void locks[0].withLock('x', () => pause(200), { signal: stop.signal });
  await pass(100);
  apart.add('m2');
  const write = stores[0].set('acked', 1, { acks: 2 });
  stop.abort();
  await pass(1500);
  apart.clear();
  await expect(done(write)).resolves.toBeUndefined();
});

test('a lock that becomes free just in time is granted', async () => {
  const member = await done(world.start({ latencyMs: 50 }));
  await done(createStore(member, { durable: true }));
  const locks = await done(createLocks(member, { voters: [member.address], leaseMs: 500 }));
  const first = await done(locks.acquire('x'));
  const next = locks.withLock('x', () => 'ran', { timeoutMs: 500 });
  setTimeout(() => first.release(), 450);
  expect(await done(next)).toBe('ran');
});

test('locks work beside many stores on a serial connection', async () => {
  const backend = world.backend.client(50);
  const connect: typeof backend.connect = async (options) => {
    const database = await backend.connect(options);
    const inOrder = oneAtATime();
    return { ...database, readLog: (name, after) => inOrder(() => database.readLog(name, after)) };
  };
  vi.spyOn(world.backend, 'client').mockReturnValueOnce({ ...backend, connect });
  const member = await done(world.start());
  // Reading them takes longer than a session, and than the timeout of one call.
  for (let store = 0; store < 60; store++) await done(createStore(member, { name: `s${store}`, durable: true }));
  const locks = await done(createLocks(member, { sessionTtlMs: 3000 }));
  const names = ['x', 'y', 'z'];
  expect(await done(Promise.all(names.map((name) => locks.withLock(name, () => name))))).toEqual(names);
  expect(world.errors).toEqual([]);
});

describe('after a blocked event loop', () => {
  /** Moves the clock, and runs no timer. */
  function block(ms: number): void {
    const now = performance.now.bind(performance);
    vi.spyOn(performance, 'now').mockImplementation(() => now() + ms);
  }

  test('throwIfAborted() throws for a lock that has expired', async () => {
    const { locks } = await withLocks(true);
    const { signal } = await done(locks[0].acquire('x'));
    signal.throwIfAborted();
    block(3000);
    expect(() => signal.throwIfAborted()).toThrow('lock x was lost');
    expect(signal.aborted).toBe(true);
  });

  test('withLock writes nothing once its lock has expired', async () => {
    const { locks, stores } = await withLocks(true);
    const edit = locks[0].withLock('x', (_token, signal) => {
      block(3000);
      signal.throwIfAborted();
      return stores[0].set('stale', 1);
    });
    await expect(done(edit)).rejects.toMatchObject({ code: 'ERR_LOCK_LOST' });
    expect(stores[0].keys()).toEqual([]);
  });

  test('throwIfAborted() throws for a job that lost its lock', async () => {
    const { locks } = await withLocks(true);
    const started = new Promise<AbortSignal>((resolve) =>
      once(locks[0], 'job', '* * * * * *', ({ signal }) => {
        resolve(signal);
        return pause(100);
      }),
    );
    const signal = await done(started);
    signal.throwIfAborted();
    block(3000);
    expect(() => signal.throwIfAborted()).toThrow('was lost');
  });

  test('throwIfAborted() throws for a lease that has expired', async () => {
    const { leader } = await withElection(true);
    const { signal } = leader.lease as Lease;
    const lost = vi.fn();
    leader.on('lost', lost);
    signal.throwIfAborted();
    block(500);
    expect(() => signal.throwIfAborted()).toThrow('the leadership is over');
    await pass(100);
    expect(lost).toHaveBeenCalledOnce();
  });
});
