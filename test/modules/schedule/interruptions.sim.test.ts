/** Runs that are interrupted or only seem to be, and jobs at the limits of their period and their member. */
import { expect, test, vi } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import type { Locks } from '../../../src/modules/lock/index.js';
import { once, type ScheduledRun, type ScheduleOptions } from '../../../src/modules/schedule/index.js';
import { sleep } from '../../system/application/application.js';
import type { Deployment } from '../../system/application/deployments/deployment.js';
import { deploy } from '../../system/application/deployments/plan.js';
import type { Pod } from '../../system/application/deployments/service.js';
import { stage } from '../lock/members.js';

const AT_TEN = '10 * * * * *';
const untilAborted = ({ signal }: ScheduledRun) => new Promise((end) => signal.addEventListener('abort', end));

/** Members 0 to 2 are voters. Times are in seconds from the start, which is a full minute. */
async function jobs(count: number) {
  const { harness: h, clusters, locks } = await stage(count);
  await h.clock.advance(60_000 - h.clock.now());
  const runners: number[] = [];
  const events: string[] = [];
  const start = (by: number, cron: string, run: (run: ScheduledRun) => unknown, options?: ScheduleOptions, n = 0) => {
    const schedule = once(locks[by] as Locks, `job ${n}`, cron, (one) => runners.push(by) && run(one), options);
    for (const event of ['skipped', 'missed', 'failed'] as const) schedule.on(event, () => events.push(event));
  };
  const pause = (ms: number) => new Promise<void>((resolve) => h.clock.schedule(ms, resolve));
  return {
    ...{ runners, events, start, pause, locks: locks as [Locks, Locks, Locks, Locks] },
    member: (index = -1) => clusters[index] as Cluster,
    until: (at: number) => h.clock.advance((at + 60) * 1000 - h.clock.now()),
  };
}

test('the record of an end does not prolong the lock', async () => {
  const { locks, start, runners, events, until, pause } = await jobs(4);
  const recordRun = locks[3].recordRun.bind(locks[3]);
  vi.spyOn(locks[3], 'recordRun').mockImplementation((name, atMs, token) =>
    pause(token ? 0 : 2000).then(() => recordRun(name, atMs, token)),
  );
  await until(0.5);
  start(3, '* * * * * *', () => pause(600));
  await until(10.5);
  expect([runners.length, events]).toEqual([10, []]);
});

test('a start is recorded before its claim has returned', async () => {
  const { locks, start, until } = await jobs(4);
  const recordRun = vi.spyOn(locks[3], 'recordRun');
  const claimFiring = locks[3].claimFiring.bind(locks[3]);
  let recorded = 0;
  vi.spyOn(locks[3], 'claimFiring').mockImplementation((...args) =>
    claimFiring(...args).finally(() => {
      recorded = recordRun.mock.calls.length;
    }),
  );
  start(3, AT_TEN, () => {});
  await until(11);
  expect(recorded).toBe(1);
});

test.each([0, 2000, 5100])('a run is reported when its replicas leave %i ms apart', async (apartMs) => {
  const { member, start, runners, events, until } = await jobs(5);
  start(3, AT_TEN, untilAborted, { retry: true });
  await until(11);
  start(4, AT_TEN, untilAborted, { retry: true });
  await until(12.2);
  void member(3).leave();
  await until(12.2 + apartMs / 1000);
  void member(4).leave();
  await until(30);
  expect([runners, events]).toEqual([[3], ['failed']]);
});

test('490 long jobs with retry run on one member', async () => {
  const { start, runners, events, until } = await jobs(3);
  for (let n = 0; n < 490; n++) start(0, AT_TEN, untilAborted, { retry: true }, n);
  await until(16);
  expect([runners.length, events]).toEqual([490, []]);
});

test('all overlapping runs of a crashed member are reported', async () => {
  const { member, start, runners, events, until } = await jobs(4);
  await until(0.5);
  start(3, '1-30 * * * * *', untilAborted, { overlap: 'allow' });
  await until(31);
  await member(3).close();
  await until(32);
  events.length = 0;
  start(0, '1-30 * * * * *', untilAborted, { overlap: 'allow' });
  await until(45);
  expect([runners.length, events]).toEqual([30, Array(30).fill('failed')]);
});

test('a run survives two crashes in a row', async () => {
  const { member, start, runners, events, until } = await jobs(6);
  for (const by of [3, 4, 5]) start(by, AT_TEN, untilAborted, { retry: true });
  for (const at of [11, 17]) {
    await until(at);
    await member(runners.at(-1)).close();
  }
  await until(55);
  expect([new Set(runners).size, events]).toEqual([3, []]);
});

test.each([45_000, 100_000])('a job that blocks for %i ms starts twice', async (blockMs) => {
  const plain = {
    seed: 'all',
    autoRecover: false,
    lagMs: 0,
    skewMs: 0,
    reusesAddresses: false,
    leaseMs: 2000,
  } as const;
  const run = (pod: Pod) => {
    pod.work(blockMs);
    return sleep(100);
  };
  const play = async (d: Deployment) => {
    await d.until(() => d.service.runs.length > 0, 25_000);
    d.service.disturbedMs = Number.POSITIVE_INFINITY;
    await d.app.sleep(170_000);
  };
  const job = { cron: '20 0 * * * *', options: { retry: true }, run };
  const { service } = await deploy(1, play, { ...plain, replicas: 5, job });
  expect(service.runs).toHaveLength(2);
});
