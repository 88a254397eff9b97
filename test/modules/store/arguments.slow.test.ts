/** Wrong arguments, retries and lowered limits give the right result or an error, and lose no data. */

import { afterEach, describe, expect, test, vi } from 'vitest';
import type { Store, StoredChange, StorePersistence, WriteOptions } from '../../../src/modules/store/store.js';
import { alone, code, pair, settled } from '../../support/cluster-harness.js';
import { savedCopy } from '../../support/saved-copy.js';
import { closeStores, storeOn, stores } from './open-stores.js';

closeStores();
afterEach(() => void vi.unstubAllGlobals());

/** A store that has data under the string form of each wrong argument. */
async function filled(): Promise<Store> {
  const { a } = await stores(1);
  for (const name of ['', 'a', 'undefined', 'null', 'true', '[object Object]']) {
    a.set(name, 1);
    a.counter(name).increment();
    a.setOf(name).add(name);
    a.map(name).set(name, 1);
    a.setOf('set').add(name);
    a.map('map').set(name, 1);
  }
  return a;
}

describe.each([[undefined], [null], [true], [{}], [['a']]] as never[][])('the argument %j', (wrong) => {
  test('finds nothing when it is read', async () => {
    const store = await filled();
    const found = [store.get(wrong), store.map('map').get(wrong), store.setOf('set').has(wrong)];
    expect(found).toEqual([undefined, undefined, false]);
    expect([store.counter(wrong).value, store.setOf(wrong).size, store.map(wrong).size]).toEqual([0, 0, 0]);
  });

  test('is refused by writes, which change nothing', async () => {
    const store = await filled();
    const before = store.snapshot();
    const calls = [
      () => store.set(wrong, 2),
      () => store.delete(wrong),
      () => store.map(wrong).clear(),
      () => store.setOf(wrong).clear(),
      () => store.counter(wrong).delete(),
      () => store.map('map').set(wrong, 2),
      () => store.setOf('set').add(wrong),
      () => store.counter('a').decrement(wrong ?? (null as never)),
      () => store.watch('a', wrong),
      () => store.map('map').watch(wrong),
    ];
    for (const call of calls) expect(call, String(call)).toThrow(code('ERR_OPTION'));
    expect(store.snapshot()).toEqual(before);
  });

  test('deletes no field and no element', async () => {
    const store = await filled();
    const before = store.snapshot();
    for (const call of [() => store.map('map').delete(wrong), () => store.setOf('set').delete(wrong)]) {
      if (wrong == null) await call();
      else expect(call).toThrow(code('ERR_OPTION'));
    }
    expect(store.snapshot()).toEqual(before);
  });
});

test.each([-1, 0.5, 1e6, Number.NaN])('refuses a date with %d nanoseconds', async (nanoseconds) => {
  const { a } = await stores(1);
  expect(() => a.set('k', Object.assign(new Date(0), { nanoseconds }))).toThrow(code('ERR_CODEC'));
});

const REMOVALS: Record<string, (store: Store, options: WriteOptions) => Promise<void>> = {
  'map.delete': (store, options) => store.map('k').delete('a', options),
  'map.clear': (store, options) => store.map('k').clear(options),
  'set.delete': (store, options) => store.setOf('k').delete('a', options),
  'set.clear': (store, options) => store.setOf('k').clear(options),
  'counter.delete': (store, options) => store.counter('k').delete(options),
  'delete of a missing field': (store, options) => store.map('other').delete('a', options),
};

test.each(Object.entries(REMOVALS))('%s waits for acks at every attempt', async (_name, remove) => {
  const { h, members, a } = await stores(3);
  a.map('k').set('a', 1);
  a.setOf('k').add('a');
  a.counter('k').increment();
  await h.within(remove(a, { acks: 2 }), 1000);
  for (const member of members.slice(1)) await member.close();
  await expect(h.within(remove(a, { acks: 1, timeoutMs: 500 }), 1000)).rejects.toEqual(code('ERR_TIMEOUT'));
});

describe.each([
  [{ cellsMax: 2 }, 'ERR_OVERLOADED'],
  [{ bytesMax: 800 }, 'ERR_OVERLOADED'],
  [{ keyBytesMax: 3 }, 'ERR_TOO_LARGE'],
  [{ valueBytesMax: 20 }, 'ERR_TOO_LARGE'],
])('with the lower limit %j', (limits, wanted) => {
  const entries = Object.entries({ a: 1, b: 2, 'long key': 'x'.repeat(50) });

  test('restore refuses the whole snapshot', async () => {
    const [{ a: source }, { a: small }] = [await stores(1), await stores(1, { limits })];
    for (const [key, value] of entries) source.set(key, value);
    expect(() => small.restore(source.snapshot())).toThrow(code(wanted, /limits\..*nothing was restored/));
    expect(small.keys()).toEqual([]);
  });

  test('saved data is still read whole', async () => {
    const saved: StoredChange[] = [];
    const storage: StorePersistence = {
      open: async () => saved,
      save: async (change) => void saved.push(change),
      close: async () => {},
    };
    const [h, member] = await alone();
    const first = await storeOn(h, member, { storage });
    for (const [key, value] of entries) first.set(key, value);
    await first.close();
    expect((await storeOn(h, member, { storage, limits })).entries()).toEqual(entries);
  });
});

test('refuses a storage that cannot save', async () => {
  const storage = { open: async () => [] } as never;
  await expect(stores(1, { storage })).rejects.toEqual(code('ERR_OPTION', /storage\.save/));
});

test('sends writes without delay when a page unloads', async () => {
  const page = new EventTarget();
  const { h, members } = await stores(2);
  vi.stubGlobal('document', {});
  vi.stubGlobal('addEventListener', page.addEventListener.bind(page));
  const [a, b] = (await Promise.all(members.map((member) => storeOn(h, member, { name: 'page' })))) as [Store, Store];
  await h.clock.advance(1000);
  a.set('before', 1);
  page.dispatchEvent(new Event('beforeunload'));
  a.set('during', 2);
  await h.clock.advance(1);
  await settled();
  expect(b.keys()).toEqual(['before', 'during']);
});

describe('the members function', () => {
  test.each([
    ['undefined', () => undefined],
    ['an error', () => new Error('no')],
    ['an empty array', () => []],
    ['a string', () => 'not a replica'],
    ['a promise', async () => false],
    ['a rejected promise', () => Promise.reject(new Error('no'))],
  ])('admits nobody when it returns %s', async (_name, members) => {
    const [h, m0, m1] = await pair();
    const [a, b] = [
      await storeOn(h, m0, { members: members as never }),
      await storeOn(h, m1, { storage: savedCopy() }),
    ];
    a.set('secret', 1);
    b.set('foreign', 1);
    await h.clock.advance(30_000);
    expect([a.keys(), b.keys()]).toEqual([['secret'], ['foreign']]);
  });

  test('may change its answer without a membership event', async () => {
    let isAdmitted = true;
    const [h, m0, m1] = await pair();
    const [a, b] = [await storeOn(h, m0, { members: () => isAdmitted }), await storeOn(h, m1)];
    await h.clock.advance(1000);
    isAdmitted = false;
    const written = a.set('secret', 1, { acks: 1, timeoutMs: 500 });
    await expect(h.within(written, 1000)).rejects.toEqual(code('ERR_TIMEOUT'));
    expect(b.keys()).toEqual([]);
    isAdmitted = true;
    await h.within(a.set('shared', 1, { acks: 1, timeoutMs: 30_000 }), 30_000);
    expect(b.get('shared')).toBe(1);
  });
});
