/** Three old replicas with automatic voters leave together, while some of them still run a request. */
import { expect, test } from 'vitest';
import { type Cluster, defineRequest } from '../../../src/index.js';
import { createLocks } from '../../../src/modules/lock/index.js';
import { createTestCluster } from '../../../src/testing/index.js';
import { recorder } from '../../support/cluster-harness.js';

const work = defineRequest('work');

/** The first replica leads the voters. */
test.each([
  [0, 500, 500],
  [0, 300, 300],
  [100, 700, 700],
  [200, 500, 800],
  [0, 900, 900],
  [0, 100, 100],
])('a lock passes on after requests of %i, %i and %i ms', async (...requestsMs) => {
  const options = { tags: ['api'], logger: recorder() };
  const cluster = await createTestCluster(3, options);
  const old = [...cluster.members];
  const finish = new Map<Cluster, (value: null) => void>();
  let holder: Cluster | undefined;
  const compete = async (member: Cluster) => {
    member.handle(work, () => new Promise((resolve) => finish.set(member, resolve)));
    const locks = await createLocks(member, { voters: { tag: 'api', expect: 3 } });
    const lead = (_token: number, signal: AbortSignal) => {
      holder = member;
      return new Promise((resolve) => signal.addEventListener('abort', resolve));
    };
    locks.withLock('sweeper', lead).catch(() => {});
  };
  await Promise.all(old.map(compete));
  await cluster.advance(12_000);
  for (let n = 0; n < 3; n++) await compete(await cluster.add(options));
  await cluster.advance(3000);

  const watched = (member: Cluster) => (member.stats() as Record<string, number>)['locks.sessionsWatched'] ?? 0;
  old.sort((a, b) => watched(b) - watched(a));
  for (const [n, member] of old.entries()) if (requestsMs[n]) member.request(member.id, work, null).catch(() => {});
  await cluster.advance(1);
  for (const member of [...old].reverse()) {
    void member.leave();
    await cluster.advance(20);
  }
  for (let ms = 0; ms < 2000; ms += 50) {
    for (const [n, member] of old.entries()) if (ms >= (requestsMs[n] as number)) finish.get(member)?.(null);
    await cluster.advance(50);
  }
  expect(old.map(({ status }) => status)).toEqual(['closed', 'closed', 'closed']);
  expect(holder?.status).toBe('connected');
  await cluster.close();
});
