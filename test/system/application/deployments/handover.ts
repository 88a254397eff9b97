/** Graceful deploys whose old pods stop together, or while others still drain. Nothing crashes. */
import { Random } from '../../../../src/protocol/random.js';
import type { Deployment } from './deployment.js';
import { between, oneOf } from './episodes.js';
import { deploy, expectHandovers } from './plan.js';
import { type Pod, SLOW } from './service.js';

/** At most five vote, so the others of eight may miss a change of all voters. */
const REPLICAS = [1, 2, 3, 4, 5, 8];

const shuffled = (d: Deployment, pods: readonly Pod[]) => d.app.random.sample(pods, pods.length);

/** Starts pods, and waits for their readiness probes. */
async function add(d: Deployment, count: number): Promise<void> {
  const pods = Array.from({ length: count }, () => d.start());
  const isReady = (pod: Pod) => pod.locks && pod.inspect(() => pod.cluster.health().ready);
  if (!(await d.until(() => pods.every(isReady), 30_000))) d.app.fail('new pods do not become ready');
  await d.app.sleep(oneOf(d, [0, 0, between(d, 0, 3000), between(d, 0, 12_000)]));
}

/** Sends SIGTERM to a pod that may be running a request. */
async function stop(d: Deployment, pod: Pod, requestMs: number): Promise<void> {
  const ms = oneOf(d, [0, between(d, 0, requestMs), between(d, 0, requestMs)]);
  if (ms > 0) await pod.run(() => void pod.cluster.request(pod.cluster.id, SLOW, ms).catch(() => {}));
  await d.stop(pod);
}

function stopTogether(d: Deployment, pods: readonly Pod[], requestMs: number): Promise<unknown> {
  const spreadMs = oneOf(d, [0, 0, 20, 200, 1000, 3000]);
  return Promise.all(pods.map((pod) => d.app.sleep(between(d, 0, spreadMs)).then(() => stop(d, pod, requestMs))));
}

export const DEPLOYS = {
  async 'all old pods stop together'(d: Deployment, requestMs: number) {
    const old = d.running;
    await add(d, old.length);
    await stopTogether(d, old, requestMs);
  },
  /** As in Kubernetes, the next pods start while the old ones are still terminating. */
  async 'a rollout does not wait for old pods to exit'(d: Deployment, requestMs: number) {
    const old = shuffled(d, d.running);
    const surge = between(d, 1, 2);
    const stops: Promise<unknown>[] = [];
    while (old.length > 0) {
      const some = old.splice(0, surge);
      await add(d, some.length);
      stops.push(stopTogether(d, some, requestMs));
    }
    await Promise.all(stops);
  },
  async 'several pods stop in a scale-in'(d: Deployment, requestMs: number) {
    await add(d, between(d, d.running.length > 1 ? 0 : 1, 2));
    await stopTogether(d, shuffled(d, d.running).slice(between(d, 1, d.running.length - 1)), requestMs);
  },
};

/** Runs one deploy. @throws if nobody leads for too long. */
export async function handOver(seed: number, name: keyof typeof DEPLOYS): Promise<void> {
  const random = new Random(seed);
  const setup = {
    seed: 'all',
    autoRecover: false,
    lagMs: 0,
    reusesAddresses: false,
    skewMs: 0,
    leaseMs: 2000,
  } as const;
  const scenario = async (d: Deployment) => {
    d.app.world.network.change({ delayMs: oneOf(d, [0.3, 0.3, 3, 15]) });
    await d.until(() => Object.values(d.service.vacancies).every(({ isTaken }) => isTaken), 30_000);
    await d.app.sleep(between(d, 0, 15_000));
    await expectHandovers(d, name, () => DEPLOYS[name](d, oneOf(d, [0, 300, 1000, 1000, 4000])));
  };
  await deploy(seed, scenario, {
    ...setup,
    replicas: REPLICAS[seed % REPLICAS.length] as number,
    saveMs: random.below(2) * random.below(500),
  });
}
