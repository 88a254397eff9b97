/** Automatic voters, firings and lock queries beside voters of the release, over real sockets. */
import { networkInterfaces } from 'node:os';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { ClusterOptions } from '../../../src/index.js';
import { type DialFunction, dialTcp } from '../../../src/transport/socket/dial.node.js';
import { freePort } from '../../support/io/free-port.js';
import { contendForLocks } from './contend.js';
import { bothWays, describeReleases, today, type Version } from './versions.js';

const leaseMs = 300;
const hasIpv6 = Object.values(networkInterfaces()).some((list) => list?.some(({ address }) => address === '::1'));
const SOON = { timeout: 20_000 };
const SOON_MS = { timeoutMs: 20_000 };

async function start(version: Version, options: Partial<ClusterOptions> = {}) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const cluster = await version['.'].createCluster({ transport, preset: 'local', logger, ...options });
  onTestFinished(() => cluster.close());
  return cluster;
}

await describeReleases('voters beside a release', (released) => {
  test.each(bothWays(released))(
    'a $name voter accepts the batches of both',
    { timeout: 30_000 },
    async (own, other) => {
      const voter = await start(own);
      const client = await start(other);
      await client.join(voter.address);
      const options = { voters: [voter.address] };
      const both = [
        { version: own, locks: await own['./lock'].createLocks(voter, options) },
        { version: other, locks: await other['./lock'].createLocks(client, options) },
      ];
      await contendForLocks(expect, both, 200);
    },
  );

  test('its other voters under the same name are reported', { timeout: 30_000 }, async () => {
    const old = await start(released);
    const cluster = await start(today, { tags: ['api'] });
    await old.join(cluster.address);
    for (const name of ['fixed', 'automatic'])
      await released['./election'].createElection(old, { name, voters: [old.address], leaseMs });
    const { createElection } = today['./election'];
    await createElection(cluster, { name: 'fixed', voters: [cluster.address], leaseMs });
    await expect
      .poll(() => cluster.health().reasons.join(), SOON)
      .toMatch(/"fixed": .* uses this name with the voters/);

    const joiner = await start(today, { tags: ['api'], join: old.address });
    await joiner.join(joiner.address);
    const blocked = await createElection(joiner, { name: 'automatic', voters: { tag: 'api', expect: 1 }, leaseMs });
    const free = await createElection(joiner, { name: 'free', voters: { tag: 'api', expect: 1 }, leaseMs });
    await expect.poll(() => joiner.health().reasons.join(), SOON).toMatch(/"automatic": .* a fixed list of voters/);
    await expect.poll(() => free.isLeader(), SOON).toBe(true);
    expect(blocked.leader).toBeUndefined();
  });
});

