/** Jobs on a backend that is slow, away or back with an older state, and on replicas that restart. */
import { describe, expect, test, vi } from 'vitest';
import { ModuleHost } from '../../src/cluster/module-host.js';
import type { Cluster } from '../../src/index.js';
import { createLocks, type Locks } from '../../src/modules/lock/index.js';
import { type Records, recordsOf } from '../../src/modules/lock/record.js';
import { once, type ScheduleOptions } from '../../src/modules/schedule/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { Jobs } from '../../src/server/jobs.js';
import { Reloads } from '../../src/server/reloads.js';
import { pass, withBackend } from './world.js';

const world = withBackend();
const START_MS = Date.UTC(2030, 0, 1);
const RECORD = 'locks/locks';
const open = async (latencyMs = 1) => createLocks(await world.start({ latencyMs }));
const until = (second: number) => pass(START_MS + second * 1000 - Date.now());
const secondOf = (at: Date) => (+at - START_MS) / 1000;
const overdue = (cluster: Cluster) => cluster.health().reasons.filter((reason) => reason.includes('overdue'));
const jobsOf = (cluster: Cluster) => new Jobs(cluster, new Reloads(), { replicas: 1, autoRecover: false });

/** One job, with its times in seconds from the start. */
function job(expression: string, options: ScheduleOptions = {}, run?: (signal: AbortSignal) => unknown) {
  vi.setSystemTime(START_MS);
  const runs: number[] = [];
  const delaysMs: number[] = [];
  const reported = new Set<number>();
  const start = async (latencyMs = 1) => {
    const locks = await open(latencyMs);
    const record = ({ at, signal }: { at: Date; signal: AbortSignal }) => {
      runs.push(secondOf(at));
      delaysMs.push(Date.now() - +at);
      return run?.(signal);
    };
    const schedule = once(locks, 'job', expression, record, options);
    schedule.on('skipped', ({ at }) => reported.add(secondOf(at)));
    schedule.on('missed', ({ since, at }) => {
      for (let second = secondOf(since); second <= secondOf(at); second++) reported.add(second);
    });
    return locks;
  };
  return { runs, delaysMs, reported, start };
}

/** @returns a function that restores the present record. */
function backUp(): () => void {
  const { records } = world.backend;
  const saved = records.get(RECORD);
  return () => saved && records.set(RECORD, saved);
}

async function acquire(locks: Locks, withinMs = 100) {
  const lock = locks.acquire('lock', { timeoutMs: withinMs });
  await pass(withinMs);
  return lock;
}

