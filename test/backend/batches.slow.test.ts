/** Calls that wait together share their reads and writes of the lock record, and jobs stay spread over the replicas. */
import { expect, test, vi } from 'vitest';
import { createLocks, LOCK_LIMITS, type Locks } from '../../src/modules/lock/index.js';
import { type Records, recordsOf } from '../../src/modules/lock/record.js';
import { Share } from '../../src/modules/schedule/capacity.js';
import { once } from '../../src/modules/schedule/index.js';
import { pass, withBackend } from './world.js';

const world = withBackend();
const START_MS = Date.UTC(2030, 0, 1);
const DUE_MS = START_MS + 25_000;
const range = (length: number) => Array.from({ length }, (_, n) => n);

/** Starts a replica for each latency. `work` counts their calls, also the writes that conflict. */
async function replicas(latenciesMs: number[]) {
  vi.setSystemTime(START_MS);
  const work = { reads: 0, writes: 0, bytes: 0 };
  const all: Locks[] = [];
  for (const latencyMs of latenciesMs) {
    const cluster = await world.start({ latencyMs });
    const records = recordsOf(cluster) as Records;
    const [read, write] = [records.read.bind(records), records.write.bind(records)];
    records.read = (...args) => {
      work.reads++;
      return read(...args);
    };
    records.write = (name, expected, value) => {
      work.writes++;
      work.bytes += value.length;
      return write(name, expected, value);
    };
    all.push(await createLocks(cluster, { random: seeded(all.length) }));
  }
  const during = async (ms: number) => {
    Object.assign(work, { reads: 0, writes: 0, bytes: 0 });
    await pass(ms);
    return { ...work };
  };
  await pass(20_000);
  return { all, during };
}

/** Makes the delays after conflicts repeat. */
function seeded(seed: number): () => number {
  let state = seed / 7;
  return () => (state = (state + 0.618) % 1);
}

/** Runs one firing of `count` jobs on each replica. */
async function fire(count: number, latenciesMs: number[], retry = false) {
  const { all, during } = await replicas(latenciesMs);
  const runs: { job: number; by: Locks; delayMs: number }[] = [];
  for (const by of all)
    for (const job of range(count))
      once(by, `${job}`, '25 0 0 * * *', () => runs.push({ job, by, delayMs: Date.now() - DUE_MS }), { retry });
  const atStart = await during(DUE_MS - 1 - Date.now());
  const work = await during(9000);
  expect(runs.map(({ job }) => job).sort((a, b) => a - b)).toEqual(range(count));
  const most = Math.max(...all.map((locks) => runs.filter(({ by }) => by === locks).length));
  return { atStart, work, most, delayMs: Math.max(...runs.map(({ delayMs }) => delayMs)) };
}

test.each([
  [100, 10],
  [LOCK_LIMITS.claimsPerSessionMax, LOCK_LIMITS.nameLengthMax],
])('%i locks with names of %i characters share writes', async (count, length) => {
  const { all, during } = await replicas([1, 1]);
  const take = (locks: Locks) => Promise.all(range(count).map((n) => locks.acquire(`${n}`.padEnd(length, '語'))));
  const held = take(all[0] as Locks);
  expect((await during(100)).writes).toBeLessThanOrEqual(2);
  const next = take(all[1] as Locks);
  expect((await during(100)).writes).toBeLessThanOrEqual(2);
  for (const lock of await held) void lock.release();
  expect((await during(100)).writes).toBeLessThanOrEqual(2);
  expect((await next).filter(({ signal }) => !signal.aborted)).toHaveLength(count);
});

test('a large turn without a response takes effect once', async () => {
  const [locks] = (await replicas([1])).all as [Locks];
  await Promise.all([locks.acquire('first'), pass(100)]);
  const taking = Promise.all(range(500).map((n) => locks.acquire(`${n}`)));
  // The first lock has a turn of its own.
  world.backend.traps.written.push(
    () => {},
    (link) => Object.assign(link, { isDead: true }),
  );
  await pass(9000);
  const tokens = (await taking).map(({ token }) => token);
  expect([world.backend.traps.written, tokens]).toEqual([[], range(500).map((n) => (tokens[0] as number) + n)]);
});

