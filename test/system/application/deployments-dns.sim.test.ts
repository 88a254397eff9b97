/** Deployments behind dual-stack names, and behind DNS that fails or hangs. `SEEDS=n` runs more random ones. */
import { describe, expect, test } from 'vitest';
import { RUN_SEED, tries } from '../../support/effort.js';
import type { Deployment } from './deployments/deployment.js';
import { deploy, randomEpisodes } from './deployments/plan.js';
import { type Pod, SLOW } from './deployments/service.js';

const { SEEDS = tries(10) } = process.env;
const NO_TIMEOUT = 0;
const PLAIN = { seed: 'all', autoRecover: false, lagMs: 0, reusesAddresses: false, skewMs: 0, leaseMs: 2000 } as const;

const warningsOf = (d: Deployment) => d.running.flatMap(({ warnings }) => warnings).join('\n');

function removeAll(d: Deployment): void {
  for (const pod of d.running) d.crash(pod);
  for (const pod of [...d.pods]) d.remove(pod);
}

test.each(['dual-stack', 'mixed'] as const)(
  'random deployments with %s names stay safe and recover',
  async (names) => {
    for (let n = 0; n < Number(SEEDS); n++) await deploy(RUN_SEED + n, randomEpisodes, { seed: 'all', names });
  },
  NO_TIMEOUT,
);

describe.each(['dual-stack', 'mixed'] as const)('with %s names', { timeout: NO_TIMEOUT }, (names) => {
  test.each(['drops', 'refuses'])('no quorum is founded across a partition that %s', async (how) => {
    const scenario = async (d: Deployment) => {
      const { partitions, network } = d.app.world;
      removeAll(d);
      const [, other] = [d.start(), d.start()];
      if (how === 'drops') partitions.add(new Set([other]));
      else network.firewall(other.index, { datagrams: 'drop', connections: 'refuse' });
      await d.app.sleep(40_000);
      expect(d.running.map((pod) => pod.inspect(() => pod.election?.voters))).toEqual([[], []]);
      partitions.clear();
      network.firewall(other.index, undefined);
      expect(await d.until(() => d.leader, 30_000)).toBe(true);
      expect(warningsOf(d)).not.toMatch(/second quorum/);
    };
    await deploy(1, scenario, { ...PLAIN, replicas: 1, names });
  });

  test('autoRecover does not take a cut-off replica for stopped', async () => {
    const scenario = async (d: Deployment) => {
      await d.app.sleep(40_000);
      d.app.world.partitions.add(new Set(d.running.slice(1, 2)));
      await d.app.sleep(60_000);
      expect(warningsOf(d)).not.toMatch(/recovering/);
    };
    for (const replicas of [2, 3]) await deploy(1, scenario, { ...PLAIN, replicas, autoRecover: true, names });
  });
});

describe.each(['fails', 'hangs'] as const)('while DNS %s', { timeout: NO_TIMEOUT }, (outage) => {
  const setup = { ...PLAIN, replicas: 3, autoRecover: true, names: 'pods' } as const;

  test('no call fails, and the log names DNS', async () => {
    const scenario = async (d: Deployment) => {
      await d.app.sleep(20_000);
      const { elections, locksLost } = d.service;
      const outcomes: string[] = [];
      d.dns.outage = outage;
      for (let second = 0; second < 60; second++) {
        for (const from of d.running) {
          for (const { cluster } of d.running.filter((to) => to !== from)) {
            // So that each call needs a new connection.
            if (second % 10 === 0) for (const socket of from.sockets) socket.reset();
            const call = () => from.cluster.request(cluster.id, SLOW, 0, { timeoutMs: 4000 }).then(() => 'ok', String);
            from.spawn(async () => void outcomes.push(await call()));
          }
        }
        await d.app.sleep(1000);
      }
      await d.until(() => outcomes.length === 360, 5000);
      expect(outcomes).toEqual(Array(360).fill('ok'));
      expect(d.service).toMatchObject({ elections, locksLost });
      expect(warningsOf(d)).toMatch(/DNS gives no answer/);
      expect(warningsOf(d)).not.toMatch(/allow UDP/);
      expect(d.dns.pendingMax).toBe(1);
    };
    await deploy(1, scenario, setup);
  });

  test('members that have just met can call each other', async () => {
    const scenario = async (d: Deployment) => {
      // DNS lists only the old pods, so the new ones learn of each other by gossip.
      await d.app.sleep(15_000);
      d.cacheLagsMs = [10_000];
      const pods = [...d.running, ...Array.from({ length: 9 }, () => d.start())];
      await d.until(() => pods.every((pod) => pod.inspect(() => pod.cluster?.members().length === 12)), 10_000);
      await d.app.sleep(100);
      d.dns.outage = outage;
      const outcomes: string[] = [];
      for (const from of pods) {
        for (const { cluster } of pods.filter((to) => to !== from)) {
          const call = () => from.cluster.request(cluster.id, SLOW, 0, { timeoutMs: 4000 }).then(() => 'ok', String);
          from.spawn(async () => void outcomes.push(await call()));
        }
      }
      await d.until(() => outcomes.length === 132, 5000);
      expect(outcomes).toEqual(Array(132).fill('ok'));
    };
    await deploy(1, scenario, setup);
  });

  test('a pod moves, and is found once DNS is back', async () => {
    const scenario = async (d: Deployment) => {
      await d.app.sleep(20_000);
      d.dns.outage = outage;
      const old = d.running[0] as Pod;
      await d.stop(old);
      const moved = Object.assign(d.start(), { hostname: old.hostname });
      await d.app.sleep(30_000);
      expect(moved.cluster.address).toBe(old.cluster.address);
      d.dns.outage = undefined;
      const votes = () => d.leader?.election?.voters.includes(moved.cluster.id);
      expect(await d.until(votes, 30_000)).toBe(true);
    };
    await deploy(1, scenario, setup);
  });

  test('voters do not recover from an old list', async () => {
    const scenario = async (d: Deployment) => {
      // The survivor's last answer lists only itself.
      await d.app.sleep(20_000);
      const [kept] = d.running as [Pod];
      d.cacheLagsMs = [15_000];
      await d.whenReady([d.start(), d.start()]);
      d.dns.outage = outage;
      await d.app.sleep(40_000);
      expect(kept.election?.voters.length).toBe(3);
      d.app.world.partitions.add(new Set([kept]));
      await d.app.sleep(60_000);
      expect(warningsOf(d)).not.toMatch(/recovering/);
    };
    await deploy(1, scenario, { ...setup, replicas: 1, names: 'dual-stack' });
  });
});
