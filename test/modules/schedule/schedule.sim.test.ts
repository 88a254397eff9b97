import { describe, expect, test, vi } from 'vitest';
import type { Clock, Cluster } from '../../../src/index.js';
import type { Locks } from '../../../src/modules/lock/index.js';
import { once, type ScheduledRun, type ScheduleOptions } from '../../../src/modules/schedule/index.js';
import { Random } from '../../../src/protocol/random.js';
import { code, failing } from '../../support/cluster-harness.js';
import { stage, TTL_MS } from '../lock/members.js';

const EACH_SECOND = '* * * * * *';
const EACH_TEN = '*/10 * * * * *';

/** Members 0 to 2 are voters. Times are in seconds from the start, which is a full minute. */
async function jobs(count: number) {
  const { harness: h, clusters, locks, on } = await stage(count);
  await h.clock.advance(60_000 - h.clock.now());
  const second = (at: Date) => (at.getTime() - h.clock.epochMs) / 1000 - 60;
  const runs: { at: number; by: number; token: number; signal: AbortSignal }[] = [];
  const events: string[] = [];
  const start = (
    by: number,
    expression: string,
    options: ScheduleOptions = {},
    run?: (run: ScheduledRun) => unknown,
  ) => {
    const record = (one: ScheduledRun) => {
      runs.push({ ...one, at: second(one.at), by });
      return run?.(one);
    };
    const schedule = once(locks[by] as Locks, 'job', expression, record, options);
    schedule.on('skipped', ({ at, reason }) => events.push(`${reason} ${second(at)}`));
    schedule.on('missed', ({ since, at }) => events.push(`missed ${second(since)}-${second(at)}`));
    schedule.on('failed', ({ at, error }) => events.push(`${error} ${second(at)}`));
    return schedule;
  };
  const shifted = (offsetMs: () => number): Clock => ({
    get epochMs() {
      return h.clock.epochMs + offsetMs();
    },
    now: () => h.clock.now(),
    schedule: (ms, run) => h.clock.schedule(ms, run),
  });
  return {
    ...{ h, locks, on, runs, events, start, shifted },
    member: (index = -1) => clusters[index] as Cluster,
    times: () => runs.map(({ at }) => at),
    until: (at: number) => h.clock.advance((at + 60) * 1000 - h.clock.now()),
    pause: (ms: number) => new Promise<void>((resolve) => h.clock.schedule(ms, resolve)),
  };
}

const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, at) => from + at);

describe('at most once', () => {
  test('a firing whose claim is slow is not overtaken', async () => {
    const { locks, start, shifted, times, events, until, pause } = await jobs(4);
    const slow = locks[3] as Locks;
    const tryAcquire = slow.tryAcquireForJob.bind(slow);
    vi.spyOn(slow, 'tryAcquireForJob').mockImplementationOnce((...args) => pause(1500).then(() => tryAcquire(...args)));
    await until(0.5);
    start(3, EACH_SECOND);
    start(0, EACH_SECOND, { clock: shifted(() => -100) });
    await until(6.9);
    expect(slow.tryAcquireForJob).toHaveBeenCalled();
    expect([times(), events]).toEqual([range(1, 6), []]);
  });

  test.each([1, 2, 3])('skewed members that come and go run each firing once (seed %i)', async (seed) => {
    const { h, member, runs, events, start, shifted, times, until } = await jobs(7);
    const random = new Random(seed);
    const startSkewed = (by: number) => {
      const offsetMs = -random.unit() * 400;
      start(by, EACH_SECOND, { clock: shifted(() => offsetMs) });
    };
    await until(0.5);
    for (const by of [0, 3]) startSkewed(by);
    for (const [step, by] of [4, 5, 6].entries()) {
      await until(step * 6 + 2 + random.unit());
      startSkewed(by);
      await until(step * 6 + 5 + random.unit());
      void member(step === 0 ? 0 : by - 1).leave();
    }
    await until(25.9);
    expect([times(), events]).toEqual([range(1, 25), []]);
    expect(runs.map(({ token }) => token)).toEqual([...new Set(runs.map(({ token }) => token))].sort((a, b) => a - b));
    await h.within(member(6).leave(), 1000);
  });

  test('a slow clock does not repeat the firing of a crashed runner', async () => {
    const { member, start, shifted, runs, until } = await jobs(4);
    start(3, EACH_TEN, {}, () => member(3).close());
    await until(9);
    start(0, EACH_TEN, { clock: shifted(() => -8000) });
    await until(29);
    expect(runs).toMatchObject([
      { at: 10, by: 3 },
      { at: 20, by: 0 },
    ]);
  });

  test('firings that fall into a change of leader run in order', async () => {
    for (const crashed of [0, 1, 2]) {
      const { member, start, times, events, until, pause } = await jobs(6);
      for (const by of [3, 4]) start(by, EACH_SECOND, {}, () => pause(100));
      await until(2.9);
      await member(crashed).close();
      await until(3.5);
      start(5, EACH_SECOND, {}, () => pause(100));
      await until(15.5);
      expect([times(), events]).toEqual([range(1, 15), []]);
    }
  });

  test('without a majority each firing is skipped and reported', async () => {
    const { member, start, times, events, until } = await jobs(3);
    start(0, EACH_SECOND, { graceMs: 2000 });
    await until(1.5);
    await Promise.all([member(1).close(), member(2).close()]);
    await until(25);
    expect([times(), events.slice(0, 20)]).toEqual([[1], range(2, 21).map((at) => `no-quorum ${at}`)]);
  });
});

