/** Members of two versions contend for many locks and jobs at once. */
import { type ExpectStatic, vi } from 'vitest';
import type { Lock, Locks } from '../../../src/modules/lock/index.js';
import type { Version } from './versions.js';

export interface Contender {
  readonly version: Version;
  readonly locks: Locks;
}

const SOON = { timeout: 30_000 };
const namesOf = (length: number) => Array.from({ length }, (_, n) => `${n}`.padEnd(60, 'x'));

/** Each takes all locks in one batch, and releases them. No lock may have two holders, and its tokens must rise. */
export async function contendForLocks(expect: ExpectStatic, all: Contender[], count: number): Promise<void> {
  const latest = new Map<string, Lock>();
  const released = new Set<Lock>();
  const faults: string[] = [];
  const hold = async (locks: Locks, name: string) => {
    const lock = await locks.acquire(name);
    const before = latest.get(name);
    const isOver = !before || released.has(before) || before.signal.aborted;
    if (!isOver || lock.token <= (before?.token ?? 0)) faults.push(name);
    latest.set(name, lock);
    // A call to the table, in which another member could be granted the lock.
    await lock.extend();
    released.add(lock);
    await lock.release();
  };
  await Promise.all(all.flatMap(({ locks }) => namesOf(count).map((name) => hold(locks, name))));
  expect([faults, released.size]).toEqual([[], count * all.length]);
}

/** All have the same jobs, until each job has run twice. No firing may run twice. */
export async function contendForJobs(expect: ExpectStatic, all: Contender[], count: number): Promise<void> {
  const runs = new Map(namesOf(count).map((name) => [name, [] as number[]]));
  const schedules = all.flatMap(({ version, locks }) =>
    [...runs].map(([name, times]) =>
      version['./schedule'].once(locks, name, '* * * * * *', ({ at }) => times.push(+at)),
    ),
  );
  await vi.waitUntil(() => [...runs.values()].every(({ length }) => length >= 2), SOON);
  await Promise.all(schedules.map((schedule) => schedule.close()));
  expect([...runs].filter(([, times]) => new Set(times).size < times.length)).toEqual([]);
}
