/** Firings of schedules, and reading who holds a lock. */
import { describe, expect, test } from 'vitest';
import type { Locks } from '../../../src/modules/lock/index.js';
import { LockTable } from '../../../src/modules/lock/table.js';
import { RECOVERY_SKEW_MS, termAt } from '../../../src/modules/quorum/clock.js';
import { stage } from './members.js';

const T = 1_800_000_000_000;
const fire = (table: LockTable, atMs: number, key = 'a', { schedule = 'job', term = termAt(T) } = {}) =>
  (table.apply({ type: 'fire', schedule, atMs, key }, term).response as { outcome: string }).outcome;

describe('the table', () => {
  test('gives a firing to one client, which may repeat it', () => {
    const table = new LockTable();
    fire(table, T + 1, 'b');
    expect([fire(table, T + 2), fire(table, T + 2), fire(table, T + 2, 'b')]).toEqual(['yours', 'yours', 'taken']);
    expect([fire(table, T + 1), fire(table, T + 3, 'b'), fire(table, T + 2)]).toEqual(['taken', 'yours', 'taken']);
  });

  test('skips firings from before a founding or recovery', () => {
    const table = new LockTable();
    expect(fire(table, T)).toBe('skipped');
    expect(fire(table, T + 1, 'a', { term: termAt(T) + 5 })).toBe('yours');
    expect(fire(table, T + 9000, 'a', { term: termAt(T + 9000) })).toBe('skipped');
  });

  test('skips firings from before the first recorded one', () => {
    const table = new LockTable();
    expect([fire(table, T + 2), fire(table, T + 1, 'b')]).toEqual(['yours', 'skipped']);
  });

  test('changes nothing that a released voter also keeps', () => {
    const [table, released] = [new LockTable(), new LockTable()];
    fire(table, T + 1);
    released.apply('unknown', termAt(T));
    expect({ ...table.snapshot(), firings: 0 }).toEqual({ ...released.snapshot(), firings: 0 });
  });

  test('keeps firings in snapshots, and distrusts those without', () => {
    const [table, copy, upgraded] = [new LockTable(), new LockTable(), new LockTable()];
    fire(table, T + 1);
    copy.restore(table.snapshot());
    expect(fire(copy, T + 1, 'b')).toBe('taken');
    upgraded.restore({ ...table.snapshot(), firings: undefined }, T);
    expect([fire(upgraded, T + 1, 'b'), fire(upgraded, T + RECOVERY_SKEW_MS + 1, 'b')]).toEqual(['skipped', 'yours']);
  });

  test.each([300, 10_000])('keeps the runs of %i schedules in a snapshot', (count) => {
    const [table, copy] = [new LockTable(), new LockTable()];
    for (let n = 0; n < count; n++) {
      for (const kind of ['', '-done', '-skipped']) fire(table, T + 1, 'a', { schedule: `once${kind}/${n}` });
      table.apply({ type: 'run', schedule: `once/${n}`, atMs: T + 2, token: 7 }, termAt(T));
    }
    const snapshot = JSON.parse(JSON.stringify(table.snapshot()));
    copy.restore(snapshot);
    expect(copy.firings.latest('once/0')).toMatchObject({ doneMs: T + 1, skippedMs: T + 1, runs: [[T + 2, 7, 1]] });
    expect(copy.firings.latest('once-done/0')).toEqual({ atMs: T + 1 });
  });

  test('never repeats a firing of a dropped schedule', () => {
    const table = new LockTable();
    for (let n = 1; n <= 12_001; n++) fire(table, T + n, 'a', { schedule: `job ${n}` });
    expect(table.snapshot().firings?.all?.rows).toHaveLength(12_000);
    expect(fire(table, T + 1, 'b', { schedule: 'job 1' })).toBe('skipped');
  });
});

describe('members', () => {
  test('are granted each firing once, also after its release', async () => {
    const { harness, locks } = await stage(4);
    const [ada] = locks as [Locks];
    const claim = (atMs: number) =>
      harness.within(Promise.all([...locks, ada].map((one) => one.claimFiring('job', atMs))), 10_000);
    const outcomes = async (atMs: number) => (await claim(atMs)).map(({ outcome }) => outcome).sort();
    const granted = (await claim(T)).filter((one) => one.outcome === 'granted');
    expect(granted).toHaveLength(1);
    expect(await outcomes(T + 1)).toEqual(['overlap', 'taken', 'taken', 'taken', 'taken']);
    await harness.within(Promise.all(granted.map(({ lock }) => lock.release())), 1000);
    expect(await outcomes(T)).toEqual(Array(5).fill('taken'));
    expect(await outcomes(T + 2)).toEqual(['granted', 'taken', 'taken', 'taken', 'taken']);
    expect(await harness.within(ada.lastFiring('job'), 1000)).toMatchObject({
      atMs: T + 2,
      firstMs: T,
      isPending: false,
    });
  });

  test('read holders, tokens and waiters from the voters', async () => {
    const { harness, clusters, locks } = await stage(4);
    const [ada, ben, , dan] = locks as [Locks, Locks, Locks, Locks];
    const b = await harness.within(ada.acquire('b'), 5000);
    const a = await harness.within(ben.acquire('a'), 5000);
    ben.acquire('b').catch(() => {});
    await harness.clock.advance(100);
    const heldB = { name: 'b', holder: clusters[0]?.id, token: b.token, waiting: 1 };
    expect(await harness.within(dan.list(), 1000)).toEqual([
      { name: 'a', holder: clusters[1]?.id, token: a.token, waiting: 0 },
      heldB,
    ]);
    expect(await harness.within(dan.holder('b'), 1000)).toEqual(heldB);
    expect(await harness.within(dan.holder('c'), 1000)).toBeUndefined();
    await expect(dan.holder(undefined as never)).rejects.toMatchObject({ code: 'ERR_OPTION' });
  });
});