describe('firings that do not run', () => {
  test('a survivor reports the claim of a crashed member', async () => {
    const { locks, member, start, shifted, times, events, until } = await jobs(4);
    await until(1);
    start(3, EACH_TEN);
    start(0, EACH_TEN, { clock: shifted(() => -100) });
    await until(15);
    vi.spyOn(locks[3] as Locks, 'tryAcquireForJob').mockImplementation(() =>
      member(3).close().then(failing('crashed')),
    );
    await until(21);
    events.length = 0;
    await until(41);
    expect([times(), events]).toEqual([[10, 30, 40], ['missed 20-20']]);
  });

  test('a new member runs the firings of a slow or stuck one', async () => {
    for (const stallMs of [3000, 9000]) {
      const { locks, start, times, events, until, pause } = await jobs(4);
      const slow = locks[3] as Locks;
      const lastFiring = slow.lastFiring.bind(slow);
      start(3, EACH_SECOND);
      await until(1.5);
      vi.spyOn(slow, 'lastFiring').mockImplementationOnce((name) => pause(stallMs).then(() => lastFiring(name)));
      await until(3.5);
      start(0, EACH_SECOND);
      await until(14.9);
      expect([times(), events]).toEqual([range(1, 14), []]);
    }
  });

  test('a leaving member first runs its overdue firings', async () => {
    const { h, locks, member, start, times, until, pause } = await jobs(4);
    const slow = locks[3] as Locks;
    const lastFiring = slow.lastFiring.bind(slow);
    vi.spyOn(slow, 'lastFiring').mockImplementationOnce((name) => pause(3000).then(() => lastFiring(name)));
    start(3, EACH_SECOND);
    await until(3.5);
    await h.within(member(3).leave(), 5000);
    expect(times()).toEqual([1, 2, 3]);
  });

  test('a member that stops reports the firing it took', async () => {
    const { h, locks, member, start, events, until } = await jobs(4);
    vi.spyOn(locks[3] as Locks, 'tryAcquireForJob').mockRejectedValue(new Error('no response'));
    start(3, EACH_TEN);
    await until(11);
    await h.within(member(3).leave(), 8000);
    expect(events).toEqual(['no-quorum 10']);
  });

  test('each skipped firing is logged with its time', async () => {
    const { member, start, until, pause } = await jobs(3);
    const warn = vi.spyOn(member(0).logger, 'warn');
    start(0, EACH_TEN, {}, () => pause(25_000));
    await until(35);
    expect(warn.mock.calls.map(([text]) => /skipped the firing of \S+:(\d\d)\.000Z/.exec(text)?.[1])).toEqual([
      '20',
      '30',
    ]);
  });
});

