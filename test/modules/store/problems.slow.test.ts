/** What `health()` says about a store, and how a full one recovers. */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import { createStore, type Store, type StoreOptions } from '../../../src/modules/store/store.js';
import { createTestCluster } from '../../../src/testing/index.js';
import { blocksOf } from '../../support/io/docs.js';

const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);
const wait = async <T>(promise: Promise<T>) => (await Promise.all([promise, pass(3000)]))[0];
const problems = (member: Cluster) =>
  member
    .health()
    .reasons.filter((one) => one.startsWith('store "default"'))
    .join();
const keys = (count: number, prefix = '') => Array.from({ length: count }, (_, at) => `${prefix}${at}`);

async function world(options: StoreOptions = {}) {
  vi.useFakeTimers();
  const cluster = await createTestCluster(1);
  onTestFinished(() => cluster.close().finally(() => vi.useRealTimers()));
  const open = async (member: Cluster) => ({ member, store: await wait(createStore(member, options)) });
  return { cluster, ...(await open(cluster.members[0] as Cluster)), add: async () => open(await wait(cluster.add())) };
}

test.each([{ cellsMax: 10 }, { bytesMax: 100_000 }])('live entries near %j are reported', async (limits) => {
  const { member, store } = await world({ limits });
  const value = 'x'.repeat(10_000);
  for (const key of keys(8)) await store.set(key, value);
  for (const remove of [() => pass(2000), () => store.delete('last'), () => pass(20_000)]) {
    expect(problems(member)).toBe('');
    await store.set('last', value, { ttlMs: 1000 });
    expect([problems(member), member.health().ready]).toEqual([expect.stringContaining('nearly full: 9 of'), true]);
    await remove();
  }
});

test('tombstones are reported for a minute after a refusal', async () => {
  const { member, store, add } = await world({ limits: { cellsMax: 10 } });
  await add();
  for (const key of keys(10)) await store.delete(key);
  expect(problems(member)).toBe('');
  expect(() => store.set('new', 1)).toThrow('full');
  expect(problems(member)).toMatch(/it is full: .* 10 of the entries are deleted.*clockDriftMaxMs/);
  expect(problems(member)).not.toContain('delete keys');
  await pass(61_000);
  expect(problems(member)).toBe('');
});

test.each([false, true])('the guide frees old counters, with durable: %s', async (durable) => {
  const code = blocksOf('docs/guide/store.md').find(({ section }) => section === 'A store that is nearly full')?.code;
  const [archive, totalOf] = new Function(`${code?.replaceAll('export ', '')} return [archive, totalOf];`)();
  const { member, store, add } = await world({ durable, limits: { cellsMax: 50 } });
  for (const _deploy of keys(9)) {
    const added = await add();
    await wait(Promise.all(keys(5).map((key) => added.store.counter(key).increment(2))));
    await wait(added.member.leave());
  }
  const other = await add();
  expect(problems(member)).toContain('nearly full: 45 of');
  for (const key of [...keys(5), '0']) await wait(archive(store, key));
  expect([member, other.member].map(problems)).toEqual(['', '']);
  await pass(90_000);
  await wait(Promise.all(keys(35, 'new').map((key) => store.set(key, 1))));
  if (durable) await wait(Promise.all([member.close(), other.member.close()]));
  const next = await add();
  await pass(90_000);
  await wait(next.store.set('one more', 1));
  expect(keys(5).map((key) => totalOf(next.store, key))).toEqual([18, 18, 18, 18, 18]);
  expect([next.store.keys().length, problems(next.member)]).toEqual([41, '']);
});

test.each([false, true])('two writers fill a store, with durable: %s', async (durable) => {
  const { member, store, add } = await world({ durable, limits: { cellsMax: 20 } });
  const stores = [store, (await add()).store];
  const fill = (one: Store, at: number) => keys(20, `${at}/`).map((key) => one.set(key, 1, { ttlMs: 4000 }));
  await wait(Promise.all(stores.flatMap(fill)));
  await pass(180_000);
  await wait(Promise.all(stores.map((one, at) => one.set(`new${at}`, 1))));
  expect([problems(member), ...stores.map((one) => one.keys().length)]).toEqual(['', 2, 2]);
});