describe('a record that returns to an older state', () => {
  test('a released lock is granted again, with a higher token', async () => {
    const locks = await open();
    const first = await acquire(locks, 17_000);
    const restore = backUp();
    void first.release();
    await pass(100);
    restore();
    expect((await acquire(locks, 18_000)).token).toBeGreaterThan(first.token);
    expect(locks.cluster.health().reasons).toEqual([expect.stringMatching(/has returned to an older state/)]);
  });

  test('a forgotten holder stops before the next one starts', async () => {
    const [a, b] = [await open(), await open()];
    await pass(17_000);
    const restore = backUp();
    const first = await acquire(a);
    await pass(1100);
    restore();
    const next = b.acquire('lock').then(({ token }) => [first.signal.aborted, token > first.token]);
    await pass(18_000);
    expect(await next).toEqual([true, true]);
    expect(first.signal.reason.message).toContain('not renewed by the backend');
  });

  test.each([
    ['a firing in the pause causes a warning', false, /skipped the firing of \S+00:00:30/],
    ['a replica that leaves names its unclaimed firing', true, /before it could claim the firing of \S+00:00:30/],
  ])('%s', async (_, leaves, warning) => {
    vi.setSystemTime(START_MS);
    const warn = vi.fn();
    const cluster = await world.start({ logger: { debug() {}, info() {}, warn, error: warn } });
    once(await createLocks(cluster), 'job', '5,25,30 0 0 * * *', () => {}, { retry: leaves });
    await until(22);
    const restore = backUp();
    await until(29);
    restore();
    await until(31);
    if (leaves) void cluster.leave();
    await until(42);
    const lines = warn.mock.calls.map(([line]) => line).filter((line) => line.includes('firing'));
    expect(lines).toEqual([expect.stringMatching(warning)]);
  });

  test('repeated rollbacks do not make a new replica repeat firings', async () => {
    const { runs, start } = job('*/5 * * * * *');
    await start();
    await until(31);
    const restore = backUp();
    for (const second of [41, 47]) {
      await until(second);
      restore();
      await pass(1100);
      await start();
    }
    await until(76);
    expect(runs.filter((at) => at >= 30)).toEqual([30, 35, 40, 65, 70, 75]);
  });

  test('an outdated record stays closed for its longest session', async () => {
    const holder = await world.start();
    const held = await acquire(await createLocks(holder, { sessionTtlMs: 60_000 }), 62_000);
    vi.spyOn(recordsOf(holder) as Records, 'read').mockRejectedValue(new Error('cut off'));
    vi.spyOn(recordsOf(holder) as Records, 'write').mockRejectedValue(new Error('cut off'));
    const newcomer = await world.start();
    const records = recordsOf(newcomer) as Records;
    const read = records.read.bind(records);
    vi.spyOn(records, 'read').mockImplementationOnce(async (...args) => ({
      ...(await read(...args)),
      isOutdated: true,
    }));
    const locks = await createLocks(newcomer);
    const next = locks.acquire('other').then(({ token }) => [held.signal.aborted, token > held.token]);
    await pass(63_000);
    expect(await next).toEqual([true, true]);
    expect(newcomer.health().reasons).toContainEqual(expect.stringMatching(/restarted from a snapshot.*for 60 s/));
  });

  test('a session that had ended closes the record', async () => {
    const [a, b] = [await open(), await open()];
    await acquire(a, 17_000);
    const restore = backUp();
    void a.close();
    await pass(1100);
    restore();
    await pass(1100);
    expect(b.cluster.health().reasons).toEqual([expect.stringMatching(/has returned to an older state/)]);
  });

  test('lost responses and a deleted record are no rollback', async () => {
    const { runs, start } = job('* * * * * *');
    const all = [await start(), await start(20)];
    await until(22);
    world.backend.lostResponses = 2;
    await until(35);
    world.backend.records.clear();
    await until(56.5);
    expect([runs.at(-1), all.flatMap(({ cluster }) => cluster.health().reasons)]).toEqual([56, []]);
  });
});