describe('options', () => {
  test.each([
    [{}, [10, 30], ['overlap 20', 'overlap 40']],
    [{ retry: true }, [10, 30], ['overlap 20', 'overlap 40']],
    [{ overlap: 'allow' }, [10, 20, 30, 40], []],
  ] as const)('a long run with the options %j', async (options, ran, reported) => {
    const { start, times, events, until, pause } = await jobs(3);
    for (const by of [0, 1, 2]) start(by, EACH_TEN, options, () => pause(15_000));
    await until(49);
    expect([times(), events]).toEqual([ran, reported]);
  });

  test.each([
    [{ graceMs: 15_000 }, [40, 50], ['missed 10-30']],
    [{ graceMs: 1000, catchUp: 'none' }, [50], ['missed 10-40']],
    [{ graceMs: 1000 }, [40, 50], ['missed 10-30']],
  ] as const)('a late wake-up with the options %j', async (options, ran, reported) => {
    const { start, shifted, times, events, until } = await jobs(3);
    let sleptMs = 0;
    start(0, EACH_TEN, { ...options, clock: shifted(() => sleptMs) });
    await until(0.5);
    sleptMs = 42_000;
    await until(12);
    expect([times(), events]).toEqual([ran, reported]);
  });

  test.each([
    ['none', 4000, [10, 50], 'missed 20-40'],
    ['last', 4000, [10, 40, 50], 'missed 20-30'],
    ['none', 20_000, [10, 30, 40, 50], 'missed 20-20'],
  ] as const)('catchUp %s and graceMs %i after a time without runners', async (catchUp, graceMs, ran, reported) => {
    const { h, start, times, events, until } = await jobs(3);
    const first = start(0, EACH_TEN, { catchUp });
    await until(11);
    await h.within(first.close(), 100);
    await until(45);
    for (const by of [1, 2]) start(by, EACH_TEN, { catchUp, graceMs });
    await until(56);
    expect([times(), events]).toEqual([ran, [reported]]);
  });

  test.each([
    ['none', [10, 50], 'missed 20-40'],
    ['last', [10, 50], 'missed 20-40'],
  ] as const)('a resumed schedule skips its pause (catchUp %s)', async (catchUp, ran, reported) => {
    const { start, times, events, until } = await jobs(3);
    const paused = new AbortController();
    const first = start(0, EACH_TEN, { catchUp });
    start(1, EACH_TEN, { catchUp, signal: paused.signal });
    await until(11);
    void first.close();
    paused.abort();
    await until(45);
    for (const by of [0, 1]) start(by, EACH_TEN, { catchUp });
    await until(59);
    expect([times(), events]).toEqual([ran, [reported]]);
  });

  test('a resumed schedule runs its first firing on time', async () => {
    const { start, times, until } = await jobs(3);
    await until(0.5);
    const first = start(0, EACH_SECOND);
    await until(2.5);
    void first.close();
    await until(5.5);
    start(0, EACH_SECOND);
    await until(6.5);
    expect(times()).toEqual([1, 2, 6]);
  });

  test('a reload looks back only to the last pause', async () => {
    const { start, times, until } = await jobs(3);
    const first = start(0, EACH_TEN);
    await until(11);
    void first.close();
    await until(35);
    void start(0, EACH_TEN).closeForReload();
    await until(41);
    start(0, EACH_TEN);
    await until(59);
    expect(times()).toEqual([10, 40, 50]);
  });

  test('a pause without a firing still looks back', async () => {
    const { start, times, until } = await jobs(3);
    const first = start(0, EACH_TEN);
    await until(11);
    void first.close();
    await until(21);
    void start(1, EACH_TEN).close();
    await until(22);
    start(1, EACH_TEN);
    await until(39);
    expect(times()).toEqual([10, 20, 30]);
  });

  test.each([
    [false, [10]],
    [true, [10, 10]],
  ])('a runner crashes with retry %s', async (retry, ran) => {
    const { member, start, runs, times, until, pause } = await jobs(6);
    for (const by of [3, 4, 5]) start(by, EACH_TEN, { retry }, () => pause(2000));
    await until(11);
    await member(runs[0]?.by).close();
    await until(11 + TTL_MS / 1000 + 5);
    expect(times()).toEqual(ran);
    expect(runs[0]?.signal.aborted).toBe(true);
    expect(runs[1]?.token ?? Number.POSITIVE_INFINITY).toBeGreaterThan(runs[0]?.token as number);
  });

  test('a run that leave() aborts is retried by another member', async () => {
    const { member, start, runs, times, until, pause } = await jobs(5);
    const untilAborted = ({ signal }: ScheduledRun) => new Promise((end) => signal.addEventListener('abort', end));
    for (const by of [3, 4])
      start(by, '10 * * * * *', { retry: true }, (run) => (runs.length > 1 ? pause(1) : untilAborted(run)));
    await until(11);
    void member(runs[0]?.by).leave();
    await until(17);
    expect(times()).toEqual([10, 10]);
  });

  test('a schedule ends when its locks are closed', async () => {
    const { locks, start, events, until } = await jobs(4);
    const schedule = start(3, EACH_TEN);
    void locks[3]?.close();
    await until(45);
    expect([schedule.next, events]).toEqual([undefined, []]);
  });

  test('an exception is reported and not retried', async () => {
    const { start, events, until } = await jobs(3);
    for (const by of [0, 1]) start(by, EACH_TEN, { retry: true }, failing('no disk'));
    await until(29);
    expect(events).toEqual(['Error: no disk 10', 'Error: no disk 20']);
  });

  test('invalid arguments throw at once', async () => {
    const { locks, start } = await jobs(3);
    expect(() => start(0, '* *')).toThrow(code('ERR_OPTION', /cron expression/));
    expect(() => start(0, EACH_TEN, { overlap: 'queue' as never })).toThrow(code('ERR_OPTION', /skip or allow/));
    expect(() => once(Promise.resolve(locks[0]) as never, 'a', EACH_TEN, () => {})).toThrow(/await createLocks/);
    expect(start(0, '0 9 * * *', { timezone: 'Asia/Tokyo' }).next).toEqual(new Date('2026-01-02T00:00Z'));
    expect(() => start(0, EACH_TEN)).toThrow(code('ERR_OPTION', /already has/));
  });
});

test.each([
  [3000, false],
  [8000, true],
])('leave() waits for a run of %i ms (aborted: %s)', async (ms, aborted) => {
  const { h, member, start, runs, until, pause } = await jobs(4);
  const schedule = start(3, EACH_TEN, {}, () => pause(ms));
  await until(10.5);
  await h.within(member(3).leave(), ms);
  expect([schedule.stats().running, runs[0]?.signal.aborted, schedule.next]).toEqual([0, aborted, undefined]);
});
