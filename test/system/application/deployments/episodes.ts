/** What happens to a deployment, each with random sizes and times, and with what the voter guide promises for it. */
import * as conditions from '../conditions.js';
import { type Deployment, PROBE_MS } from './deployment.js';
import { type Pod, SLOW } from './service.js';

/**
 * - `steady`: a majority survives, so there is never a long time without a leader.
 * - `recovers`: everything works again by itself when the episode is over.
 * - `operator`: it may need `recover()`.
 */
export type Promised = 'steady' | 'recovers' | 'operator';

/**
 * Makes its random choices. The episode is over when `play` resolves, whose own choices may lower `promised`.
 * `handsOver`: pods only stop gracefully, and others are ready to take over.
 */
type Episode = (d: Deployment) => { promised: Promised; handsOver?: boolean; play(): Promise<unknown> };

export const between = (d: Deployment, min: number, max: number) => min + d.app.random.below(max - min + 1);
export const oneOf = <T>(d: Deployment, items: readonly T[]) => items[d.app.random.below(items.length)] as T;
const wait = (d: Deployment, min: number, max: number) => d.app.sleep(between(d, min, max));
const times = <T>(length: number, make: () => T) => Array.from({ length }, make);
const victimOf = (d: Deployment) => oneOf(d, [d.leader, undefined]) ?? oneOf(d, d.running);

/** Voters are lost, and nothing at their addresses proves it. Fixed voters start again when all are back. */
const withoutProof = (d: Deployment): Promised => (d.setup.autoRecover || d.isFixed ? 'recovers' : 'operator');

/** Crashes a pod. After a while its container restarts, or a new pod replaces it. */
async function crashAndReturn(d: Deployment, pod: Pod, inPlace: boolean, downMs = between(d, 0, 6000)): Promise<Pod> {
  d.crash(pod, inPlace ? 'kill' : oneOf(d, ['kill', 'powerOff'] as const));
  await d.app.sleep(downMs);
  if (!inPlace) d.remove(pod);
  else while (d.hidesQuorum(pod)) await d.app.sleep(PROBE_MS);
  return d.start(inPlace ? pod : undefined);
}

/** Half of the releases change `leaseMs`. */
function release(d: Deployment): void {
  d.leaseMs = oneOf(d, [d.leaseMs, oneOf(d, [1000, 2000, 5000])]);
}

async function replace(d: Deployment, old: Pod, surges: boolean): Promise<void> {
  if (!surges) await d.stop(old).then(() => wait(d, 0, 2000));
  await d.whenReady([d.start()]);
  await wait(d, 0, 2000);
  if (surges) await d.stop(old);
}

const crashLoop: Episode = (d) => {
  const { replicas } = d.setup;
  const inPlace = oneOf(d, [true, false]);
  return {
    promised: replicas === 3 ? 'steady' : inPlace || replicas === 1 ? 'recovers' : withoutProof(d),
    async play() {
      let pod = await crashAndReturn(d, victimOf(d), inPlace);
      for (let more = between(d, 0, 3); more > 0; more--) {
        await wait(d, 100, oneOf(d, [3000, 14_000]));
        pod = await crashAndReturn(d, pod, inPlace);
      }
    },
  };
};

/** The pods of a release crash 2 s after each start, until it is rolled back. */
const badRelease: Episode = (d) => {
  const episode: ReturnType<Episode> = {
    promised: 'steady',
    async play() {
      const { replicas } = d.setup;
      const makesRoom = replicas > 1 && oneOf(d, [true, false]);
      if (makesRoom) await d.stop(victimOf(d));
      const loop = async () => {
        let pod: Pod | undefined;
        for (let starts = between(d, 1, 3); starts > 0; starts--) {
          await wait(d, 0, 3000);
          while (pod && d.hidesQuorum(pod)) await d.app.sleep(PROBE_MS);
          pod = d.start(pod);
          await d.app.sleep(2000);
          d.crash(pod);
        }
        await wait(d, 0, 3000);
        d.remove(pod as Pod);
      };
      const pods = between(d, 1, replicas);
      // The guide's exception: the previous episode had a third replica, so this release replaces two of three.
      if (pods >= 2 && d.running.length === 1 && d.hadThree) {
        episode.promised = withoutProof(d);
        d.app.log(`the release replaces two of three replicas, and the guide promises: ${episode.promised}`);
      }
      await Promise.all(times(pods, loop));
      if (makesRoom) d.start();
    },
  };
  return episode;
};