describe('a job that falls behind', () => {
  test.each([
    [1, 150, 1],
    [3, 80, 1],
    [3, 80, 2],
    [2, 150, 1],
  ])('%i replicas %i ms away keep running a job every %i s', async (replicas, latencyMs, period) => {
    const { runs, delaysMs, reported, start } = job(`*/${period} * * * * *`, { graceMs: 10_000 });
    for (let n = 0; n < replicas; n++) await start(latencyMs);
    await until(25);
    world.backend.stop();
    await until(40);
    world.backend.fault = undefined;
    await until(105);
    const due = Array.from({ length: 40 / period }, (_, n) => 50 + n * period);
    expect(due.filter((at) => runs.includes(at)).length).toBeGreaterThanOrEqual(10);
    expect(due.filter((at) => !runs.includes(at) && !reported.has(at))).toEqual([]);
    expect(runs).toEqual([...new Set(runs)].sort((a, b) => a - b));
    expect(Math.max(...delaysMs)).toBeLessThanOrEqual(11_000);
  });

  test.each([
    [3, 170, 3],
    [1, 600, 2],
  ])('%i replicas with calls delayed by %i ms still finish claims', async (replicas, slowMs, runsMin) => {
    const { runs, delaysMs, start } = job('*/2 * * * * *', { graceMs: 10_000 });
    let latencyMs = 1;
    const delay = () => new Promise((resolve) => setTimeout(resolve, latencyMs));
    for (let n = 0; n < replicas; n++) {
      const locks = await start();
      const lead = (): Promise<void> =>
        locks.acquire('leader').then(
          ({ signal }) => signal.addEventListener('abort', lead),
          () => {},
        );
      void lead();
      // On Postgres, each call waits behind one of the relay.
      const records = recordsOf(locks.cluster) as Records;
      const [read, write] = [records.read.bind(records), records.write.bind(records)];
      records.read = (...args) =>
        delay()
          .then(() => read(...args))
          .finally(delay);
      records.write = (...args) =>
        delay()
          .then(() => write(...args))
          .finally(delay);
    }
    await until(20.5);
    world.backend.stop();
    await until(34);
    world.backend.fault = undefined;
    latencyMs = slowMs;
    await until(47.5);
    const { length } = runs;
    await until(67.5);
    expect(runs.length - length).toBeGreaterThanOrEqual(runsMin);
    expect(Math.max(...delaysMs)).toBeLessThanOrEqual(11_000);
  });

  test('one stalled claim does not drop the firings behind it', async () => {
    const { runs, start } = job('* * * * * *', { graceMs: 10_000 });
    await start();
    await until(25);
    world.backend.stalledUntilMs = Date.now() + 10_100;
    await until(40.5);
    expect(runs.slice(-12)).toEqual(Array.from({ length: 12 }, (_, n) => 29 + n));
  });

  test.each([
    ['a claim does not overtake one that began just before', false, [true, true]],
    ['a claim overtakes one whose member has stopped responding', true, [false, true]],
  ])('%s', async (_, hangs, granted) => {
    const all = [await open(50), await open(50)];
    await pass(18_000);
    const results = [false, false];
    for (const [n, locks] of all.entries()) {
      const onTaken = () => {
        if (hangs && n === 0)
          vi.spyOn(recordsOf(locks.cluster) as Records, 'write').mockRejectedValue(new Error('no response'));
      };
      locks.claimFiring('job', Date.now(), { lock: `${n}`, onTaken }).then(
        ({ outcome }) => (results[n] = outcome === 'granted'),
        () => {},
      );
      await pass(110);
    }
    await pass(8000);
    expect(results).toEqual(granted);
  });

  test('a fast member waits for the claim of a slow one', async () => {
    const [slow, fast] = [await open(20), await open()];
    // Between two polls, because a claim only waits for one that its member had not seen.
    await pass(18_500);
    let second: ReturnType<Locks['claimFiring']> | undefined;
    const onTaken = () => {
      second = fast.claimFiring('job', Date.now(), { lock: 'second' });
    };
    const first = slow.claimFiring('job', Date.now(), { lock: 'first', onTaken });
    await pass(3000);
    expect([(await first).outcome, (await second)?.outcome]).toEqual(['granted', 'granted']);
  });

  test('all firings within graceMs run after an outage', async () => {
    const { runs, start } = job('* * * * * *', { graceMs: 10_000 });
    await start();
    await until(25.004);
    world.backend.stop();
    await until(45);
    world.backend.fault = undefined;
    await until(50.5);
    expect(runs.slice(-14)).toEqual(Array.from({ length: 14 }, (_, n) => 37 + n));
  });
});

