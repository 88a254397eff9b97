/** Schedules on pods that crash, block and are replaced, with default options. */
import { expect, test } from 'vitest';
import type { Locks } from '../../../src/modules/lock/index.js';
import { Capacity } from '../../../src/modules/schedule/capacity.js';
import { once, type ScheduledRun, type ScheduleOptions } from '../../../src/modules/schedule/index.js';
import { code } from '../../support/cluster-harness.js';
import { sleep } from '../../system/application/application.js';
import type { Deployment } from '../../system/application/deployments/deployment.js';
import { deploy } from '../../system/application/deployments/plan.js';
import type { Job, Pod } from '../../system/application/deployments/service.js';

const PLAIN = { seed: 'all', autoRecover: false, lagMs: 0, skewMs: 0, reusesAddresses: false, leaseMs: 2000 } as const;
const untilAborted = (_: Pod, { signal }: ScheduledRun) => new Promise((end) => signal.addEventListener('abort', end));

/** Runs a scenario from the start of the only firing, which is 20 s after that of the pods. */
async function onFiring(
  replicas: number,
  options: ScheduleOptions,
  run: Job['run'],
  scenario: (d: Deployment, runner: () => Pod) => Promise<unknown>,
) {
  const play = async (d: Deployment) => {
    await d.until(() => d.service.runs.length > 0, 25_000);
    await scenario(d, () => d.service.runs.at(-1)?.pod as Pod);
  };
  const { service } = await deploy(1, play, { ...PLAIN, replicas, job: { cron: '20 0 * * * *', options, run } });
  return { runners: service.runs.map(({ pod }) => pod.name), events: service.events.map(({ event }) => event) };
}

async function replaceRunner(d: Deployment, runner: () => Pod) {
  await d.whenReady([d.start()]);
  await d.stop(runner());
  await d.app.sleep(3000);
}

test('new replicas retry a run through two rolling updates', async () => {
  const twice = (d: Deployment, runner: () => Pod) => replaceRunner(d, runner).then(() => replaceRunner(d, runner));
  expect(await onFiring(1, { retry: true }, untilAborted, twice)).toEqual({
    runners: ['pod0', 'pod1', 'pod2'],
    events: [],
  });
});

test('a run that is interrupted ten times is reported', async () => {
  const { runners, events } = await onFiring(1, { retry: true }, untilAborted, async (d, runner) => {
    for (let n = 0; n < 10; n++) await replaceRunner(d, runner);
  });
  expect([runners.length, events]).toEqual([10, ['failed']]);
});

test.each([
  ['without retry', {}, replaceRunner],
  ['on the last replica', { retry: true }, (d: Deployment, runner: () => Pod) => d.stop(runner())],
])('a run that leave() aborts %s is reported', async (_, options, scenario) => {
  expect(await onFiring(1, options, untilAborted, scenario)).toEqual({ runners: ['pod0'], events: ['failed'] });
});

test.each(['skip', 'allow'] as const)('one survivor reports a crashed run (overlap %s)', async (overlap) => {
  const { runners, events } = await onFiring(3, { overlap }, untilAborted, async (d, runner) => {
    d.crash(runner());
    await d.app.sleep(28_000);
  });
  expect([runners.length, events]).toEqual([1, ['failed']]);
});

test.each([
  [13_000, 1],
  [20_000, 2],
])('a job that blocks for %i ms runs at most %i times', async (blockMs, runsMax) => {
  const block = (pod: Pod) => {
    pod.work(blockMs);
    return sleep(100);
  };
  const { runners } = await onFiring(3, { retry: true }, block, (d) => {
    d.service.disturbedMs = Number.POSITIVE_INFINITY;
    return d.app.sleep(70_000);
  });
  expect(runners.length).toBeGreaterThan(0);
  expect(runners.length).toBeLessThanOrEqual(runsMax);
});

test('a restart with a slower clock repeats no firing', async () => {
  const restart = async (d: Deployment) => {
    for (const skewMs of [4900, 0]) {
      const { length } = d.service.runs;
      await Promise.all(d.running.map((pod) => d.stop(pod)));
      d.start(undefined, skewMs);
      expect(await d.until(() => d.service.runs.length > length + 1, 10_000)).toBe(true);
    }
  };
  const job = { cron: '* * * * * *', options: {}, run() {} };
  const { runs } = (await deploy(1, restart, { ...PLAIN, replicas: 1, job })).service;
  expect(new Set(runs.map(({ at }) => at.getTime())).size).toBe(runs.length);
});

test('1,300 jobs that outlast graceMs together each run once', async () => {
  const runs: number[] = [];
  const play = async (d: Deployment) => {
    const [pod] = d.running as [Pod];
    const start = (n: number, cron: string) =>
      once(pod.locks as Locks, `tenant ${n}`, cron, () => sleep(runs.push(n) && 2000), { retry: true, graceMs: 3000 });
    await pod.run(() => {
      for (let n = 0; n < 1300; n++) start(n, '10 0 * * * *');
    });
    await d.app.sleep(20_000);
  };
  await deploy(1, play, { ...PLAIN, replicas: 1 });
  expect([runs.length, new Set(runs).size]).toEqual([1300, 1300]);
});

test('once() refuses a schedule beyond the limit', async () => {
  const play = async (d: Deployment) => {
    const [pod] = d.running as [Pod];
    const locks = pod.locks as Locks;
    await pod.run(async () => {
      // The service has one schedule of its own.
      for (let n = 2; n < 10_000; n++) Capacity.of(locks).add({} as never);
      const last = once(locks, 'last', '@daily', () => {});
      expect(() => once(locks, 'more', '@daily', () => {})).toThrow(code('ERR_OVERLOADED', /10000 schedules/));
      await last.close();
      once(locks, 'more', '@daily', () => {});
    });
  };
  await deploy(1, play, { ...PLAIN, replicas: 1 });
});

test('release() resolves after a block that outlasts the session', async () => {
  let isReleased = false;
  const play = async (d: Deployment) => {
    const [pod] = d.running as [Pod];
    pod.spawn(async () => {
      const lock = await (pod.locks as Locks).acquire('slow');
      pod.work(20_000);
      await lock.release();
      isReleased = true;
    });
    await d.app.sleep(21_000);
  };
  await deploy(1, play, { ...PLAIN, replicas: 1 });
  expect(isReleased).toBe(true);
});