await describeReleases('automatic voters of both versions', (released) => {
  async function replica(version: Version, seed: string | undefined, expected: number, lease = leaseMs) {
    const cluster = await start(version, { tags: ['api'], ...(seed && { join: seed }) });
    const options = { voters: { tag: 'api', expect: expected }, leaseMs: lease };
    const locks = await version['./lock'].createLocks(cluster, options);
    const election = await version['./election'].createElection(cluster, { name: 'first', ...options });
    return { version, cluster, locks, election };
  }
  type Replica = Awaited<ReturnType<typeof replica>>;

  /** Waits until all replicas vote and name one leader. */
  async function settled(all: Replica[]): Promise<void> {
    const sizes = () => all.flatMap(({ locks, election }) => [locks.voters.length, election.voters.length]);
    await expect.poll(sizes, SOON).toEqual(all.flatMap(() => [all.length, all.length]));
    const leaders = () => [...new Set(all.map(({ election }) => election.leader?.token))];
    await expect.poll(leaders, SOON).toEqual([expect.any(Number)]);
    await expect.poll(() => all.map(({ cluster }) => cluster.health().ready), SOON).toEqual(all.map(() => true));
  }

  test.each(bothWays(released))(
    'keep their locks while $name replicas are replaced',
    { timeout: 90_000 },
    async (before, after) => {
      // All replicas share this process, and a pause longer than the lease would count as a failure of all.
      const lease = 1000;
      const all = [await replica(before, undefined, 1, lease)];
      const seed = () => all[0]?.cluster.address;
      while (all.length < 3) all.push(await replica(before, seed(), 3, lease));
      let token = 0;
      for (let replaced = 0; replaced < 3; replaced++) {
        await settled(all);
        const holder = all.at(-1) as Replica;
        const held = await holder.locks.acquire('held', SOON_MS);
        await all.shift()?.cluster.leave();
        all.push(await replica(after, seed(), 3, lease));
        await settled(all);
        for (const { locks } of all) {
          expect(await locks.holder('held', SOON_MS)).toMatchObject({ token: held.token });
          const lock = await locks.acquire('job', SOON_MS);
          expect(lock.token).toBeGreaterThan(token);
          token = lock.token;
          await lock.release();
        }
        await held.release();
      }
    },
  );

  test.each(bothWays(released))(
    'need no operator when all $name replicas leave right after their successors start',
    { timeout: 90_000 },
    async (before, after) => {
      // A leave waits five leases for its handover, and a busy host needs more than 1.5 s for this one.
      const lease = 2000;
      const old = [await replica(before, undefined, 1, lease)];
      const seed = old[0]?.cluster.address;
      while (old.length < 3) old.push(await replica(before, seed, 3, lease));
      await settled(old);
      const fresh: Replica[] = [];
      while (fresh.length < 3) fresh.push(await replica(after, seed, 3, lease));
      const held = await (fresh[0] as Replica).locks.acquire('held', SOON_MS);
      await Promise.all(old.map(({ cluster }) => cluster.leave()));
      await settled(fresh);
      expect(await fresh[1]?.locks.holder('held', SOON_MS)).toMatchObject({ token: held.token });
    },
  );

  test('a released replica follows a recovery', { timeout: 60_000 }, async () => {
    const all = [await replica(released, undefined, 1)];
    const seed = all[0]?.cluster.address;
    while (all.length < 4) all.push(await replica(today, seed, 4));
    await settled(all);
    const token = await vi.waitUntil(() => all[0]?.election.leader?.token, SOON);
    await Promise.all(all.splice(2).map(({ cluster }) => cluster.leave({ timeoutMs: 0 })));
    await expect.poll(() => all[0]?.election.leader?.token, SOON).toBeGreaterThan(token + 1000);
    const recoveries = all.map(({ election }) => election.stats().recoveries ?? 0);
    expect(recoveries.sort()).toEqual([0, 1]);
  });

  test.each(bothWays(released))(
    'run each firing once under a $name leader',
    { timeout: 40_000 },
    async (first, second) => {
      const leader = await replica(first, undefined, 1);
      const all = [leader, await replica(second, leader.cluster.address, 2)];
      const runs: number[] = [];
      const schedule = ({ version, locks }: Replica, name: string, run: (atMs: number) => void) =>
        version['./schedule'].once(locks, name, '* * * * * *', ({ at }) => run(Number(at)));
      let hasRunAlone = false;
      for (const one of all) schedule(one, 'shared', (atMs) => runs.push(atMs));
      schedule(all[1] as Replica, 'alone', () => (hasRunAlone = true));
      await expect.poll(() => hasRunAlone && runs.length >= 3, SOON).toBe(true);
      expect(new Set(runs).size).toBe(runs.length);
    },
  );
});

await describeReleases('a dual-stack name beside a release', (released) => {
  async function replica(version: Version, ports: number[], at: number, ipv6: string) {
    const resolver = { lookupIp: async () => ['127.0.0.1', ipv6], lookupSrv: async () => [] };
    // Only loopback is dialled, so the other host stays unreachable.
    const dial: DialFunction = (to, signal) =>
      to.host === ipv6 ? Promise.reject(new Error('cut')) : dialTcp(to, signal);
    const isCut = ipv6 !== '::1' && { dial, tcpOnly: true };
    const bind = `127.0.0.1:${ports[at]}`;
    const transport = version['./transport/socket'].socketTransport({ bind, resolver, ...isCut });
    const cluster = await start(version, { transport, tags: ['api'], join: ports.map((port) => `shop.test:${port}`) });
    const voters = { tag: 'api', expect: ports.length };
    return { cluster, election: await version['./election'].createElection(cluster, { name: 'e', voters, leaseMs }) };
  }

  async function fleet(ipv6: string) {
    const ports = [await freePort(), await freePort(), await freePort()];
    return Promise.all([today, released, released].map((version, at) => replica(version, ports, at, ipv6)));
  }

  test.skipIf(!hasIpv6)('replicas on one host elect one leader', { timeout: 30_000 }, async () => {
    const all = await fleet('::1');
    await expect.poll(() => all.map(({ election }) => election.voters.length), SOON).toEqual([3, 3, 3]);
    await expect.poll(() => all.filter(({ election }) => election.isLeader()).length, SOON).toBe(1);
  });

  test("no replica vouches for another host's address", { timeout: 30_000 }, async () => {
    const all = await fleet('2001:db8::1');
    await expect.poll(() => all[0]?.cluster.health().reasons.join(), SOON).toMatch(/db8::1\]:\d+, to which join/);
    expect(all.map(({ election }) => election.leader)).toEqual([undefined, undefined, undefined]);
  });
});