describe('all replicas restart', () => {
  test.each([
    ['a firing in between runs once', 40, 52, [25, 50], 0],
    ['a firing that ran is not repeated', 51, 53, [25, 50], 0],
    ['a schedule without a record starts with its next firing', 20, 52, [], 0],
    ['a firing beyond graceMs runs late, once', 40, 81, [25, 50], 0],
    ['without catchUp, it is reported at once', 40, 81, [25], 1, 'none' as const],
  ])('%s', async (_, stopsAt, startsAt, ran, warnings, catchUp?: 'none') => {
    const { runs, start } = job('25,50 0 0 * * *', catchUp ? { catchUp } : {});
    const old = await start();
    await until(stopsAt);
    void old.cluster.leave();
    await until(startsAt);
    const [{ cluster }] = [await start(), await start()];
    await until(85);
    expect([runs, overdue(cluster).length]).toEqual([ran, warnings]);
  });

  test.each([
    ['a job that was moved does not run again', {}, 0],
    ['a job that was moved is not overdue', { graceMs: 1000 }, 0],
    ['a job that was moved waits without catchUp too', { catchUp: 'none' }, 0],
  ] as const)('%s', async (_, options, calls) => {
    const old = await job('25 0 0 * * *').start();
    await until(40);
    void old.cluster.leave();
    const [locks, run] = [await open(), vi.fn()];
    once(locks, 'job', '35 0 0 * * *', run, options);
    await until(45);
    expect([run.mock.calls.length, overdue(locks.cluster)]).toEqual([calls, []]);
  });

  test('a job that got more times waits for the next', async () => {
    const old = await job('25 0 0 * * *').start();
    await until(40);
    void old.cluster.leave();
    const runs: number[] = [];
    once(await open(), 'job', '25,35,50 0 0 * * *', ({ at }) => runs.push(secondOf(at)));
    await until(60);
    expect(runs).toEqual([50]);
  });

  test.each([
    ['catches up', '25,35 0 0 * * *', [35]],
    ['shows that the job was moved', '35 0 0 * * *', []],
  ])('a claim of 0.10.0 %s', async (_, expression, ran) => {
    const { runs, start } = job(expression);
    const old = await open();
    await until(25);
    // It has no plan.
    const claim = old.claimFiring('once/job', START_MS + 25_000);
    await until(26);
    expect(await claim).toMatchObject({ outcome: 'granted' });
    void old.cluster.leave();
    await until(70);
    await start();
    await until(75);
    expect(runs).toEqual(ran);
  });

  test('a firing that overlaps a late run is reported as skipped', async () => {
    const run = () => Date.now() > START_MS + 40_000 && new Promise((resolve) => setTimeout(resolve, 6000));
    const { runs, reported, start } = job('*/20 * * * * *', { graceMs: 10_000 }, run);
    const old = await start();
    await until(30);
    void old.cluster.leave();
    await until(57);
    await start();
    await until(105);
    expect([runs, [...reported]]).toEqual([[20, 40, 80, 100], [60]]);
  });

  test('a firing skipped for an overlap does not run late', async () => {
    const { runs, start } = job('25,30 0 0 * * *', {}, () => new Promise((resolve) => setTimeout(resolve, 10_000)));
    const old = await start();
    await until(40);
    void old.cluster.leave();
    await start();
    await until(55);
    expect(runs).toEqual([25]);
  });
});

describe('overdue schedules', () => {
  test('every replica names a job that hangs, and stays ready', async () => {
    let finish = () => {};
    const hangs = new Promise<void>((resolve) => (finish = resolve));
    const { start } = job('*/5 * * * * *', { graceMs: 5000 }, () => hangs);
    const all = [await start(), await start(20)].map(({ cluster }) => cluster);
    await until(30);
    expect(all.flatMap(overdue)).toEqual([]);
    for (await until(38); Date.now() < START_MS + 50_000; await pass(1000))
      for (const one of all)
        expect([one.health().ready, overdue(one)]).toEqual([true, [expect.stringMatching(/"locks\/job" is overdue/)]]);
    finish();
    await until(57);
    expect(all.flatMap(overdue)).toEqual([]);
  });

  test.each<[string, (locks: Locks) => unknown]>([
    ['an outage', () => world.backend.stop()],
    ['a lost record', () => world.backend.records.clear()],
    ['a lock that is never released', (locks) => locks.acquire('once/job')],
    ['a clock that was far ahead', (locks) => locks.claimFiring('once/job', Date.now() + 1e8, { lock: 'other' })],
    ['a claim that never returns', (locks) => vi.spyOn(locks, 'claimFiring').mockReturnValue(new Promise(() => {}))],
  ])('a schedule is overdue after %s', async (_, fault) => {
    const locks = await job('*/2 * * * * *', { graceMs: 3000 }).start();
    await until(25);
    expect(overdue(locks.cluster)).toEqual([]);
    fault(locks);
    await until(35);
    expect(overdue(locks.cluster)).toHaveLength(1);
  });

  test('a replica that was cut off learns that another ran', async () => {
    const { start } = job('25 0 0 * * *', { graceMs: 3000 });
    const [cut] = [await start(), await start()];
    await until(20);
    const read = vi.spyOn(cut, 'lastFiring').mockRejectedValue(new Error('no response'));
    await until(31);
    expect(overdue(cut.cluster)).toHaveLength(1);
    read.mockRestore();
    await until(37);
    expect(overdue(cut.cluster)).toEqual([]);
  });

  test('many overdue schedules share one reason until they close', async () => {
    const locks = await open();
    world.backend.stop();
    const all = Array.from({ length: 25 }, (_, n) => once(locks, `${n}`, '* * * * * *', () => {}, { graceMs: 500 }));
    await pass(4000);
    expect(overdue(locks.cluster)).toEqual([expect.stringMatching(/"locks\/19" and 5 more are overdue/)]);
    for (const schedule of all) void schedule.close();
    await pass(10_000);
    expect(overdue(locks.cluster)).toEqual([]);
  });
});

