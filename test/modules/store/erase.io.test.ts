/** Deleted, overwritten and expired values leave a store's file and its snapshots. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { ConnectOptions } from '../../../src/backend/backend.js';
import { fileBackend } from '../../../src/backend/file.node.js';
import type { Cluster } from '../../../src/index.js';
import { storeFile } from '../../../src/modules/store/file.node.js';
import { createStore } from '../../../src/modules/store/store.js';
import { startCluster } from '../../../src/server/server.node.js';
import { Harness } from '../../support/cluster-harness.js';
import { closeStores, storeOn } from './open-stores.js';

closeStores();

const TIMES = { tombstoneMs: 10_000, clockDriftMaxMs: 500, syncIntervalMs: 1000 };

test.each([
  { replicas: 1, restarts: false, left: ['value-kept'] },
  { replicas: 2, restarts: true, left: ['value-kept'] },
  { replicas: 1, restarts: true, left: ['value-expired', 'value-kept'] },
])('$replicas replicas keep only $left (restarts: $restarts)', async ({ replicas, restarts, left }) => {
  const folder = mkdtempSync(join(tmpdir(), 'isogossip-store-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'main.store');
  const h = new Harness();
  const [member, other] = await h.members(replicas);
  if (other) await storeOn(h, other, TIMES);
  const open = () => storeOn(h, member as Cluster, { ...TIMES, random: Math.random, storage: storeFile({ path }) });
  let store = await open();
  store.set('key', 'value-overwritten');
  store.set('token', 'value-expired', { ttlMs: 1000 });
  store.map('users').set('ada', 'value-deleted');
  await store.flush();
  store.set('key', 'value-kept');
  store.map('users').delete('ada');
  for (let run = 0; run < (restarts ? 1 : 3); run++) {
    await h.clock.advance(9000);
    await store.flush();
  }
  if (restarts) {
    await store.close();
    store = await open();
    expect(JSON.stringify(store.snapshot())).toContain('ada');
  }
  for (const text of [readFileSync(path, 'latin1'), JSON.stringify(store.snapshot())])
    expect(text.match(/value-(kept|expired|deleted|overwritten)/g)?.sort()).toEqual(left);
});

test('a file backend does not confirm a wrong date', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'isogossip-store-'));
  onTestFinished(() => {
    vi.useRealTimers();
    rmSync(folder, { recursive: true });
  });
  for (const isFirst of [true, false]) {
    const cluster = await startCluster({ backend: `file:${folder}`, key: 'ab'.repeat(32), logger: {} });
    try {
      const store = await createStore(cluster, { durable: true });
      if (isFirst) await store.set('token', 'value-live', { ttlMs: 3_600_000 });
      else expect(store.get('token')).toBeUndefined();
      expect(JSON.stringify(store.snapshot())).toContain('value-live');
    } finally {
      await cluster.leave();
    }
    vi.setSystemTime(Date.now() + 7 * 86_400_000);
  }
});

test('a file backend has room unless its disk reports otherwise', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'isogossip-store-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const database = await fileBackend(folder).connect({ clusterName: 'shop' } as ConnectOptions);
  // The cluster's folder does not exist yet, so the query fails.
  expect(await database.hasRoom?.(2 ** 70)).toBe(true);
  await database.appendLog('plans', new Uint8Array(1));
  expect([await database.hasRoom?.(1000), await database.hasRoom?.(2 ** 70)]).toEqual([true, false]);
  vi.stubGlobal('Deno', { permissions: { querySync: () => ({ state: 'prompt' }) } });
  onTestFinished(() => void vi.unstubAllGlobals());
  expect(await database.hasRoom?.(2 ** 70)).toBe(true);
});
