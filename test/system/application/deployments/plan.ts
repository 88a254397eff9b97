/** A random deployment: it starts, goes through some episodes, and must work again in time after each. */
import { Application, sleep } from '../application.js';
import { run } from '../simulate.js';
import { Deployment, PROBE_MS, type Setup } from './deployment.js';
import { between, EPISODES, oneOf, type Promised, WITHOUT_SURGE } from './episodes.js';
import { JOB_EVERY_MS, LOCK_EVERY_MS } from './service.js';

/** With a majority, there is a leader again within this many leases. */
const LEASES = 5;
/** In a graceful deploy, a lock or the leadership is free for at most this long. */
const HANDOVER_MS = 3000;
/** A dead voter keeps the third seat for this many leases. Until then, one more crash loses the majority. */
const SEAT_LEASES = 60;
/** The default, for which a recovery and the lock of a crashed holder wait. */
const SESSION_MS = 15_000;
/** How long members may take to declare a crashed pod dead, or to meet again after a cut. */
const MEMBERSHIP_MS = 15_000;
/** With `autoRecover`, a voter that DNS omits counts as gone once it has been known for this long. */
const UNLISTED_MS = 30_000;

function randomSetup({ random }: Application): Setup {
  const pick = <T>(...items: T[]) => items[random.below(items.length)] as T;
  const seed = pick('all', 'all', 'all', 'all', 'ready', 'ready', 'balancer') as Setup['seed'];
  const runMs = pick(50, 50, 3000);
  return {
    replicas: pick(1, 2, 3),
    seed,
    autoRecover: seed === 'all' && pick(true, true, false),
    lagMs: pick(0, random.below(2000), random.below(10_000)),
    reusesAddresses: seed === 'balancer' || pick(true, false),
    skewMs: pick(0, 0, 4900),
    job: {
      cron: `*/${JOB_EVERY_MS / 1000} * * * * *`,
      options: { retry: pick(false, false, true) },
      run: () => sleep(runMs),
    },
  };
}

/** Starts a deployment, and runs a scenario when it works. @throws if a guarantee is violated. */
export async function deploy(
  seed: number,
  scenario: (d: Deployment) => Promise<unknown>,
  { leaseMs, ...given }: Partial<Setup> & { leaseMs?: number } = {},
): Promise<Deployment> {
  const app = new Application(seed, { workloads: [] });
  const d = new Deployment(app, { ...randomSetup(app), ...given });
  d.leaseMs = leaseMs ?? oneOf(d, [2000, 2000, 5000]);
  await run(app, async () => {
    app.log(`setup: ${JSON.stringify(d.setup)}`);
    await Promise.all(
      Array.from({ length: d.setup.replicas }, () => app.sleep(between(d, 0, 500)).then(() => d.start())),
    );
    await expectService(d, 'the start', d.setup.lagMs + MEMBERSHIP_MS + LEASES * d.leaseMsMax);
    await scenario(d);
  });
  return d;
}

/** One episode, or sometimes two. `EPISODE=name` selects their kind. */
export async function randomEpisodes(d: Deployment): Promise<void> {
  const names = Object.keys(d.isFixed ? WITHOUT_SURGE : EPISODES) as (keyof typeof EPISODES)[];
  const wanted = names.find((name) => name === process.env.EPISODE);
  for (let left = oneOf(d, [1, 1, 2]); left > 0; left--) await playEpisode(d, wanted ?? oneOf(d, [...names, 'storm']));
  await d.service.schedules.expectIdle();
}

async function playEpisode(d: Deployment, name: keyof typeof EPISODES): Promise<void> {
  const { app, setup } = d;
  await expectVoters(d);
  await app.sleep(between(d, 0, 2000));
  const episode = EPISODES[name](d);
  const what = `${name} (${setup.replicas} replicas, seed ${setup.seed}${setup.autoRecover ? ', autoRecover' : ''})`;
  app.log(`=== ${what} begins, and the guide promises: ${episode.promised}`);
  let ledMs = app.nowMs;
  const stop = d.watch(() => {
    if (episode.promised !== 'steady' || d.leader) ledMs = app.nowMs;
    else if (app.nowMs - ledMs > LEASES * d.leaseMsMax + PROBE_MS) app.fail(`${what}: no leader for ${LEASES} leases`);
  });
  // The lock may still pass to a waiter of a pod that crashed in the previous episode.
  const isCalm = d.service.disturbedMs < Math.max(0, app.nowMs - 2 * SESSION_MS);
  await (episode.handsOver && isCalm ? expectHandovers(d, what, episode.play) : episode.play());
  app.log(`=== ${name} is over`);
  if (episode.promised === 'operator') await operate(d);
  await expectService(d, what, limitOf(d, episode.promised));
  await expectProgress(d, what);
  stop();
}