const blueGreen: Episode = (d) => ({
  promised: 'steady',
  handsOver: true,
  async play() {
    const blue = d.running;
    release(d);
    await d.whenReady(times(d.setup.replicas, () => d.start()));
    await wait(d, 0, oneOf(d, [1000, 12_000]));
    await Promise.all(blue.map((pod) => wait(d, 0, 200).then(() => d.stop(pod))));
  },
});

const rollingUpdate: Episode = (d) => {
  const surges = !d.isFixed && oneOf(d, [true, false]);
  const handsOver = surges || d.setup.replicas > (d.isFixed ? 2 : 1);
  return {
    promised: handsOver ? 'steady' : 'recovers',
    handsOver,
    async play() {
      release(d);
      for (const old of d.app.random.sample(d.running, d.running.length)) await replace(d, old, surges);
    },
  };
};

/** A rollout lowers `leaseMs`, and the leader is cut off while it is the last pod with the old value. */
const shorterLease: Episode = (d) => ({
  promised: d.setup.replicas === 3 ? 'steady' : 'recovers',
  async play() {
    const { leader = victimOf(d) } = d;
    d.leaseMs = 1000;
    for (const old of d.running) if (old !== leader) await replace(d, old, false);
    await wait(d, 0, 4000);
    await pauseOrCut(d, leader, false);
  },
});

/** A request in flight keeps `leave()` from finishing until SIGKILL. */
const killDuringLeave: Episode = (d) => {
  const graceMs = between(d, 0, 3 * d.leaseMsMax);
  return {
    promised: graceMs >= d.leaseMsMax || d.setup.replicas === 3 ? 'steady' : withoutProof(d),
    async play() {
      const [old, next] = [victimOf(d), d.start()];
      await d.whenReady([next]);
      next.spawn(() => next.cluster.request(old.cluster.id, SLOW, 60_000, { timeoutMs: 60_000 }).catch(() => {}));
      await wait(d, 50, 2000);
      await d.stop(old, graceMs);
    },
  };
};

/** The guide allows at most halving `leaseMs` in one update. */
const leasesAreClose = (d: Deployment) => d.running.every(({ leaseMs }) => leaseMs <= 2 * d.leaseMs);

const crashBesideUpdate: Episode = (d) => ({
  promised: d.setup.replicas === 3 && leasesAreClose(d) && !d.distrustsPod ? 'steady' : withoutProof(d),
  async play() {
    const [crashed, old = d.start()] = d.app.random.sample(d.running, 2) as [Pod, Pod?];
    await Promise.all([
      wait(d, 0, 4000).then(() => crashAndReturn(d, crashed, oneOf(d, [true, false]))),
      wait(d, 0, 2000).then(() => (d.setup.replicas > 1 ? replace(d, old, true) : d.stop(old))),
    ]);
  },
});

const majorityCrash: Episode = (d) => {
  const inPlace = oneOf(d, [true, false]);
  const episode: ReturnType<Episode> = {
    promised: inPlace ? 'recovers' : withoutProof(d),
    async play() {
      const { replicas, seed } = d.setup;
      const victims = d.app.random.sample(d.running, Math.min(2, replicas));
      await Promise.all(victims.map((pod) => wait(d, 0, 500).then(() => crashAndReturn(d, pod, inPlace))));
      // The first new pod has met the old quorum. Without a surviving voter, a recovery needs both pods in `join`.
      if (seed === 'ready' && replicas === 2 && d.running.some(({ isReady }) => isReady)) {
        episode.promised = 'operator';
        d.app.log(`DNS omits a pod that is not ready, and the guide promises: ${episode.promised}`);
      }
    },
  };
  return episode;
};

