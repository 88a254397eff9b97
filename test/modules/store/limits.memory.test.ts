/** The limits of a store bound the memory that it retains after garbage collection. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import type { GossipError } from '../../../src/index.js';
import type { Store, StorePersistence } from '../../../src/modules/store/store.js';
import { WriteBehind } from '../../../src/modules/store/write-behind.js';
import { code, settled } from '../../support/cluster-harness.js';
import { closeStores, stores } from './open-stores.js';

closeStores();

const MIB = 1024 * 1024;
const BYTES_MAX = 4 * MIB;
const limits = { bytesMax: BYTES_MAX, writesPerS: 1e9 };
/** Keeps writes out of the cluster's cache of broadcasts, which has a limit of its own. */
const members = () => true;

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

async function usedBytes(): Promise<number> {
  await settled();
  collect();
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

async function retainedBy(work: () => unknown): Promise<number> {
  const before = await usedBytes();
  await work();
  return (await usedBytes()) - before;
}

const many = (make: (at: number) => unknown) => Array.from({ length: 1000 }, (_, at) => make(at));
const large = (i: number, length = 60_000) => Buffer.alloc(length, `${i} `).toString();
const brokenDisk: StorePersistence = {
  open: async () => [],
  save: () => Promise.reject(new Error('the disk is full')),
  close: async () => {},
};

const WRITES: Record<string, (store: Store, i: number) => unknown> = {
  numbers: (store, i) => store.set(`${i}`, i),
  'large strings': (store, i) => store.set(`${i}`, large(i)),
  'large byte arrays': (store, i) => store.set(`${i}`, new Uint8Array(60_000)),
  'two-byte strings': (store, i) => store.set(`${i}`, `€${large(i)}`),
  'long keys': (store, i) => store.set(large(i, 1000), 1),
  'slices of large strings': (store, i) => store.set(large(i, 5000).slice(0, 20), large(i, 5000).slice(0, 20)),
  'empty objects': (store, i) =>
    store.set(
      `${i}`,
      many(() => ({})),
    ),
  'short arrays': (store, i) => store.set(`${i}`, many(Array.of)),
  'empty byte arrays': (store, i) =>
    store.set(
      `${i}`,
      many(() => new Uint8Array()),
    ),
  dates: (store, i) =>
    store.set(
      `${i}`,
      many((at) => new Date(at)),
    ),
  nulls: (store, i) =>
    store.set(
      `${i}`,
      many(() => null),
    ),
  dictionaries: (store, i) => store.set(`${i}`, Object.fromEntries(many((at) => [`${i}-${at}`, 1]) as [string, 1][])),
  'distinct property names': (store, i) =>
    store.set(
      `${i}`,
      many((at) => ({ [`${i}-${at}`]: 1 })),
    ),
  'integer keys': (store, i) => store.set(`${i}`, { 1000: 1 }),
  'integer keys and dates that were read': (store, i) => [store.set(`${i}`, { 1000: new Date(0) }), store.get(`${i}`)],
  'set elements': (store, i) => store.setOf<number>('set').add(i),
  counters: (store, i) => store.counter(`${i}`).increment(),
};

test.each(Object.entries(WRITES))('bytesMax bounds a store full of %s', async (name, write) => {
  const { h, a } = await stores(1, { limits, members });
  const retained = await retainedBy(async () => {
    expect(() => {
      for (let i = 0; ; i++) write(a, i);
    }).toThrow(code('ERR_OVERLOADED', /the store is full/));
    await h.clock.advance(100);
  });
  // Each distinct property name also costs the engine a hidden class. Reading a date keeps a copy of its value.
  expect(retained).toBeLessThan((/^distinct|were read$/.test(name) ? 3 : 1.6) * BYTES_MAX);
});

test('bytesMax bounds the writes that wait for acks', async () => {
  const { h, a } = await stores(1, { limits, members });
  const codes = new Set<string>();
  const retained = await retainedBy(async () => {
    for (let i = 0; i < 1000; i++)
      a.set('k', large(i), { acks: 1 }).catch((error: GossipError) => codes.add(error.code));
    await h.clock.advance(100);
  });
  expect(retained).toBeLessThan(1.6 * BYTES_MAX);
  expect([...codes]).toEqual(['ERR_OVERLOADED']);
  await h.clock.advance(10_000);
  await expect(h.within(a.set('k', large(0), { acks: 1, timeoutMs: 100 }), 200)).rejects.toEqual(code('ERR_TIMEOUT'));
});

test.each([60_000, 10])('an unread iterator stays bounded with values of %i bytes', async (length) => {
  const { h, a } = await stores(1, { limits, members });
  const changes = a.changes();
  const retained = await retainedBy(async () => {
    for (let i = 0; i < (length > 10 ? 1000 : 30_000); i++) a.set('k', large(i, length));
    await h.clock.advance(100);
  });
  expect(retained).toBeLessThan(length > 10 ? 20 * MIB : 4 * MIB);
  expect(a.stats().changesDropped).toBeGreaterThan(0);
  await changes.return?.();
});

test('deletions that a broken disk cannot take stay bounded', async () => {
  const times = { tombstoneMs: 2000, clockDriftMaxMs: 1000, syncIntervalMs: 1000 };
  const { h, a } = await stores(1, {
    limits: { ...limits, bytesMax: 2 * MIB },
    storage: brokenDisk,
    members,
    ...times,
  });
  const retained = await retainedBy(async () => {
    for (let round = 0; round < 30; round++) {
      for (let i = 0; i < 1000; i++) a.delete(large(round * 1000 + i, 1000));
      await h.clock.advance(5000);
    }
    // The calls themselves wait for their save, until their timeout.
    await h.clock.advance(10_000);
  });
  expect(retained).toBeLessThan(8 * MIB);
});

test('callers that stop waiting for a broken disk are released', async () => {
  const { h } = await stores(1);
  const writeBehind = new WriteBehind(brokenDisk, (delayMs, run) => h.clock.schedule(delayMs, run));
  writeBehind.save([], [{ kind: 'register', key: 'k' } as never], 0);
  const retained = await retainedBy(async () => {
    for (let round = 0; round < 100; round++) {
      const waits = Promise.all(Array.from({ length: 200 }, () => writeBehind.saved(100)));
      expect(new Set(await h.within(waits, 200))).toEqual(new Set([false]));
    }
  });
  expect(retained).toBeLessThan(2 * MIB);
  await writeBehind.finish();
});
