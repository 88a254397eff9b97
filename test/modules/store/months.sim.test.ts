/** Sessions for 90 days, with daily deploys and a weekly crash. Times and limits are scaled down together. */
import { expect, vi } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import { type LogPosition, type Logs, logsOf } from '../../../src/modules/backend-logs.js';
import { createStore } from '../../../src/modules/store/store.js';
import { Random } from '../../../src/protocol/random.js';
import { createTestCluster } from '../../../src/testing/index.js';
import { seeded } from '../../support/sim/seeded.js';

const DAY_MS = 12_000;
const TTL_MS = 3000;
const CELLS_MAX = 32;
const TIMES = { tombstoneMs: DAY_MS, clockDriftMaxMs: 500, syncIntervalMs: 2000 };

async function wait<T>(promise: Promise<T>): Promise<T> {
  let isSettled = false;
  void Promise.allSettled([promise]).then(() => (isSettled = true));
  while (!isSettled) await vi.advanceTimersByTimeAsync(50);
  return promise;
}

async function logBytes(member: Cluster, after?: LogPosition): Promise<number> {
  const { items, hasMore } = await (logsOf(member) as Logs).readLog('default', after);
  return items.reduce((sum, { bytes }) => sum + bytes.length, hasMore ? await logBytes(member, items.at(-1)) : 0);
}

async function live(seed: number, durable: boolean): Promise<void> {
  const random = new Random(seed);
  const cluster = await createTestCluster(2, { logger: { debug() {}, info() {}, warn() {}, error() {} } });
  const open = async (member: Cluster) => {
    const options = { ...TIMES, durable, limits: { cellsMax: CELLS_MAX }, random: () => random.unit() };
    const store = await wait(createStore(member, options));
    await wait(store.whenReady());
    return { member, store };
  };
  try {
    let older = await open(cluster.members[0] as Cluster);
    let newer = await open(cluster.members[1] as Cluster);
    await wait(older.store.map('settings').set('theme', 'dark'));
    const sessions = new Map<string, { endMs: number; value: string | undefined }>();
    const logSizes: number[] = [];
    for (let day = 0; day < 90; day++) {
      for (let n = 0; n < 40; n++) {
        const { store } = random.below(2) === 0 ? older : newer;
        const [key, endMs, logsOut] = [`session/${day}/${n}`, Date.now() + TTL_MS, random.below(10) === 0];
        const value = key.padEnd(1000);
        const writes = [store.set(key, value, { ttlMs: TTL_MS }), logsOut && store.delete(key)];
        expect(store.stats().cells).toBeLessThanOrEqual(CELLS_MAX);
        sessions.set(key, { endMs, value: logsOut ? undefined : value });
        await Promise.all([...writes, vi.advanceTimersByTimeAsync(DAY_MS / 40)]);
        if (n % 5 > 0) continue;
        for (const [one, session] of sessions) {
          if (session.endMs <= Date.now()) sessions.delete(one);
          else expect([older.store.get(one), newer.store.get(one)], one).toEqual([session.value, session.value]);
        }
        // The daily compaction drifts, so one sample a day would miss the peak for weeks.
        if (durable) logSizes[day] = Math.max(logSizes[day] ?? 0, await wait(logBytes(newer.member)));
      }
      for (const { store } of [older, newer]) {
        expect(store.map('settings').get('theme')).toBe('dark');
        // The backend's log loads whole, so a durable replica may exceed the limit until a new entry needs room.
        if (!durable) expect(store.stats().cells).toBeLessThanOrEqual(CELLS_MAX);
      }
      for (const crashes of [day % 7 === 6, false]) {
        await wait(crashes ? cluster.crash(older.member) : older.member.leave());
        [older, newer] = [newer, await open(await wait(cluster.add()))];
      }
    }
    if (durable) expect(Math.max(...logSizes.slice(60))).toBeLessThan(1.3 * Math.max(...logSizes.slice(0, 30)));
  } finally {
    await wait(cluster.close());
  }
}

for (const durable of [false, true]) {
  seeded()(`90 days of sessions need no operator (durable: ${durable})`, 1, async (seed) => {
    vi.useFakeTimers();
    await live(seed, durable).finally(() => vi.useRealTimers());
  });
}
