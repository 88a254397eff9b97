/** Voter names as users type them match member ids and addresses, and errors name the missing voters. */
import { expect, test } from 'vitest';
import { type Cluster, createCluster } from '../../../src/index.js';
import { createElection } from '../../../src/modules/election/index.js';
import { createLocks } from '../../../src/modules/lock/index.js';
import { absentVoters, findMember } from '../../../src/modules/quorum/names.js';
import { createMemoryNetwork } from '../../../src/transport/memory.js';

const IDS = [1, 2, 3].map((n) => `01900000-0000-7000-8000-00000000abc${n}`);

async function members(count: number) {
  const network = createMemoryNetwork();
  const clusters: Cluster[] = [];
  for (let i = 0; i < count; i++) {
    const transport = network.transport({ address: `127.0.0.1:${i + 1}` });
    const cluster = await createCluster({ transport, id: IDS[i] as string, preset: 'local' });
    if (clusters[0]) await cluster.join(clusters[0].address);
    clusters.push(cluster);
  }
  const close = async () => void (await Promise.all(clusters.map((cluster) => cluster.close())));
  return { clusters, [Symbol.asyncDispose]: close };
}

test.each([[['localhost:1', ':2', ' 127.0.0.1:3\n']], [IDS.map((id) => ` ${id.toUpperCase()}`)]])(
  'locks and elections with the voters %j',
  async (voters) => {
    await using all = await members(3);
    const locks = await Promise.all(all.clusters.map((cluster) => createLocks(cluster, { voters, leaseMs: 200 })));
    const elections = await Promise.all(
      all.clusters.map((cluster) => createElection(cluster, { name: 'e', voters, leaseMs: 200 })),
    );
    const lock = await locks[1]?.acquire('l', { timeoutMs: 10_000 });
    expect(lock?.token).toBeGreaterThan(0);
    // On a busy machine the short lease can lapse, so find the leader at each attempt.
    const knowsLeader = () => {
      const id = IDS[elections.findIndex((one) => one.isLeader())];
      return elections.map((one) => id !== undefined && one.leader?.member?.id === id);
    };
    await expect.poll(knowsLeader, { timeout: 20_000 }).toEqual([true, true, true]);
  },
);

test('reports an unknown voter with the members’ names', async () => {
  await using all = await members(2);
  const [cluster] = all.clusters as [Cluster];
  const voters = ['127.0.0.1:1', '127.0.0.1:2', 'b:3'];
  const missing =
    'no member is named b:3, and the members are 127.0.0.1:1, 127.0.0.1:2. All voters must be running to elect the first leader';
  const locks = await createLocks(cluster, { voters, leaseMs: 200 });
  await expect(locks.acquire('l', { timeoutMs: 500 })).rejects.toMatchObject({
    code: 'ERR_NO_QUORUM',
    message: `lock l: a majority of the voters did not respond in time; ${missing}`,
  });
  const election = await createElection(cluster, { name: 'e', voters, leaseMs: 200 });
  await expect(election.changeVoters(['127.0.0.1:1'], { timeoutMs: 300 })).rejects.toThrow(missing);
  expect(absentVoters(cluster, voters.slice(0, 2))).toBe('');
});

test('an election that nobody can win logs the cause', async () => {
  const lines: string[] = [];
  const logger = { debug() {}, info() {}, warn: (line: string) => lines.push(line), error() {} };
  const transport = createMemoryNetwork().transport({ address: 'a:1' });
  await using cluster = await createCluster({ transport, logger });
  await createElection(cluster, { name: 'e', voters: ['a:1', 'b:2'], leaseMs: 100 });
  await expect
    .poll(() => lines, { timeout: 5000 })
    .toEqual([
      'isogossip: quorum "election e" has no leader; no member is named b:2, and the members are a:1. All voters must be running to elect the first leader',
    ]);
});

test.each([[['127.0.0.1:1', 'localhost:1']], [[IDS[0], IDS[0]?.toUpperCase()]]])('%j is one voter', async (voters) => {
  await using all = await members(1);
  await expect(createLocks(all.clusters[0] as Cluster, { voters: voters as string[] })).rejects.toThrow(
    'lists the same member twice',
  );
});

test('prefers the newer of two live members at one address', () => {
  const known = ['crashed', 'restarted'].map((id) => ({ id, address: 'a:1', state: 'alive' }));
  const cluster = { member: () => undefined, members: () => known } as unknown as Cluster;
  expect(findMember(cluster, 'a:1')?.id).toBe('restarted');
});