/** Runs a graceful deploy, in which the leadership and each lock must pass on promptly. */
export async function expectHandovers(d: Deployment, what: string, play: () => Promise<unknown>): Promise<void> {
  const vacancies = Object.entries(d.service.vacancies);
  for (const [, vacancy] of vacancies) vacancy.reset();
  await play();
  await d.until(() => vacancies.every(([, { isTaken }]) => isTaken), 2 * SESSION_MS);
  for (const [name, { longestMs }] of vacancies)
    if (longestMs > HANDOVER_MS) d.app.fail(`${what}: nobody had the ${name} for ${Math.round(longestMs)} ms`);
}

/** How long after an episode there is a leader, and a free lock is granted. */
function limitOf(d: Deployment, promised: Promised): number {
  const { lagMs, autoRecover } = d.setup;
  const leasesMs = LEASES * d.leaseMsMax;
  if (promised === 'steady') return leasesMs;
  return lagMs + (autoRecover ? UNLISTED_MS : 0) + MEMBERSHIP_MS + leasesMs + SESSION_MS + 1.25 * d.leaseMsMax;
}

/** When the faults are over, an operator confirms that the missing voters have stopped. */
async function operate(d: Deployment): Promise<void> {
  const { app } = d;
  const knowsAll = ({ cluster }: (typeof d.running)[number]) =>
    d.running.every((other) => cluster?.member(other.cluster?.id)?.state === 'alive');
  await app.sleep(between(d, 0, 10_000));
  // A pod that DNS does not tell about the others cannot join. The operator then uses a ready one.
  await d.until(() => d.running.every((pod) => pod.inspect(() => knowsAll(pod))), d.setup.lagMs + MEMBERSHIP_MS);
  const pod = d.running.find(({ isReady }) => isReady) ?? app.pick(d.running);
  app.log(`an operator calls recover() at ${pod.name}`);
  const recover = async (one: typeof pod.election | typeof pod.locks) => {
    // Its error says to call it again.
    for (let calls = 0; calls < 3; calls++) {
      const error = await one?.recover({ confirmStopped: true }).then(
        () => {},
        (error) => error,
      );
      if (error?.code !== 'ERR_TIMEOUT') return error && Promise.reject(error);
    }
  };
  for (const one of [pod.election, pod.locks]) pod.spawn(() => recover(one));
}

/** There is a leader, and the voters grant a lock. */
async function expectService(d: Deployment, after: string, limitMs: number): Promise<void> {
  const { app } = d;
  const asking = new Set<unknown>();
  let isGranted = false;
  const works = () => {
    const pod = d.leader;
    if (pod?.locks && !isGranted && !asking.has(pod)) {
      asking.add(pod);
      pod.spawn(async () => {
        const lock = await pod.locks?.tryAcquire(`probe ${app.nowMs}`).catch(() => {});
        isGranted ||= !!lock;
        await lock?.release();
        asking.delete(pod);
      });
    }
    return pod && isGranted;
  };
  if (await d.until(works, limitMs + PROBE_MS)) app.log(`there is a leader, and locks are granted`);
  else app.fail(`${after}: ${d.leader ? 'no lock is granted' : 'no leader'} after ${limitMs / 1000} s`);
}

/** Every pod knows the leader, the job runs, and the shared lock changes hands once its holder's session has ended. */
async function expectProgress(d: Deployment, after: string): Promise<void> {
  const { app, service, setup } = d;
  const sinceMs = app.nowMs;
  const problems = () => [
    ...d.running.flatMap((pod) => (pod.inspect(() => pod.election?.leader) ? [] : `${pod.name} knows no leader`)),
    ...(service.grantedMs > sinceMs ? [] : ['the shared lock is not granted']),
    ...((service.runs.at(-1)?.startMs ?? 0) > sinceMs ? [] : ['the job does not run']),
  ];
  // A waiter of a crashed pod may get the lock before its session has ended.
  const limitMs = setup.lagMs + setup.skewMs + 2 * SESSION_MS + Math.max(JOB_EVERY_MS, LOCK_EVERY_MS);
  if (!(await d.until(() => problems().length === 0, limitMs)))
    app.fail(`${after}: ${problems().join(', ')} ${limitMs / 1000} s after the voters work again`);
}

/** The promises are for a deployment whose replicas all vote. That takes their start-up time, and a change of voters. */
async function expectVoters(d: Deployment): Promise<void> {
  const areVoters = () => {
    const names = d.running.map(({ cluster }) => (d.isFixed ? cluster?.address : cluster?.id));
    const isKnown = (voters: readonly string[] = []) =>
      names.every((name) => voters.includes(name)) && voters.length === names.length;
    return d.running.every((pod) => pod.isReady && isKnown(pod.election?.voters) && isKnown(pod.locks?.voters));
  };
  const limitMs = d.setup.lagMs + MEMBERSHIP_MS + 10_000 + (LEASES + SEAT_LEASES) * d.leaseMsMax;
  if (!(await d.until(areVoters, limitMs))) d.app.fail(`the voters are not the running pods after ${limitMs / 1000} s`);
}
