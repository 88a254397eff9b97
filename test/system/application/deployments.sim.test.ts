/** Random deployments. `SEEDS=n` runs that many, from `FROM=n` on, and lists all that fail. */
import { expect, test } from 'vitest';
import { RUN_SEED, tries } from '../../support/effort.js';
import { partition, pause } from './conditions.js';
import type { Deployment } from './deployments/deployment.js';
import { cutBehindStaleDns } from './deployments/episodes.js';
import { deploy, randomEpisodes } from './deployments/plan.js';
import type { Pod } from './deployments/service.js';

const { SEED, SEEDS = tries(30) } = process.env;
const NO_TIMEOUT = 0;

test(
  'random deployments stay safe and recover in time',
  async ({ task }) => {
    if (SEED) return void (await deploy(RUN_SEED, randomEpisodes));
    const failures: string[] = [];
    for (const seed of Array.from({ length: Number(SEEDS) }, (_, n) => RUN_SEED + n))
      await deploy(seed, randomEpisodes).catch(({ message }) => {
        failures.push(`SEED=${seed} ${message.split('\n')[0]}`);
        console.log(failures.at(-1));
      });
    expect(failures.length, `replay one with: SEED=n LOG=1 npx vitest run ${task.file.name}`).toBe(0);
  },
  NO_TIMEOUT,
);

test.each([
  ['a leaving voter passes its seat to a new replica', 1223],
  ['a fourth voter is not added beside a crashed one', 2214],
  ['a replica that was cut off trusts no bad release', 1168],
  ['a bad release follows a scale-down from three replicas', 412346160],
  ['tokens exceed those of a second quorum that crashed', 127247470],
  ['an operator recovers a quorum whose DNS omits unready pods', 345968337],
  ['a pod restarts once DNS no longer lists only itself', 345968559],
  ['a pod does not restart just before DNS lists only itself', 234934684],
])('%s', async (_, seed) => void (await deploy(seed, randomEpisodes)), NO_TIMEOUT);

test.each([
  ['two restarted pods recover the quorum that one has met', 345968337],
  ['a restart beside a cut-off pod founds no second quorum', 345968559],
])('%s', async (_, seed) => void (await deploy(seed, randomEpisodes, { seed: 'all' })), NO_TIMEOUT);

const PLAIN = { seed: 'all', autoRecover: false, lagMs: 0, reusesAddresses: false, skewMs: 0, leaseMs: 2000 } as const;

test.each([
  ['reused addresses', true, [25_000]],
  ['two DNS caches', false, [0, 25_000]],
])(
  'autoRecover makes no second leader with %s',
  async (_, reusesAddresses, lagsMs) => {
    const setup = { ...PLAIN, replicas: 1, autoRecover: true, reusesAddresses };
    const d = await deploy(1, (d) => cutBehindStaleDns(d, lagsMs, 12_000), setup);
    expect(d.running.flatMap(({ warnings }) => warnings).join()).not.toMatch(/recovering/);
  },
  NO_TIMEOUT,
);

test(
  'inherited addresses do not hide a quorum that moved',
  async () => {
    const scenario = async (d: Deployment) => {
      await d.app.sleep(30_000);
      const old = d.running.slice(1);
      const side = new Set(d.running.slice(0, 1));
      d.cacheLagsMs = [25_000];
      d.app.world.partitions.add(side);
      await d.app.sleep(6000);
      await d.whenReady([d.start(), d.start()]);
      await d.app.sleep(2000);
      for (const pod of old) await d.stop(pod);
      side.add(d.start()).add(d.start());
      await d.app.sleep(40_000);
      expect(d.leader && side.has(d.leader)).toBe(false);
    };
    await deploy(1, scenario, { ...PLAIN, replicas: 3, autoRecover: true, reusesAddresses: true });
  },
  NO_TIMEOUT,
);