const fullRestart: Episode = (d) => ({
  promised: 'recovers',
  async play() {
    const crashes = oneOf(d, [true, false]);
    const all = d.running;
    if (crashes) for (const pod of all) d.crash(pod);
    await Promise.all(all.map((pod) => d.stop(pod)));
    release(d);
    await Promise.all(all.map(() => wait(d, 0, 500).then(() => d.start())));
  },
});

async function pauseOrCut(
  d: Deployment,
  pod = victimOf(d),
  pauses = oneOf(d, [true, false]),
  ms = between(d, 500, oneOf(d, [6000, 25_000])),
): Promise<void> {
  if (!pod) return;
  d.service.disturbedMs = Math.max(d.service.disturbedMs, d.app.nowMs + ms);
  pod.faults++;
  await (pauses ? conditions.pause(d.app, pod, ms) : conditions.partition(d.app, [pod], ms));
  pod.faults--;
}

const outage: Episode = (d) => ({
  promised: d.setup.replicas === 3 ? 'steady' : 'recovers',
  play: () => pauseOrCut(d),
});

/** Two pods are replaced while DNS lags. The third is cut off while a lookup may still list only itself. */
export async function cutBehindStaleDns(d: Deployment, cacheLagsMs: readonly number[], gapMs: number): Promise<void> {
  const { app, setup } = d;
  await d.whenReady(times(3 - d.running.length, () => d.start()));
  await app.sleep(Math.max(...cacheLagsMs));
  d.cacheLagsMs = cacheLagsMs;
  const [kept, ...others] = d.running as [Pod, ...Pod[]];
  for (const pod of others) await d.stop(pod);
  await app.sleep(gapMs);
  const added = times(2, () => d.start());
  await app.sleep(12_000);
  await pauseOrCut(d, kept, false, 40_000);
  d.cacheLagsMs = [setup.lagMs];
  await d.until(() => d.running.every((pod) => pod.inspect(() => pod.election?.leader)), 40_000);
  for (const pod of added.slice(setup.replicas - 1)) await d.stop(pod);
}

const staleDns: Episode = (d) => {
  const lagMs = between(d, 20_000, 29_000);
  return {
    promised: 'recovers',
    play: () => cutBehindStaleDns(d, oneOf(d, [[lagMs], [0, lagMs]]), between(d, 8000, 16_000)),
  };
};

async function dropUdp(d: Deployment): Promise<void> {
  const { network } = d.app.world;
  d.app.log('UDP is dropped');
  d.dropsUdp = true;
  for (const { index } of d.pods) network.firewall(index, conditions.FIREWALLS.UDP);
  await wait(d, 3000, 20_000);
  d.dropsUdp = false;
  for (const { index } of d.pods) network.firewall(index, undefined);
  d.app.log('UDP passes again');
}

const udpDropped: Episode = (d) => ({
  promised: 'steady',
  async play() {
    const { elections, locksLost } = d.service;
    await dropUdp(d);
    if (d.service.elections > elections) d.app.fail('the leader changed while UDP was dropped');
    if (d.service.locksLost > locksLost) d.app.fail('a lock was lost while UDP was dropped');
  },
});

/** A change or a crash, with pauses, cuts and dropped UDP at the same time. */
const storm: Episode = (d) => {
  const changes = [crashLoop, rollingUpdate, majorityCrash, ...(d.isFixed ? [] : [badRelease, blueGreen])];
  const { play } = oneOf(d, changes)(d);
  const faults = times(between(d, 1, 3), () => oneOf(d, [pauseOrCut, pauseOrCut, pauseOrCut, dropUdp]));
  return {
    promised: withoutProof(d),
    async play() {
      d.service.disturbedMs = Number.POSITIVE_INFINITY;
      await Promise.all([play(), ...faults.map((fault) => wait(d, 0, 12_000).then(() => fault(d)))]);
      d.service.disturbedMs = d.app.nowMs;
    },
  };
};

/** Fixed voters have no addresses for additional pods. */
export const WITHOUT_SURGE = { crashLoop, rollingUpdate, majorityCrash, fullRestart, outage, udpDropped, storm };
export const EPISODES = {
  ...WITHOUT_SURGE,
  badRelease,
  blueGreen,
  killDuringLeave,
  crashBesideUpdate,
  shorterLease,
  staleDns,
};
