/** Locks on real clusters in virtual time: what an application sees, with voters, other members and leaves. */
import { getEventListeners } from 'node:events';
import { describe, expect, test, vi } from 'vitest';
import { createGateway, type Gateway } from '../../../src/gateway/gateway.js';
import type { Clock, Cluster } from '../../../src/index.js';
import { createLocks, type Lock, type Locks } from '../../../src/modules/lock/index.js';
import type { QuorumStorage } from '../../../src/modules/quorum/index.js';
import { once, type ScheduledRun } from '../../../src/modules/schedule/index.js';
import { Random } from '../../../src/protocol/random.js';
import { Harness } from '../../support/cluster-harness.js';
import { TRUSTING } from '../../support/trusting.js';
import { LEASE_MS, stage, TTL_MS, VOTERS, watch } from './members.js';

describe('normal operation', () => {
  test('grants in request order with increasing tokens', async () => {
    const { harness, locks } = await stage(4);
    const [ada, ben, cyd, dan] = locks as [Locks, Locks, Locks, Locks];
    const first = await harness.within(dan.acquire('a'), 5000);
    const order: string[] = [];
    const waiting: Promise<Lock>[] = [];
    for (const [name, one] of Object.entries({ cyd, ada, ben })) {
      const lock = one.acquire('a');
      void lock.then(() => order.push(name));
      waiting.push(lock);
      await harness.clock.advance(200);
    }
    expect(order).toEqual([]);
    let last = first;
    for (const [at, lock] of waiting.entries()) {
      await harness.within(last.release(), 1000);
      const next = await harness.within(lock, 1000);
      expect(order.length).toBe(at + 1);
      expect(next.token).toBeGreaterThan(last.token);
      last = next;
    }
    expect(order).toEqual(['cyd', 'ada', 'ben']);
    await harness.within(last.release(), 1000);
    expect(await harness.within(dan.tryAcquire('a'), 1000)).toMatchObject({ name: 'a' });
  });

  test('tryAcquire returns immediately, and different locks are independent', async () => {
    const { harness, clusters, locks, on } = await stage();
    const [ada, ben] = locks as [Locks, Locks];
    const lock = await harness.within(ada.acquire('a'), 5000);
    expect(await harness.within(ben.tryAcquire('a'), 1000)).toBeUndefined();
    expect(await harness.within(ben.tryAcquire('b'), 1000)).toMatchObject({ name: 'b' });
    const others: Locks[] = [];
    for (const cluster of clusters) others.push(await on(cluster, { name: 'others' }));
    expect(await harness.within((others[1] as Locks).tryAcquire('a', { timeoutMs: 5000 }), 6000)).toBeDefined();
    expect(lock.remainingMs).toBeGreaterThan(0);
  });

  test('voters named by id also notify waiters', async () => {
    const { harness, clusters, on } = await stage(4);
    const voters = clusters.slice(0, 3).map(({ id }) => id);
    const locks: Locks[] = [];
    for (const cluster of clusters) locks.push(await on(cluster, { name: 'by id', voters }));
    const [ada, , , dan] = locks as [Locks, Locks, Locks, Locks];
    const lock = await harness.within(ada.acquire('a'), 5000);
    const next = watch(dan.acquire('a'));
    await harness.clock.advance(200);
    await harness.within(lock.release(), 200);
    await harness.until(() => next.done, 200);
  });

  test('withLock always releases, and passes token and signals', async () => {
    const { harness, locks } = await stage();
    const [ada] = locks as [Locks];
    const within = <T>(promise: Promise<T>) => harness.within(promise, 5000);
    expect(await within(ada.withLock('a', (token) => token > 0))).toBe(true);
    await expect(within(ada.withLock('a', () => Promise.reject(new Error('mine'))))).rejects.toThrow('mine');
    const caller = new AbortController();
    const stopped = ada.withLock(
      'a',
      async (_token, signal) => {
        caller.abort('enough');
        await new Promise((_, reject) => {
          if (signal.aborted) reject(signal.reason);
          else signal.addEventListener('abort', () => reject(signal.reason));
        });
      },
      { signal: caller.signal },
    );
    await expect(within(stopped)).rejects.toBe('enough');
    expect(await within(ada.tryAcquire('a'))).toBeDefined();
  });

  test('the signal of withLock does not fire after success, and does after a failure', async () => {
    const { harness, locks } = await stage();
    const [ada] = locks as [Locks];
    const caller = new AbortController();
    const signals: AbortSignal[] = [];
    const work = async (_token: number, signal: AbortSignal) => {
      signals.push(signal);
      if (signals.length > 1) throw new Error('mine');
    };
    const options = { signal: caller.signal };
    await harness.within(ada.withLock('a', work, options), 5000);
    await expect(harness.within(ada.withLock('a', work, options), 5000)).rejects.toThrow('mine');
    // Work that continues with the result must not be cancelled.
    caller.abort();
    expect(signals.map(({ aborted }) => aborted)).toEqual([false, true]);
    expect(getEventListeners(caller.signal, 'abort')).toEqual([]);
  });

  test('renews a held lock automatically', async () => {
    const { harness, locks } = await stage(4);
    const dan = locks[3] as Locks;
    const lock = await harness.within(dan.acquire('a'), 5000);
    for (let i = 0; i < 20; i++) {
      await harness.clock.advance(TTL_MS / 2);
      expect(lock.remainingMs).toBeGreaterThan(TTL_MS / 4);
    }
    expect(lock.signal.aborted).toBe(false);
    expect(await harness.within(lock.extend(), 1000)).toBeGreaterThan(TTL_MS * 0.7);
    await harness.within(lock.release(), 1000);
    expect(lock.remainingMs).toBe(0);
    await expect(lock.extend()).rejects.toMatchObject({ code: 'ERR_LOCK_LOST' });
    // A member without locks sends nothing.
    const { locksWaiting, sessions } = (locks[0] as Locks).stats();
    expect([locksWaiting, sessions]).toEqual([0, 1]);
    // Measured by the leader's clock.
    expect(locks.map((one) => one.stats().sessionsWatched).sort()).toEqual([0, 0, 0, 1]);
    await harness.clock.advance(2 * TTL_MS);
    expect((locks[0] as Locks).stats().sessions).toBe(0);
  });

  test('skips waiters that timed out or aborted', async () => {
    const { harness, locks } = await stage();
    const [ada, ben, cyd] = locks as [Locks, Locks, Locks];
    const lock = await harness.within(ada.acquire('a'), 5000);
    const stop = new AbortController();
    const aborted = watch(ben.acquire('a', { signal: stop.signal }));
    const late = watch(ben.acquire('a', { timeoutMs: 1000 }));
    await harness.clock.advance(100);
    const patient = watch(cyd.acquire('a'));
    await harness.clock.advance(100);
    stop.abort();
    await harness.clock.advance(1000);
    expect(aborted.error).toMatchObject({ code: 'ERR_ABORTED' });
    expect(late.error).toMatchObject({ code: 'ERR_TIMEOUT' });
    await harness.within(lock.release(), 1000);
    await harness.until(() => patient.done, 1000);
    expect(patient.value?.token).toBeGreaterThan(lock.token);
    await expect(ben.acquire('a', { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  });

  test('rejects invalid arguments with a specific error', async () => {
    const { harness, clusters, locks } = await stage();
    const [ada] = locks as [Locks];
    await expect(ada.acquire('')).rejects.toMatchObject({ code: 'ERR_OPTION' });
    await expect(ada.acquire('x'.repeat(101))).rejects.toMatchObject({ code: 'ERR_OPTION' });
    // Some voters would read it as another name.
    await expect(ada.acquire('\ud83d')).rejects.toMatchObject({ code: 'ERR_OPTION' });
    await expect(ada.acquire('a', { timeoutMs: 0 })).rejects.toMatchObject({ code: 'ERR_OPTION' });
    for (const wrong of [{ sessionTtlMs: 10 }, { ttlMs: 1000 }]) {
      const options = { voters: VOTERS, ...wrong };
      await expect(createLocks(clusters[0] as Cluster, options)).rejects.toMatchObject({ code: 'ERR_OPTION' });
    }
    await harness.within(ada.close(), 2000);
    await expect(ada.acquire('a')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  });
});

describe('when something fails', () => {
  test('a dead holder’s lock passes on within the TTL', async () => {
    const { harness, clusters, locks } = await stage(5);
    const [, ben, , dan, eve] = locks as [Locks, Locks, Locks, Locks, Locks];
    const lock = await harness.within(dan.acquire('a'), 5000);
    const waitingToo = watch(eve.acquire('a'));
    await harness.clock.advance(300);
    const next = watch(ben.acquire('a'));
    // A waiter that dies with the holder is not given it first.
    await (clusters[3] as Cluster).close();
    await (clusters[4] as Cluster).close();
    await harness.until(() => next.done, TTL_MS + 1500);
    expect(next.value?.token).toBeGreaterThan(lock.token);
    expect(lock.remainingMs).toBe(0);
    expect(waitingToo.value).toBeUndefined();
  });

  test('a leader change does not affect holders', async () => {
    const { harness, clusters, locks } = await stage(4);
    const dan = locks[3] as Locks;
    const lock = await harness.within(dan.acquire('a'), 5000);
    const waiting = watch(dan.acquire('a'));
    await harness.clock.advance(300);
    const leader = locks.findIndex((one) => one.stats().locksHeld === 1);
    await (clusters[leader] as Cluster).close();
    await harness.clock.advance(4 * TTL_MS);
    expect(lock.signal.aborted).toBe(false);
    expect(lock.remainingMs).toBeGreaterThan(0);
    await harness.within(lock.release(), 1000);
    await harness.until(() => waiting.done, 1000);
    expect(waiting.value?.token).toBeGreaterThan(lock.token);
  });

  test('without a majority, acquiring fails and locks are lost', async () => {
    const { harness, clusters, locks } = await stage(4);
    const dan = locks[3] as Locks;
    const lock = await harness.within(dan.acquire('a'), 5000);
    await (clusters[0] as Cluster).close();
    await (clusters[1] as Cluster).close();
    const quick = watch(dan.acquire('b', { timeoutMs: 500 }));
    const patient = watch(dan.acquire('c'));
    const tried = watch(dan.tryAcquire('d'));
    await harness.clock.advance(600);
    expect(quick.error).toMatchObject({ code: 'ERR_NO_QUORUM' });
    await harness.clock.advance(TTL_MS);
    expect(lock.remainingMs).toBe(0);
    expect(lock.signal.aborted && lock.signal.reason).toMatchObject({ code: 'ERR_LOCK_LOST' });
    expect(lock.signal.reason.message).toContain('not renewed by a majority');
    await harness.clock.advance(TTL_MS);
    expect([patient.error, tried.error]).toMatchObject([{ code: 'ERR_NO_QUORUM' }, { code: 'ERR_NO_QUORUM' }]);
  });

  test('successful work fails if its lock was lost', async () => {
    const { harness, clusters, locks } = await stage(4);
    const dan = locks[3] as Locks;
    let lost = false;
    const work = watch(
      dan.withLock('a', async (_token, signal) => {
        await new Promise((resolve) => signal.addEventListener('abort', resolve));
        lost = true;
      }),
    );
    await harness.clock.advance(4000);
    await (clusters[0] as Cluster).close();
    await (clusters[1] as Cluster).close();
    await harness.until(() => work.done, 2 * TTL_MS);
    expect(lost).toBe(true);
    expect(work.error).toMatchObject({ code: 'ERR_LOCK_LOST' });
  });

  test('closing or leaving releases all locks immediately', async () => {
    const { harness, clusters, locks } = await stage(4);
    const [ada, , , dan] = locks as [Locks, Locks, Locks, Locks];
    const lock = await harness.within(dan.acquire('a'), 5000);
    const waiting = watch(dan.acquire('a'));
    await harness.clock.advance(100);
    const next = watch(ada.acquire('a'));
    await harness.within(dan.close(), 1000);
    await (clusters[3] as Cluster).leave();
    await harness.until(() => next.done, 500);
    expect(next.value?.token).toBeGreaterThan(lock.token);
    expect(lock.signal.reason).toMatchObject({ code: 'ERR_LOCK_LOST', message: expect.stringContaining('close()') });
    await expect(lock.extend()).rejects.toThrow('close()');
    expect(waiting.error).toMatchObject({ code: 'ERR_CLOSED' });
  });

  test.each(['its locks are', 'its cluster is'] as const)('a pending release settles when %s closed', async (what) => {
    const { harness, clusters, locks } = await stage(4);
    const dan = locks[3] as Locks;
    const lock = await harness.within(dan.acquire('a'), 5000);
    const end = new AbortController();
    const ended = new Promise((resolve) => end.signal.addEventListener('abort', resolve));
    const work = watch(dan.withLock('b', () => ended));
    await harness.clock.advance(200);
    for (const voter of clusters.slice(0, 2)) await voter.close();
    const released = watch(lock.release());
    end.abort();
    await harness.clock.advance(100);
    expect([released.done, work.done]).toEqual([false, false]);
    if (what === 'its locks are') await harness.within(dan.close(), 1100);
    else await (clusters[3] as Cluster).close();
    await harness.until(() => released.done && work.done, 1100);
    expect([released.error, work.error]).toEqual([undefined, undefined]);
  });

  test('closing the cluster ends its locks and background work', async () => {
    const harness = new Harness();
    const [voter, cluster] = await harness.pair();
    const { clock } = harness;
    const options = { voters: ['m0'], clock, random: () => 0.5, leaseMs: 500 };
    const keeper = await createLocks(voter, options);
    const locks = await createLocks(cluster, options);
    const lock = await harness.within(locks.acquire('a'), 5000);
    await cluster.close();
    await harness.clock.advance(100);
    expect([lock.signal.aborted, lock.remainingMs]).toEqual([true, 0]);
    await expect(locks.acquire('a')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
    await harness.within(keeper.close(), 2000);
    await voter.close();
    await clock.advance(100);
    expect(clock.pending).toBe(0);
  });

  test('closes when its signal aborts', async () => {
    const harness = new Harness();
    const [cluster] = (await harness.members(1)) as [Cluster];
    const stop = new AbortController();
    const { clock } = harness;
    const locks = await createLocks(cluster, {
      voters: ['m0'],
      clock,
      random: () => 0.5,
      leaseMs: 500,
      signal: stop.signal,
    });
    const lock = await harness.within(locks.acquire('a'), 5000);
    stop.abort();
    await harness.clock.advance(1100);
    expect(lock.remainingMs).toBe(0);
    await expect(locks.acquire('a')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  });

  test('removes its abort listener on close', async () => {
    const { harness, clusters, on } = await stage();
    const { signal } = new AbortController();
    const locks = await on(clusters[0] as Cluster, { name: 'others', signal });
    expect(getEventListeners(signal, 'abort')).toHaveLength(1);
    await harness.within(locks.close(), 2000);
    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });
});

test.each(['closed', 'killed'] as const)(
  'a holder survives rapid replacement of %s voters without storage',
  async (how) => {
    const { harness, clusters, locks, on } = await stage(4);
    await harness.within((locks[3] as Locks).close(), 2000);
    const dan = await on(clusters[3] as Cluster, { sessionTtlMs: 2 * TTL_MS });
    const lock = await harness.within(dan.acquire('a'), 5000);
    for (const i of [0, 1, 2]) {
      const cluster = clusters[i] as Cluster;
      if (how === 'closed') {
        await harness.within((locks[i] as Locks).close(), 5000);
        await harness.within(cluster.leave(), 1000);
      } else await cluster.close();
      const next = await harness.member({ transport: harness.network.transport({ address: `m${i}` }) });
      await harness.within(next.join('m3'), 3000);
      locks[i] = await on(next);
      expect(lock.signal.aborted).toBe(false);
    }
    expect(await harness.within((locks[0] as Locks).tryAcquire('a'), 3000)).toBeUndefined();
    expect(lock.remainingMs).toBeGreaterThan(0);
  },
);

describe('when all voters start again', () => {
  /** A disk. */
  const disk = () => {
    let saved: unknown;
    const storage: QuorumStorage = {
      load: () => structuredClone(saved),
      save: (state) => {
        saved = structuredClone(state);
      },
    };
    return storage;
  };

  /** Starts three voters and a holder, then kills the voters and starts new ones at their addresses. */
  async function restarted(disks: readonly (QuorumStorage | undefined)[]) {
    const harness = new Harness();
    const clusters = await harness.members(4);
    const random = new Random(1);
    const start = async (cluster: Cluster, storage?: QuorumStorage) => {
      const { clock } = harness;
      const options = { voters: VOTERS, sessionTtlMs: 8000, leaseMs: 300, clock, random: () => random.unit() };
      return harness.within(createLocks(cluster, { ...options, ...(storage && { storage }) }), 1000);
    };
    for (const [at, storage] of disks.entries()) await start(clusters[at] as Cluster, storage);
    const dan = await start(clusters[3] as Cluster);
    const lock = await harness.within(dan.acquire('a'), 5000);
    for (const cluster of clusters.slice(0, 3)) await cluster.close();
    await harness.clock.advance(100);
    const again: Locks[] = [];
    for (const [at, storage] of disks.entries()) {
      const cluster = await harness.member({ transport: harness.network.transport({ address: `m${at}` }) });
      await harness.within(cluster.join('m3'), 3000);
      again.push(await start(cluster, storage));
    }
    return { harness, lock, again };
  }

  test('with storage they remember the holders', async () => {
    const { harness, lock, again } = await restarted([disk(), disk(), disk()]);
    const ada = again[0] as Locks;
    expect(await harness.within(ada.tryAcquire('a'), 6000)).toBeUndefined();
    await harness.clock.advance(9000);
    expect(lock.signal.aborted).toBe(false);
    await harness.within(lock.release(), 1000);
    expect((await harness.within(ada.acquire('a'), 1000)).token).toBeGreaterThan(lock.token);
  });

  test('without storage, higher tokens fence out the old holder', async () => {
    const { harness, lock, again } = await restarted([undefined, undefined, undefined]);
    const next = await harness.within((again[0] as Locks).acquire('a'), 10_000);
    expect(next.token).toBeGreaterThan(lock.token);
    await harness.clock.advance(8000);
    expect(lock.remainingMs).toBe(0);
  });
});

describe('when the clocks of a holder disagree', () => {
  /** Dan, a holder whose monotonic clock pauses during sleep and whose wall clock can be set. */
  async function disagreeing() {
    const { harness, clusters, locks, on } = await stage();
    const { clock } = harness;
    let sleptMs = 0;
    let aheadMs = 0;
    const now = () => clock.now() - sleptMs;
    const schedule = (delayMs: number, run: () => void) => {
      const dueMs = now() + delayMs;
      let cancel = clock.schedule(delayMs, function fire() {
        if (now() < dueMs) cancel = clock.schedule(dueMs - now(), fire);
        else run();
      });
      return () => cancel();
    };
    const dan = await harness.member();
    await harness.within(dan.join('m0'), 3000);
    const mine = await on(dan, { clock: { epochMs: clock.epochMs, now, schedule, aheadMs: () => aheadMs } as Clock });
    const lock = await harness.within(mine.acquire('a'), 5000);
    const set = (ms: number) => {
      aheadMs += ms;
    };
    /** Nothing of Dan happens meanwhile. */
    const sleep = async (ms: number) => {
      for (let passedMs = 0; passedMs < ms; passedMs += 50) {
        sleptMs += 50;
        await clock.advance(50);
      }
      aheadMs += ms;
    };
    return { harness, clusters, ben: locks[1] as Locks, mine, lock, set, sleep };
  }

  test('a wall clock change only requires the voters’ confirmation', async () => {
    const { harness, lock, set, ben } = await disagreeing();
    for (const setMs of [20_000, 86_400_000, TTL_MS]) {
      set(setMs);
      expect([lock.remainingMs, lock.signal.aborted]).toEqual([0, false]);
      await harness.clock.advance(50);
      expect(lock.remainingMs).toBeGreaterThan(TTL_MS / 2);
      // Whoever asks for it is answered when they have.
      set(setMs);
      expect(await harness.within(lock.extend(), 100)).toBeGreaterThan(TTL_MS / 2);
    }
    // It is set back: what has passed has passed.
    set(-20_000);
    expect(lock.remainingMs).toBeGreaterThan(TTL_MS / 2);
    await harness.clock.advance(3 * TTL_MS);
    expect(lock.signal.aborted).toBe(false);
    expect(await harness.within(ben.tryAcquire('a'), 1000)).toBeUndefined();
  });

  test('withLock waits for the voters when ownership is uncertain', async () => {
    const { harness, mine, set, sleep } = await disagreeing();
    const work = (happens: () => void | Promise<void>) => watch(mine.withLock('b', async () => happens()));
    const kept = work(() => set(20_000));
    await harness.until(() => kept.done, 200);
    expect(kept.error).toBeUndefined();
    const lost = work(() => sleep(2 * TTL_MS));
    await harness.until(() => lost.done, 3 * TTL_MS);
    expect(lost.error).toMatchObject({ code: 'ERR_LOCK_LOST' });
  });

  test('a holder learns of its loss after sleeping', async () => {
    const { harness, lock, sleep, ben } = await disagreeing();
    const next = watch(ben.acquire('a'));
    await sleep(2 * TTL_MS);
    expect(next.value?.remainingMs).toBeGreaterThan(0);
    expect(lock.remainingMs).toBe(0);
    await harness.clock.advance(50);
    expect(lock.signal.aborted).toBe(true);
    await expect(lock.extend()).rejects.toMatchObject({ code: 'ERR_LOCK_LOST' });
  });

  test('throwIfAborted() stops a holder that has just woken', async () => {
    const { harness, mine, lock, sleep } = await disagreeing();
    const write = vi.fn();
    const edit = watch(
      mine.withLock('b', async (_token, signal) => {
        await sleep(2 * TTL_MS);
        expect(() => lock.signal.throwIfAborted()).toThrow('lock a may have been lost');
        signal.throwIfAborted();
        write();
      }),
    );
    await harness.until(() => edit.done, 3 * TTL_MS);
    expect(edit.error).toMatchObject({ code: 'ERR_LOCK_LOST', message: expect.stringContaining('lock b may have') });
    expect(write).not.toHaveBeenCalled();
  });

  test('a job that throwIfAborted() stops is retried', async () => {
    const { harness, mine, set } = await disagreeing();
    const attempts: number[] = [];
    const job = ({ at, signal }: ScheduledRun) => {
      if (attempts.push(at.getTime()) === 1) set(TTL_MS);
      signal.throwIfAborted();
    };
    once(mine, 'report', '* * * * *', job, { retry: true });
    await harness.until(() => attempts.length === 2, 130_000);
    expect(attempts[1]).toBe(attempts[0]);
  });

  test('throwIfAborted() passes a confirmed or released lock', async () => {
    const { harness, lock, set } = await disagreeing();
    set(20_000);
    await harness.within(lock.extend(), 100);
    expect(() => lock.signal.throwIfAborted()).not.toThrow();
    await harness.within(lock.release(), 2000);
    expect(() => lock.signal.throwIfAborted()).not.toThrow();
  });

  test('an unconfirmed lock is lost after a quarter TTL', async () => {
    const { harness, clusters, lock, set } = await disagreeing();
    for (const voter of clusters.slice(0, 2)) await voter.close();
    set(20_000);
    expect(lock.remainingMs).toBe(0);
    const extended = watch(lock.extend());
    await harness.clock.advance(TTL_MS / 4 - 50);
    expect([lock.remainingMs, lock.signal.aborted, extended.done]).toEqual([0, false, false]);
    await harness.clock.advance(100);
    expect(lock.signal.aborted).toBe(true);
    expect(extended.error).toMatchObject({ code: 'ERR_LOCK_LOST' });
  });
});

test('locks are granted though each voter takes a quarter of a lease to save something', async () => {
  const { harness, clusters, on } = await stage();
  const save = () => new Promise<void>((resolve) => harness.clock.schedule(LEASE_MS / 4, resolve));
  const locks: Locks[] = [];
  const slow = { name: 'slow', sessionTtlMs: 4000, storage: { load: () => undefined, save } };
  for (const cluster of clusters) locks.push(await on(cluster, slow));
  await harness.clock.advance(3000);
  for (const one of locks) await harness.within(one.acquire(`${locks.indexOf(one)}`), 2500);
});

test('a member without claims sends nothing', async () => {
  const { harness, clusters, locks } = await stage(4);
  const dan = locks[3] as Locks;
  await harness.within(
    dan.withLock('a', () => {}),
    5000,
  );
  const asked = vi.spyOn(clusters[3] as Cluster, 'request');
  await harness.clock.advance(10 * TTL_MS);
  expect(asked).not.toHaveBeenCalled();
});

describe('leaves', () => {
  test('leaves hold and wait, and their locks expire', async () => {
    const { harness, clusters, locks, on } = await stage();
    const [ada] = locks as [Locks];
    const gateways = new Map<string, Gateway>();
    gateways.set('wss://a/', await createGateway(clusters[1] as Cluster, { ...TRUSTING, url: 'wss://a/' }));
    const leaf = await harness.leaf(gateways);
    await harness.within(leaf.join(), 5000);
    const page = await on(leaf);
    const first = await harness.within(page.acquire('a'), 5000);
    expect(await harness.within(ada.tryAcquire('a'), 1000)).toBeUndefined();
    const second = watch(ada.acquire('a'));
    await harness.clock.advance(100);
    const third = watch(page.acquire('a'));
    await harness.clock.advance(2 * TTL_MS);
    expect([second.done, third.done]).toEqual([false, false]);
    await harness.within(first.release(), 1000);
    await harness.until(() => second.done, 200);
    await harness.within(second.value?.release() as Promise<void>, 1000);
    // The grant is pushed, without polling.
    await harness.until(() => third.done, 200);
    expect(third.value?.token).toBeGreaterThan(second.value?.token as number);
    const next = watch(ada.acquire('a'));
    await harness.clock.advance(100);
    await leaf.close();
    await harness.until(() => next.done, TTL_MS + 1000);
    expect(next.value?.token).toBeGreaterThan(third.value?.token as number);
  });

  test('a new leader expires sessions that were already silent', async () => {
    const { harness, clusters, locks, on } = await stage();
    let isMute = false;
    const policy = { send: () => !isMute };
    const gateway = await createGateway(clusters[1] as Cluster, { ...TRUSTING, url: 'wss://a/', policy });
    const leaf = await harness.leaf(new Map([['wss://a/', gateway]]));
    await harness.within(leaf.join(), 5000);
    const lock = await harness.within((await on(leaf)).acquire('a'), 5000);
    const leads = locks.find((one) => one.stats().sessionsWatched) as Locks;
    const next = watch((locks.find((one) => one !== leads) as Locks).acquire('a'));
    await harness.clock.advance(200);
    isMute = true;
    // Its cluster lives on, so that nothing else wakes the others.
    await harness.within(leads.close(), 2000);
    await harness.until(() => next.done, 2 * TTL_MS);
    expect(next.value?.token).toBeGreaterThan(lock.token);
  });

  test('a gateway authorizes locks by the documented message types', async () => {
    const { harness, clusters, locks, on } = await stage();
    const [ada] = locks as [Locks];
    const gateway = await createGateway(clusters[1] as Cluster, {
      ...TRUSTING,
      url: 'wss://a/',
      policy: {
        send: (leaf, { type }) => type !== 96 && type !== 100 && (type !== 97 || leaf.tags.includes('clerk')),
      },
    });
    const leaf = async (tags: string[]) => {
      const made = await harness.leaf(new Map([['wss://a/', gateway]]), { tags });
      await harness.within(made.join(), 5000);
      return on(made);
    };
    const [clerk, guest] = [await leaf(['clerk']), await leaf([])];
    const refused = () => clusters[1]?.stats().leafNotAllowed ?? 0;
    const first = await harness.within(ada.acquire('a'), 5000);
    const second = watch(clerk.acquire('a'));
    await harness.clock.advance(200);
    await harness.within(first.release(), 1000);
    await harness.until(() => second.done, 200);
    await harness.clock.advance(2 * TTL_MS);
    expect(second.value?.remainingMs).toBeGreaterThan(0);
    await harness.within(clerk.close(), 2000);
    // Nothing else was needed.
    expect(refused()).toBe(0);
    await expect(harness.within(guest.acquire('a'), 2 * TTL_MS)).rejects.toMatchObject({ code: 'ERR_NO_QUORUM' });
    expect(refused()).toBeGreaterThan(0);
  });
});