describe('failing schedules', () => {
  const failing = ({ cluster }: Locks) => cluster.health().reasons.filter((reason) => reason.includes('failing'));
  const NAMED = [expect.stringContaining('schedule "locks/job" is failing')];

  test('a job that throws is named until a run succeeds', async () => {
    let isBroken = true;
    const locks = await job('*/5 * * * * *', {}, () => isBroken && Promise.reject(new Error('no worker'))).start();
    for (await until(31); Date.now() < START_MS + 50_000; await pass(1000))
      expect([locks.cluster.health().ready, failing(locks)]).toEqual([true, NAMED]);
    isBroken = false;
    await until(57);
    expect(failing(locks)).toEqual([]);
  });

  test('a rare job is named until its next run has ended', async () => {
    let runs = 0;
    const run = () => (runs++ === 0 ? Promise.reject(new Error('no worker')) : pass10s());
    const pass10s = () => new Promise((resolve) => setTimeout(resolve, 10_000));
    const locks = await job('30 */2 * * * *', {}, run).start();
    await until(155);
    expect([runs, failing(locks)]).toEqual([2, NAMED]);
    await until(165);
    expect(failing(locks)).toEqual([]);
  });

  test('a failure stays a minute while other replicas run', async () => {
    const { start } = job('*/10 * * * * *', {}, () => Promise.reject(new Error('no worker')));
    const first = await start(100);
    await until(35);
    await start();
    await until(75);
    expect(failing(first)).toEqual(NAMED);
    await until(125);
    expect(failing(first)).toEqual([]);
  });

  test('a run that throws because it was interrupted is not named', async () => {
    const run = (signal: AbortSignal) => new Promise((_, reject) => signal.addEventListener('abort', reject));
    const locks = await job('30 */2 * * * *', {}, run).start();
    await until(31);
    world.backend.stop();
    await until(60);
    expect([locks.cluster.stats()['schedule.failed'], failing(locks)]).toEqual([1, []]);
  });

  test('a failure ends when another replica has taken over', async () => {
    let runs = 0;
    const { start } = job('30 */2 * * * *', {}, () => runs++ === 0 && Promise.reject(new Error('no worker')));
    const first = await start(100);
    await until(100);
    const second = await start();
    await until(145);
    expect(failing(first)).toEqual(NAMED);
    await until(160);
    expect([second.cluster.stats()['schedule.started'], failing(first), failing(second)]).toEqual([1, [], []]);
  });
});

