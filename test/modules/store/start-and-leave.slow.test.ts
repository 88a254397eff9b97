/** The first download and the handover, in cases that a rolling update rarely reaches. */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import { Download } from '../../../src/modules/store/download.js';
import { StoreHandover } from '../../../src/modules/store/handover.js';
import { createStore, type Store, type StoreOptions } from '../../../src/modules/store/store.js';
import { createTestCluster } from '../../../src/testing/index.js';

function downloadFrom(...replicas: string[]) {
  const host = {
    clock: { now: () => 0, schedule: () => () => {} },
    cluster: { status: 'connected', member: () => undefined },
    isStarting: true,
    onDetach() {},
  };
  const store = {
    replicas: () => replicas,
    syncWith: vi.fn(),
    downloaded: vi.fn(),
    hasData: () => false,
    awaitsBackend: () => false,
  };
  return { download: new Download(host as never, store), store, replicas };
}

test('a download asks again when a pending replica has gone', () => {
  const { download, store, replicas } = downloadFrom('old', 'new');
  download.responded('new', 'loading');
  download.synced('new');
  expect(download.reason).toBe('downloading its data from old');
  replicas.shift();
  download.check();
  expect(download.reason).toBe('downloading its data from new');
  expect(store.syncWith).toHaveBeenLastCalledWith(['new']);
  expect(store.downloaded).not.toHaveBeenCalled();
});

test('a download waits for a replica that reads its disk', () => {
  const { download } = downloadFrom('old');
  download.responded('old', 'ignores');
  expect(download.reason).toBe('downloading its data from old');
});

test('a download resumes when a member opens the store', () => {
  const { download } = downloadFrom('late');
  download.responded('late', 'without');
  expect(download.reason).toBeUndefined();
  download.requested('late');
  expect(download.reason).toBe('downloading its data from late');
});

test('a small handover needs no timer', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  await using cluster = await createTestCluster(2);
  const [leaving, staying] = cluster.members as [Cluster, Cluster];
  const [own, other] = [await createStore(leaving), await createStore(staying)];
  await own.set('first', 1);
  await vi.advanceTimersByTimeAsync(1000);
  await other.set('second', 2);
  await own.set('third', 3);
  await leaving.leave();
  expect(other.keys().sort()).toEqual(['first', 'second', 'third']);
});

async function replicas(count: number, options?: StoreOptions) {
  vi.useFakeTimers();
  const cluster = await createTestCluster(count);
  onTestFinished(() => cluster.close().finally(() => vi.useRealTimers()));
  const stores = await Promise.all(cluster.members.map((member) => createStore(member, options)));
  return { cluster, first: cluster.members[0] as Cluster, stores: stores as [Store, Store, ...Store[]] };
}

async function resolvesWithin(ms: number, promise: Promise<unknown>): Promise<boolean> {
  let isResolved = false;
  void promise.then(() => (isResolved = true));
  await vi.advanceTimersByTimeAsync(ms);
  return isResolved;
}

/** Three replicas that have refused each other's last writes. */
async function fullCache(options: StoreOptions) {
  const world = await replicas(3, options);
  await world.stores[0].set('shared', 'old');
  await vi.advanceTimersByTimeAsync(6000);
  for (const [index, store] of world.stores.entries()) {
    expect(() => {
      for (let n = 0; ; n++) store.set(`${index}/${n}`, 'x'.repeat(20_000));
    }).toThrow('full');
  }
  await vi.advanceTimersByTimeAsync(30_000);
  return world;
}

test.each([{ cellsMax: 20 }, { bytesMax: 500_000 }])('a store at %j delays no start or leave', async (limits) => {
  const { cluster, first } = await fullCache({ limits });
  const added = await cluster.add();
  const store = await createStore(added, { limits: { cellsMax: 10 } });
  expect(await resolvesWithin(500, store.whenReady())).toBe(true);
  expect([store.keys().length, added.health().ready]).toEqual([10, true]);
  const warn = vi.spyOn(first.logger, 'warn');
  expect(await resolvesWithin(500, first.leave())).toBe(true);
  expect(warn).toHaveBeenCalledWith(expect.stringContaining('could not hand over entries'));
});

