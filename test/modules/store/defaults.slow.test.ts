/** A store refuses options that would lose or leak its data, and keeps what it has confirmed. */
import { describe, expect, test } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import { ChangeQueue } from '../../../src/modules/store/change-queue.js';
import { createStore, type Store, type StoreChange } from '../../../src/modules/store/store.js';
import { createTestCluster } from '../../../src/testing/index.js';
import { alone, code, pair, settled } from '../../support/cluster-harness.js';
import { closeStores, stores } from './open-stores.js';

closeStores();

test.each([{ tag: 'a' }, { members: () => true }])('a durable store with %o needs a name', async (options) => {
  await using cluster = await createTestCluster(1, { tags: ['a'] });
  const [member] = cluster.members as [Cluster];
  const opening = createStore(member, { ...options, durable: true });
  await expect(opening).rejects.toEqual(code('ERR_OPTION', /name: 'default'/));
  await createStore(member, { ...options, durable: true, name: 'default' });
});

test.each([
  ['frameBytesMax', 40_000, 65_536],
  ['decompressedBytesMax', 40_000, 65_536],
  ['frameBytesMax', 300_000, 1_000_000],
])('%s of %i is refused with a value that works', async (option, low, valueBytesMax) => {
  const limits = { valueBytesMax };
  const [, member] = await alone({ limits: { [option]: low } });
  const error = await createStore(member, { limits }).catch((failure) => failure);
  expect(error).toEqual(code('ERR_OPTION', new RegExp(`raise limits.${option} to at least`)));

  const [h, a, b] = await pair({ limits: { [option]: Number(/at least (\d+)/.exec(error.message)?.[1]) } });
  const source = await createStore(a, { limits });
  const long = 'k'.repeat(1020);
  for (let i = 0; i < 5; i++) source.map(long).set(long + i, 'x'.repeat(valueBytesMax - 16));
  await h.clock.advance(6000);
  const copy = await h.within(createStore(b, { limits }), 10_000);
  expect(copy.map(long).size).toBe(5);
});

describe("a server's write with storage", () => {
  async function withDisk() {
    const saves: (() => void)[] = [];
    const save = () => new Promise<void>((resolve) => saves.push(resolve));
    const { h, a } = await stores(1, { storage: { open: async () => [], save, close: async () => {} } });
    return { h, a, saves };
  }

  test('resolves after a save that it shares', async () => {
    const { h, a, saves } = await withDisk();
    let resolved = 0;
    const writes = [a.set('k', 1), a.map('k').set('f', 1), a.setOf('k').add('e'), a.counter('k').increment()];
    for (const write of [...writes, a.delete('k')]) void write.then(() => resolved++);
    await h.clock.advance(1000);
    expect([resolved, saves.length]).toEqual([0, 1]);
    saves[0]?.();
    await h.clock.advance(1);
    expect([resolved, saves.length]).toEqual([5, 1]);
  });

  test('does not wait for the save of a later write', async () => {
    const { h, a, saves } = await withDisk();
    const first = a.set('first', 1);
    await h.clock.advance(1);
    let isSecondSaved = false;
    const second = a.set('second', 2).then(() => (isSecondSaved = true));
    await h.clock.advance(1);
    saves[0]?.();
    await h.within(first, 1000);
    expect([isSecondSaved, saves.length]).toEqual([false, 2]);
    saves[1]?.();
    await second;
  });

  test('rejects and stays applied if too many wait', async () => {
    const { h, a, saves } = await withDisk();
    const writes: Promise<void>[] = [];
    while (writes.length < 20_000) {
      for (let i = 0; i < 1000; i++) writes.push(a.set('k', i, { timeoutMs: 3_600_000 }));
      await h.clock.advance(1100);
    }
    await expect(h.within(a.set('k', 'last'), 1000)).rejects.toEqual(code('ERR_OVERLOADED', /is applied/));
    expect(a.get('k')).toBe('last');
    for (const at of [0, 1]) {
      saves[at]?.();
      await h.clock.advance(1);
    }
    await h.within(Promise.all(writes), 1000);
  });

  test('rejects and stays applied if the disk hangs', async () => {
    const { h, a, saves } = await withDisk();
    await expect(h.within(a.set('k', 1), 11_000)).rejects.toEqual(code('ERR_TIMEOUT', /it is applied/));
    expect(a.get('k')).toBe(1);
    saves[0]?.();
    await settled();
  });
});

describe('a loop over changes() that is far behind', () => {
  async function behind() {
    const { a } = await stores(1, { limits: { writesPerS: 100_000 } });
    const changes = a.changes();
    for (let i = 0; i < 10_000; i++) a.set('first', i);
    return { a, changes };
  }

  async function rest(store: Store, changes: AsyncIterable<StoreChange>) {
    await store.close();
    const all: unknown[][] = [];
    for await (const { kind, field, value } of changes) all.push([kind, field, value]);
    return all;
  }

  test('gets the latest change of each entry', async () => {
    const { a, changes } = await behind();
    for (const value of [1, 2]) {
      a.set('k', value);
      a.map('k').set('f', value);
      a.map('k').set('g', value);
      a.setOf<string | number>('k').add(1);
      a.setOf<string | number>('k').add('1');
      a.counter('k').increment();
      // Room in the queue must not let a change pass an older one.
      await changes.next();
    }
    a.map('k').delete('g');
    expect(a.stats().changesDropped).toBeGreaterThan(0);
    expect((await rest(a, changes)).slice(9997)).toEqual([
      ['register', undefined, 9999],
      ['register', undefined, 2],
      ['map', 'f', 2],
      ['map', 'g', undefined],
      ['set', 1, true],
      ['set', '1', true],
      ['counter', undefined, 2],
    ]);
  });

  test('throws once even the latest changes are too large', async () => {
    let ends = 0;
    const queue = new ChangeQueue(
      1000,
      () => {},
      () => ends++,
    );
    for (let i = 0; i < 10_010; i++) queue.push({ kind: 'register', key: `${i}`, field: undefined }, 0);
    await expect(queue.next()).rejects.toEqual(code('ERR_OVERLOADED', /limits.bytesMax/));
    expect([(await queue.next()).done, ends]).toEqual([true, 1]);
  });
});