test('1,000 jobs on three replicas write under 15 MB', async () => {
  const { atStart, work, most } = await fire(1000, [1, 1, 1]);
  expect(atStart.reads).toBeLessThan(50);
  expect(work.writes).toBeLessThan(60);
  expect(work.bytes).toBeLessThan(15e6);
  expect(most).toBeLessThanOrEqual(600);
});

test.each([
  ['equally near', [1, 1, 1], false],
  ['at different distances', [1, 3, 20], false],
  ['at different distances, with retry', [1, 3, 20], true],
  ['160 ms a call away', [80, 80, 80], false],
])('no replica runs most jobs: %s', async (_, latenciesMs, retry) => {
  expect((await fire(100, latenciesMs, retry)).most).toBeLessThanOrEqual(60);
});

test.each([
  [48, 50],
  [300, 300],
])('servers without the schedules delay %i jobs under %i ms', async (count, delayMsMax) => {
  for (const _ of range(5)) await world.start();
  const { work, delayMs } = await fire(count, [1]);
  expect(work.writes).toBeLessThan(20);
  expect(delayMs).toBeLessThan(delayMsMax);
});

/** One replica with 100 jobs beside a worker, just before they are due. */
async function besideWorker() {
  await world.start();
  const [locks] = (await replicas([1])).all as [Locks];
  const runs: number[] = [];
  const jobs = range(100).map((job) => once(locks, `${job}`, '25 0 0 * * *', () => runs.push(job)));
  await pass(DUE_MS - 1 - Date.now());
  return { locks, runs, jobs };
}

test.each([false, true])('a short leave claims the rest at once, closed: %s', async (isClosed) => {
  const { locks, runs, jobs } = await besideWorker();
  await pass(5);
  if (isClosed) for (const job of jobs) void job.close();
  await Promise.all([locks.cluster.leave({ timeoutMs: 200 }), pass(9000)]);
  expect(runs).toHaveLength(100);
});

test('a short leave before the timers fire claims all jobs', async () => {
  const { locks, runs } = await besideWorker();
  vi.setSystemTime(DUE_MS + 1);
  await Promise.all([locks.cluster.leave({ timeoutMs: 200 }), pass(9000)]);
  expect(runs).toHaveLength(100);
});

test('a replica that leaves in good time keeps to its share', async () => {
  const { all } = await replicas([1, 20]);
  const runs: Locks[] = [];
  for (const by of all) for (const job of range(200)) once(by, `${job}`, '25 0 0 * * *', () => runs.push(by));
  await pass(DUE_MS + 4 - Date.now());
  await Promise.all([all[0]?.cluster.leave(), pass(9000)]);
  expect(runs).toHaveLength(200);
  expect(runs.filter((by) => by === all[0]).length).toBeLessThanOrEqual(100);
});

test('a share of failed claims does not block the rest', async () => {
  const share = new Share(2, (await createLocks(await world.start())).clock);
  const claim = vi.fn(() => Promise.reject(new Error('no response')));
  for (const _ of range(100)) share.add();
  for (const _ of range(100)) share.claim(claim).catch(() => {});
  await pass(200);
  expect(claim).toHaveBeenCalledTimes(50);
  await pass(100);
  expect(claim).toHaveBeenCalledTimes(100);
});

test('the next replica catches up what a pause has left', async () => {
  await world.start();
  const [locks] = (await replicas([1])).all as [Locks];
  // A schedule that has never fired is not caught up.
  const secondMs = DUE_MS + 60_000;
  const runs: number[] = [];
  const schedule = (on: Locks) => {
    for (const job of range(100)) once(on, `${job}`, '25 * * * * *', ({ at }) => +at === secondMs && runs.push(job));
  };
  schedule(locks);
  await pass(secondMs + 100 - Date.now());
  await Promise.all([locks.close(), pass(5000)]);
  expect(runs).toHaveLength(50);
  schedule(await createLocks(await world.start({ latencyMs: 1 })));
  await pass(40_000);
  expect(runs.sort((a, b) => a - b)).toEqual(range(100));
});