describe('a new replica with stores', () => {
  async function besideOld() {
    const old = await world.start();
    const jobs = jobsOf(old);
    jobs.whileLeader('old', () => {});
    await pass(22_000);
    return { old, jobs };
  }

  test('jobs see the whole store, although it opens after them', async () => {
    const full = await createStore((await besideOld()).old, { durable: false });
    for (let n = 0; n < 100; n++) full.set(`${n}`, n);
    const cluster = await world.start({ latencyMs: 100 });
    const jobs = jobsOf(cluster);
    const seen = new Set<string>();
    jobs.whileLeader('new', () => seen.add(`leader ${store.keys().length}`));
    void jobs.cron('new', '* * * * * *', () => seen.add(`cron ${store.keys().length}`));
    const passing = pass(10_000);
    const store = await createStore(cluster, { durable: false });
    await passing;
    expect(seen).toEqual(new Set(['leader 100', 'cron 100']));
  });

  test('a takeover waits for a store that is loading', async () => {
    const { old, jobs } = await besideOld();
    const expression = `${(new Date().getUTCSeconds() + 2) % 60} * * * * *`;
    void jobs.cron('job', expression, () => new Promise(() => {}), { retry: true });
    await pass(3000);
    const cluster = await world.start();
    const [next, lead, run] = [jobsOf(cluster), vi.fn(), vi.fn()];
    next.whileLeader('old', lead);
    void next.cron('job', expression, run, { retry: true });
    await pass(500);
    let reason: string | undefined = 'loading';
    new ModuleHost(cluster, { kind: 'store' }).notReadyAtStart(60_000, () => reason);
    void old.close();
    await pass(30_000);
    expect([lead.mock.calls.length, run.mock.calls.length]).toEqual([0, 0]);
    reason = undefined;
    await pass(6000);
    expect([lead.mock.calls.length, run.mock.calls.length]).toEqual([1, 1]);
  });

  test.each([
    ['jobs wait 60 s for a store that never loads', 'store', 0, 60],
    ['jobs do not wait for a store opened later', 'store', 6000, 0],
    ['jobs do not wait for other modules', 'quorum', 0, 0],
  ])('%s', async (_, kind, afterMs, seconds) => {
    void (await besideOld()).jobs.cron('shared', '*/5 * * * * *', () => {});
    const cluster = await world.start();
    await pass(afterMs);
    new ModuleHost(cluster, { kind }).notReadyAtStart(60_000, () => 'loading');
    const [jobs, lead, run] = [jobsOf(cluster), vi.fn(), vi.fn()];
    jobs.whileLeader('new', lead);
    void jobs.cron('new', '* * * * * *', run);
    const shared = await jobs.cron('shared', '*/5 * * * * *', () => {});
    await pass(seconds * 990);
    expect([cluster.stats()['locks.locksGranted'] ?? 0, overdue(cluster).join().includes('shared')]).toEqual([
      0,
      false,
    ]);
    await pass(2000);
    expect([lead.mock.calls.length, run.mock.calls.length > 0, shared.stats().missed]).toEqual([1, true, 0]);
  });
});

test('tracing sees no error when a leader honors its signal', async () => {
  const outcomes: unknown[] = [];
  const cluster = await world.start({
    tracing: {
      around: async ({ kind }, run) => (kind === 'leader' ? outcomes.push(await Promise.allSettled([run()])) : run()),
    },
  });
  jobsOf(cluster).whileLeader('main', async ({ signal }) => {
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    signal.throwIfAborted();
  });
  await pass(30_000);
  await Promise.all([cluster.leave(), pass(10_000)]);
  expect(outcomes).toEqual([[{ status: 'fulfilled' }]]);
});

test.each([
  ['a hot reload runs', true, [20, 30, 40]],
  ['a pause skips', false, [20, 40]],
])('%s the firing between two registrations', async (_, isReload, expected) => {
  vi.setSystemTime(START_MS);
  const reloads = new Reloads();
  const jobs = new Jobs(await world.start({ latencyMs: 1 }), reloads, { replicas: 1, autoRecover: false });
  const runs: number[] = [];
  const register = (runMs: number) =>
    jobs.cron('job', '20,30,40 * * * * *', ({ at }) => {
      runs.push(secondOf(at));
      return new Promise((resolve) => setTimeout(resolve, runMs));
    });
  const first = register(11_000);
  await until(28);
  if (isReload) reloads.next();
  else {
    void (await first).close();
    await until(32);
  }
  void register(0);
  await until(49);
  expect(runs).toEqual(expected);
});
