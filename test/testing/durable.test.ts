import { afterEach, expect, test, vi } from 'vitest';
import { createStore } from '../../src/modules/store/store.js';
import { createTestCluster } from '../../src/testing/index.js';

afterEach(() => void vi.useRealTimers());

test.each(['real', 'fake'])('a durable store outlives all members, with %s timers', async (timers) => {
  if (timers === 'fake') vi.useFakeTimers();
  const cluster = await createTestCluster(2);
  for (const member of cluster.members) await (await createStore(member, { durable: true })).set(member.address, 1);
  await Promise.all(cluster.members.map(cluster.crash));
  const store = await createStore(await cluster.add(), { durable: true });
  expect([...store.keys()].sort()).toEqual(['member-1', 'member-2']);
  await cluster.close();
});
