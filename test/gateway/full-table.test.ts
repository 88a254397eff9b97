/** Servers join a cluster whose leaves have used up `limits.membersMax`. */
import { expect, onTestFinished, test } from 'vitest';
import type { Cluster } from '../../src/index.js';
import { createTestCluster } from '../../src/testing/index.js';

const MAX = 6;
const OPTIONS = { limits: { membersMax: MAX }, logger: {} };

async function start() {
  const cluster = await createTestCluster(2, OPTIONS);
  onTestFinished(() => cluster.close());
  const gateways = await Promise.all(
    cluster.members.map((one) => cluster.addGateway(one, { authorize: () => true, expose: '*' })),
  );
  const leaves: Cluster[] = [];
  async function addLeaves(count: number, pauseMs: number): Promise<void> {
    for (let at = 0; at < count; at++) {
      leaves.push(await cluster.addLeaf(gateways.slice(at % 2, (at % 2) + 1), OPTIONS));
      if (pauseMs > 0) await cluster.advance(pauseMs);
    }
    await cluster.advance(2000);
  }
  async function addServer(): Promise<Cluster> {
    const [server] = await Promise.all([cluster.add(), cluster.advance(5000)]);
    return server;
  }
  const connected = () => leaves.filter(({ status }) => status === 'connected');
  return { cluster, addLeaves, addServer, connected };
}

const listed = (at: Cluster) => {
  const rows = [...at.shell.core.members.all()].filter(({ id }) => id !== at.id);
  const leaves = rows.filter(({ via }) => via).length;
  return { servers: rows.length - leaves, leaves };
};

test('servers and leaves each get membersMax places', async () => {
  const { cluster, addLeaves, addServer, connected } = await start();
  await addLeaves(MAX + 2, 1000);
  for (let count = 2; count < MAX; count++) await addServer();
  expect(cluster.members.map(listed)).toEqual(Array(MAX).fill({ servers: MAX - 1, leaves: MAX }));
  expect(connected().map(listed)).toEqual(Array(MAX).fill({ servers: MAX, leaves: MAX - 1 }));
});

test('a server joins after gateways admit too many at once', async () => {
  const { cluster, addLeaves, addServer, connected } = await start();
  await addLeaves(2 * MAX, 0);
  expect(connected().length).toBeGreaterThan(MAX);
  const { id } = await addServer();
  for (const one of [...cluster.members, ...connected()]) expect(one.member(id)?.state).toBe('alive');
  expect(cluster.members.map(listed)).toEqual(Array(3).fill({ servers: 2, leaves: MAX }));
});

test('a listed server may join a full cluster again', async () => {
  const { cluster, addServer } = await start();
  for (let count = 2; count < MAX; count++) await addServer();
  const [seed, member] = cluster.members as [Cluster, Cluster];
  const [outcome] = await Promise.all([member.join(seed.address).then(() => 'joined', String), cluster.advance(5000)]);
  expect(outcome).toBe('joined');
  await expect(addServer()).rejects.toThrow('the cluster is full');
});