test('a full replica still fetches the updates that fit', async () => {
  const { first, stores } = await fullCache({ limits: { cellsMax: 8 } });
  vi.spyOn(first, 'broadcast').mockResolvedValue();
  await stores[0].set('shared', 'new');
  expect(await resolvesWithin(500, first.leave())).toBe(true);
  expect(stores[1].get('shared')).toBe('new');
});

test('a handover includes entries that fit only after deletions', async () => {
  // The next periodic sync comes too late.
  const { first, stores } = await replicas(2, { limits: { bytesMax: 3_000_000 }, random: () => 0.99 });
  const [own, other] = stores;
  for (let n = 0; n < 59; n++) await own.set(`old${n}`, 'x'.repeat(50_000));
  await vi.advanceTimersByTimeAsync(6000);
  vi.spyOn(first, 'broadcast').mockResolvedValue();
  for (const key of own.keys()) await own.delete(key);
  for (let n = 0; n < 59; n++) await own.set(`new${n}`, 'x'.repeat(50_000));
  const keys = own.keys().sort();
  expect([await resolvesWithin(500, first.leave()), other.keys().sort()]).toEqual([true, keys]);
});

test('a handover includes updates behind pages of refused entries', async () => {
  const { cluster, first, stores } = await replicas(2, { limits: { bytesMax: 3_000_000 } });
  const keys = [...'0123456789'].map((n) => `s${n}`);
  for (const key of keys) await stores[0].set(key, 'old');
  await vi.advanceTimersByTimeAsync(6000);
  for (const member of cluster.members) vi.spyOn(member, 'broadcast').mockResolvedValue();
  for (const [index, store] of stores.entries())
    for (let n = 0; n < 59; n++) store.set(`${index}/${n}`, 'x'.repeat(50_000));
  for (const key of keys) await stores[0].set(key, 'new');
  expect(await resolvesWithin(500, first.leave())).toBe(true);
  expect(keys.filter((key) => stores[1].get(key) !== 'new')).toEqual([]);
});

test('close() waits when one of several requests is complete', async () => {
  const { cluster, stores } = await replicas(1);
  const [source] = stores;
  for (let i = 0; i < 300; i++) void source.set(`k${i}`, 'x'.repeat(10_000));
  await vi.advanceTimersByTimeAsync(1000);
  let closed: Promise<void> | undefined;
  const { pulled } = StoreHandover.prototype;
  const spy = vi.spyOn(StoreHandover.prototype, 'pulled');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementation(function (this: StoreHandover, member, request, response) {
    pulled.call(this, member, request, response);
    if (response.d === request.p.length) closed ??= source.close();
  });
  const store = await createStore(await cluster.add());
  await vi.advanceTimersByTimeAsync(3000);
  expect([await resolvesWithin(100, closed as Promise<void>), store.keys().length]).toEqual([true, 300]);
});

test('a download skips a value that is too large', async () => {
  const { cluster, stores } = await replicas(1);
  await Promise.all([stores[0].set('large', 'x'.repeat(200)), stores[0].set('small', 1)]);
  const store = await createStore(await cluster.add(), { limits: { valueBytesMax: 100 } });
  expect([await resolvesWithin(500, store.whenReady()), store.keys()]).toEqual([true, ['small']]);
});

test.each([0.1, 0.5, 0.9])('a replacement does not await a crashed replica: %d', async (choice) => {
  const { cluster, first, stores } = await replicas(3);
  await stores[0].set('price', 3);
  await vi.advanceTimersByTimeAsync(1000);
  await cluster.crash(first);
  const store = await createStore(await cluster.add(), { random: () => choice });
  expect([await resolvesWithin(1000, store.whenReady()), store.get('price')]).toEqual([true, 3]);
});

test('a download skips only silent replicas that another covers', () => {
  const { download } = downloadFrom('old', 'new', 'crashed', 'alive');
  download.check();
  download.responded('new', 'loading', ['crashed', 'alive']);
  for (const id of ['old', 'crashed']) download.failed(id);
  download.synced('new');
  expect(download.reason).toBe('downloading its data from old, alive');
});