test(
  'a rollout that kills old pods keeps its quorum',
  async () => {
    const scenario = async (d: Deployment) => {
      await d.app.sleep(15_000);
      for (const old of d.running) {
        await d.whenReady([d.start()]);
        await d.app.sleep(8000);
        d.crash(old);
        d.remove(old);
      }
      expect(await d.until(() => d.leader, 10_000)).toBe(true);
    };
    await deploy(1, scenario, { ...PLAIN, replicas: 3 });
  },
  NO_TIMEOUT,
);

test(
  'a new leader adds no fourth voter beside its crashed predecessor',
  async () => {
    const scenario = async (d: Deployment) => {
      await d.app.sleep(15_000);
      // Its start-up time of 10 s ends before the next leader is elected.
      const fourth = d.start();
      await d.app.sleep(9000);
      d.crash(d.leader as Pod);
      expect(await d.until(() => d.leader?.election?.voters.includes(fourth.cluster.id), 15_000)).toBe(true);
      d.crash(fourth);
      await d.app.sleep(10_000);
      expect(d.leader !== undefined).toBe(true);
    };
    await deploy(1, scenario, { ...PLAIN, replicas: 3 });
  },
  NO_TIMEOUT,
);

/** Two new pods start beside the only running one, and crash. */
async function releaseBadPods(d: Deployment, outvotes: boolean): Promise<void> {
  const [kept] = d.running as [Pod];
  const bad = [d.start(), d.start()];
  await d.app.sleep(4000);
  expect([kept.election?.voters.length, kept.locks?.voters.length]).toEqual(outvotes ? [3, 3] : [1, 1]);
  for (const pod of bad) d.crash(pod);
  await d.app.sleep(4000);
  expect(d.leader === kept).toBe(!outvotes);
  // Restarts in place prove that the lost voters have stopped.
  for (const pod of bad) d.start(pod);
  expect(await d.until(() => d.leader, 30_000)).toBe(true);
}

test.each([
  ['outvotes the last replica just after there were three', 0, true],
  ['gets no vote once the start-up time has passed since there were three', 11_000, false],
])(
  'a bad release %s',
  async (_, gapMs, outvotes) => {
    const scenario = async (d: Deployment) => {
      await d.app.sleep(15_000);
      const [, second, third] = d.running as [Pod, Pod, Pod];
      await d.stop(third);
      await d.app.sleep(gapMs);
      await d.stop(second);
      expect(d.hadThree).toBe(outvotes);
      await releaseBadPods(d, outvotes);
    };
    await deploy(1, scenario, { ...PLAIN, replicas: 3 });
  },
  NO_TIMEOUT,
);

test.each([
  ['cut off', (d: Deployment, pod: Pod) => partition(d.app, [pod], 15_000)],
  ['paused', (d: Deployment, pod: Pod) => pause(d.app, pod, 15_000)],
])(
  'a replica that was %s during a scale-down gives a bad release no vote',
  async (_, disturb) => {
    const scenario = async (d: Deployment) => {
      await d.app.sleep(15_000);
      const leader = d.leader as Pod;
      const [kept, third] = d.running.filter((pod) => pod !== leader) as [Pod, Pod];
      await Promise.all([disturb(d, kept), d.stop(third)]);
      await d.app.sleep(4000);
      await d.stop(leader);
      await releaseBadPods(d, false);
    };
    await deploy(1, scenario, { ...PLAIN, replicas: 3 });
  },
  NO_TIMEOUT,
);

test(
  'retry does not run firings that the voters refuse',
  async () => {
    const scenario = async (d: Deployment) => {
      for (const pod of d.running) d.crash(pod);
      for (const pod of [...d.pods]) d.remove(pod);
      const runs = d.service.runs.length;
      // The firings that become due meanwhile are claimed when the new quorum is founded.
      const first = d.start();
      await d.app.sleep(1000);
      d.start();
      await pause(d.app, first, 30_000);
      await d.app.sleep(15_000);
      expect(d.service.runs.length).toBeGreaterThan(runs);
    };
    const job = { cron: '*/5 * * * * *', options: { retry: true }, run: async () => {} };
    for (const seed of [1, 2, 3]) await deploy(seed, scenario, { ...PLAIN, replicas: 2, job });
  },
  NO_TIMEOUT,
);
