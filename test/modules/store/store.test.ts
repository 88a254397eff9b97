/** The store as an application uses it: on members that talk by memory, in virtual time. */

import { describe, expect, test } from 'vitest';
import { json } from '../../../src/codec/json.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { msgpackRaw } from '../../../src/codec/msgpack-raw.js';
import type { Cluster } from '../../../src/index.js';
import type { Store, StoreChange, StoredChange, StorePersistence } from '../../../src/modules/store/store.js';
import { alone, code, failing, Harness, pair, recorder } from '../../support/cluster-harness.js';
import { savedCopy } from '../../support/saved-copy.js';
import { closeStores, storeOn, stores } from './open-stores.js';

closeStores();

describe('registers', () => {
  test('a write is visible at once and replicates unchanged', async () => {
    const { h, all, a, b } = await stores(3);
    const at = Object.assign(new Date(7), { nanoseconds: 123_000 });
    const value = { text: 'hello', n: 2n ** 60n, bytes: new Uint8Array([1, 2]), at, list: [null, 1.5] };
    a.set('greeting', value);
    expect(a.get('greeting')).toEqual(value);
    await h.clock.advance(200);
    expect(all.map((store) => store.get('greeting'))).toEqual([value, value, value]);
    // Which `toEqual` does not look at.
    expect(all.map((store) => store.get<typeof value>('greeting')?.at.nanoseconds)).toEqual([
      123_000, 123_000, 123_000,
    ]);
    expect(b.entries({ prefix: 'greet' })).toEqual([['greeting', value]]);
    expect(b.keys({ prefix: 'other' })).toEqual([]);
    b.delete('greeting');
    await h.clock.advance(200);
    expect(all.map((store) => store.get('greeting'))).toEqual([undefined, undefined, undefined]);
    expect(all.map((store) => store.keys())).toEqual([[], [], []]);
  });

  test('copies a Buffer, whose slices are views', async () => {
    const { a } = await stores(1);
    const bytes = Buffer.from([1, 2]);
    a.set('bytes', bytes);
    bytes[0] = 0;
    expect(a.get('bytes')).toEqual(new Uint8Array([1, 2]));
  });

  test.each([msgpack(), msgpackRaw(), json()])('a newcomer has them by every codec: $name', async (codec) => {
    const [h, m0, m1] = await pair({ codec });
    const a = await storeOn(h, m0);
    for (let i = 0; i < 100; i++) a.set(`k${i}`, { text: 'hello', n: i });
    a.setOf('s').add('x');
    a.delete('k0');
    await h.clock.advance(100);
    const b = await storeOn(h, m1);
    await h.within(b.whenReady(), 5000);
    expect(b.entries().sort()).toEqual(a.entries().sort());
    expect([b.keys().length, b.setOf('s').values(), b.stats().cells]).toEqual([99, ['x'], 101]);
  });

  test('refuses writes that other members would reject', async () => {
    const { h, a, b } = await stores(2);
    for (const bad of [new Date(Number.NaN), new Date(Date.UTC(10_000, 0)), Number.NaN, Number.NEGATIVE_INFINITY]) {
      expect(() => a.set('k', { bad })).toThrow(code('ERR_CODEC'));
    }
    a.counter('c').increment(1e308);
    expect(() => a.counter('c').increment(1e308)).toThrow(code('ERR_TOO_LARGE'));
    for (const ttlMs of [Number.POSITIVE_INFINITY, Number.MAX_SAFE_INTEGER, Number.NaN]) {
      expect(() => a.set('k', 1, { ttlMs })).toThrow(code('ERR_OPTION'));
    }
    // A hole is as large as a null.
    expect(() => a.set('k', new Array(70_000))).toThrow(code('ERR_TOO_LARGE'));
    a.set('l', new Array(3));
    await h.clock.advance(200);
    expect([b.keys(), b.get('l'), b.counter('c').value]).toEqual([['l'], [null, null, null], 1e308]);
  });
});

describe('sets, maps and counters', () => {
  test('a concurrent add survives a removal', async () => {
    const { h, all, a, b } = await stores(2);
    a.setOf('s').add('x');
    a.setOf<number>('n').add(7);
    a.map('m').set('f', 1);
    await h.clock.advance(200);
    expect([b.setOf('s').values(), b.setOf<number>('n').values(), b.map('m').entries()]).toEqual([
      ['x'],
      [7],
      [['f', 1]],
    ]);
    // Neither has received the other's write.
    a.setOf('s').delete('x');
    a.map('m').clear();
    b.setOf('s').add('x');
    b.map('m').set('f', 2);
    expect([a.setOf('s').has('x'), a.map('m').has('f')]).toEqual([false, false]);
    await h.clock.advance(200);
    for (const store of all) expect([store.setOf('s').size, store.map('m').get('f')]).toEqual([1, 2]);
    b.setOf('s').clear();
    b.setOf<number>('n').delete(7);
    b.map('m').delete('f');
    await h.clock.advance(200);
    for (const store of all) {
      expect([store.setOf('s').size, store.setOf<number>('n').has(7), store.map('m').size]).toEqual([0, false, 0]);
    }
  });

  test('no increment is lost to another one', async () => {
    const { h, all } = await stores(3);
    const sums: number[] = [];
    all[0]?.counter('c').watch((value) => sums.push(value));
    for (const store of all) store.counter('c').increment(2);
    all[1]?.counter('c').decrement();
    expect(all.map((store) => store.counter('c').value)).toEqual([2, 1, 2]);
    await h.clock.advance(200);
    expect(all.map((store) => store.counter('c').value)).toEqual([5, 5, 5]);
    expect(sums.at(-1)).toBe(5);
    all[2]?.counter('c').delete();
    all[2]?.counter('c').increment();
    await h.clock.advance(200);
    expect(all.map((store) => store.counter('c').value)).toEqual([1, 1, 1]);
  });
});

describe('a watcher', () => {
  test('receives each change once, by key or prefix', async () => {
    const { h, a, b } = await stores(2);
    const heard: StoreChange[] = [];
    const stop = b.watch({ prefix: 'user/' }, (change) => heard.push(change));
    a.set('user/1', 'Ada');
    a.setOf('user/tags').add('admin');
    a.map('user/map').set('f', 1);
    a.set('elsewhere', 1);
    b.set('user/2', 'Ben');
    await h.clock.advance(200);
    a.delete('user/1');
    a.set('user/2', 'Ben');
    await h.clock.advance(200);
    stop();
    a.set('user/3', 'Cleo');
    await h.clock.advance(200);
    expect(heard).toEqual([
      { kind: 'register', key: 'user/2', field: undefined, value: 'Ben', local: true },
      { kind: 'register', key: 'user/1', field: undefined, value: 'Ada', local: false },
      { kind: 'set', key: 'user/tags', field: 'admin', value: true, local: false },
      { kind: 'map', key: 'user/map', field: 'f', value: 1, local: false },
      { kind: 'register', key: 'user/1', field: undefined, value: undefined, local: false },
    ]);
  });

  test('may write, throw, or iterate until aborted', async () => {
    const { h, a, b } = await stores(2);
    b.watch('k', failing('mine'));
    b.watch('k', ({ value }) => b.set('answer', value));
    const abort = new AbortController();
    const values: unknown[] = [];
    const reading = (async () => {
      for await (const { key, value } of a.changes({ prefix: '' }, { signal: abort.signal })) values.push([key, value]);
    })();
    a.set('k', 1);
    await h.clock.advance(200);
    a.set('k', 2);
    await h.clock.advance(200);
    abort.abort();
    await reading;
    expect(values).toEqual([
      ['k', 1],
      ['answer', 1],
      ['k', 2],
      ['answer', 2],
    ]);
    expect(b.stats().handlersFailed).toBe(2);
    const open = a.changes('k');
    const next = open.next();
    await a.close();
    expect((await next).done).toBe(true);
  });
});

describe('members that come, go and miss something', () => {
  test('sends to each native member, never to Go peers', async () => {
    const h = new Harness();
    const members = (await h.members(3)) as [Cluster, Cluster, Cluster];
    const go = { ...members[0].self, id: '00000000-0000-4000-8000-000000000001', protocol: 'v1' as const };
    const known = members[0].members.bind(members[0]);
    const broadcasts: unknown[] = [];
    Object.assign(members[0], {
      members: () => [...known(), go],
      broadcast: async (type: unknown) => void broadcasts.push(type),
    });
    const all: Store[] = [];
    for (const member of members) all.push(await storeOn(h, member));
    await h.clock.advance(2000);
    all[0]?.set('k', 1);
    await h.clock.advance(50);
    expect(all.map((store) => store.get('k'))).toEqual([1, 1, 1]);
    expect(broadcasts).toEqual([]);
  });

  test('replicates only among members with its tag', async () => {
    const h = new Harness();
    const members = await h.members(3, (i) => (i < 2 ? { tags: ['db'] } : {}));
    const a = await storeOn(h, members[0] as Cluster, { tag: 'db' });
    const b = await storeOn(h, members[1] as Cluster, { tag: 'db' });
    await expect(storeOn(h, members[2] as Cluster, { tag: 'db' })).rejects.toEqual(code('ERR_OPTION'));
    const outside = await storeOn(h, members[2] as Cluster, { storage: savedCopy() });
    a.set('k', 1);
    outside.set('k', 'not of the group');
    await h.clock.advance(30_000);
    expect([b.get('k'), outside.get('k')]).toEqual([1, 'not of the group']);
    expect(a.stats().strangers).toBeGreaterThan(0);
  });

  test('members may be chosen one by one, and stores have names', async () => {
    const h = new Harness();
    const members = (await h.members(3)) as [Cluster, Cluster, Cluster];
    const two = [members[0].id, members[1].id];
    const options = { name: 'two', members: ({ id }: { id: string }) => two.includes(id) };
    const a = await storeOn(h, members[0], options);
    const b = await storeOn(h, members[1], options);
    const c = await storeOn(h, members[2], { name: 'other' });
    const other = await storeOn(h, members[0], { name: 'other' });
    await expect(storeOn(h, members[0], options)).rejects.toEqual(code('ERR_OPTION'));
    a.set('k', 1);
    other.set('k', 2);
    await h.clock.advance(500);
    expect([b.get('k'), c.get('k'), other.get('k')]).toEqual([1, 2, 2]);
  });
});

describe('writes that are waited for', () => {
  test("refuse 'majority', and name the number to pass", async () => {
    const { a } = await stores(1);
    const write = () => a.set('k', 1, { acks: 'majority' as never });
    expect(write).toThrow(code('ERR_OPTION', /pass 1 with three replicas and 2 with five/));
    expect(a.get('k')).toBeUndefined();
  });

  test('resolve with enough acks, and reject without them', async () => {
    const { h, members, a, b } = await stores(3);
    await h.within(a.set('k', 1, { acks: 1 }), 5000);
    await h.within(a.setOf('s').add('x', { acks: 2 }), 5000);
    expect(b.setOf('s').has('x')).toBe(true);
    await members[1]?.close();
    await members[2]?.close();
    const late = a.set('k', 2, { acks: 1, timeoutMs: 2000 });
    await expect(h.within(late, 5000)).rejects.toEqual(code('ERR_TIMEOUT'));
    expect(a.get('k')).toBe(2);
    const waiting = a.set('k', 3, { acks: 1 });
    await a.close();
    await expect(waiting).rejects.toEqual(code('ERR_CLOSED'));
  });
});

describe('limits', () => {
  test('refuses a write over a limit, naming the limit', async () => {
    const { h, a, b } = await stores(2, {
      limits: { cellsMax: 3, keyBytesMax: 10, valueBytesMax: 100, writesPerS: 5 },
    });
    const refused = (message: RegExp) => expect.objectContaining({ message: expect.stringMatching(message) });
    expect(() => a.set('much too long', 1)).toThrow(refused(/limits.keyBytesMax \(10\)/));
    expect(() => a.set('nul\0', 1)).toThrow(refused(/no NUL/));
    expect(() => a.map('m').set('half\ud83d', 1)).toThrow(refused(/unpaired surrogate/));
    expect(() => a.set('k', 'x'.repeat(101))).toThrow(refused(/limits.valueBytesMax \(100/));
    expect(() => a.set('k', () => 1)).toThrow(code('ERR_CODEC'));
    expect(() => a.set('k', undefined)).toThrow(code('ERR_OPTION'));
    expect(() => a.set(undefined as never, 1)).toThrow(code('ERR_OPTION'));
    for (const key of ['a', 'b', 'c']) a.set(key, 1);
    expect(() => a.set('d', 1)).toThrow(refused(/limits.cellsMax \(3\)/));
    a.set('a', 2);
    a.delete('b');
    expect(() => a.set('a', 3)).toThrow(refused(/limits.writesPerS \(5\)/));
    await h.clock.advance(1000);
    a.set('a', 3);
    await h.clock.advance(200);
    expect([a.get('a'), b.get('a'), b.get('b'), b.stats().cells]).toEqual([3, 3, undefined, 3]);
  });

  test('refuses and counts remote entries over local limits', async () => {
    const [h, m0, m1] = await pair();
    const a = await storeOn(h, m0);
    const b = await storeOn(h, m1, { limits: { cellsMax: 2, valueBytesMax: 50 } });
    for (const key of ['a', 'b', 'c']) a.set(key, 1);
    a.set('large', 'x'.repeat(60));
    await h.clock.advance(30_000);
    expect(b.keys()).toHaveLength(2);
    expect(b.stats().refusedFull).toBeGreaterThan(0);
    expect(b.stats().valuesTooLarge).toBeGreaterThan(0);
    await expect(h.within(a.set('d', 1, { acks: 1, timeoutMs: 2000 }), 5000)).rejects.toEqual(code('ERR_TIMEOUT'));
  });

  test('options that cannot work are refused by name', async () => {
    const [h, member] = await alone();
    for (const bad of [
      { name: '' },
      { syncIntervalMs: 0 },
      { limits: { cellsMax: -1 } },
      { tombstoneMs: 1000 },
      { tag: '' },
    ]) {
      await expect(storeOn(h, member, bad)).rejects.toEqual(code('ERR_OPTION'));
    }
    for (const unknown of [{ storag: {} }, { limits: { cells: 1 } }]) {
      await expect(storeOn(h, member, unknown as object)).rejects.toThrow(
        /^option .* is unknown; (did you mean (storage|cellsMax)\?|there are )/,
      );
    }
  });

  test.each([
    ['persistence', { persistence: { open: async () => [], save: async () => {} } }],
    ['limits.writesPerSecond', { limits: { writesPerSecond: 1 } }],
    ['limits.toldPerSecond', { limits: { toldPerSecond: 1 } }],
  ])('the deleted option %s is refused, not ignored', async (name, options) => {
    const [h, member] = await alone();
    await expect(storeOn(h, member, options as object)).rejects.toEqual(
      code('ERR_OPTION', RegExp(`${name} is unknown`)),
    );
  });
});

describe('a storage', () => {
  /** An in-memory storage that fails on demand. */
  function place() {
    const kept: StoredChange[] = [];
    const disk = { fails: false };
    const storage: StorePersistence = {
      open: async () => structuredClone(kept),
      async save(change) {
        if (disk.fails) throw new Error('the disk is full');
        kept.push(structuredClone(change));
      },
      close: async () => {},
    };
    return { storage, kept, disk };
  }

  test('receives batched changes and restores them', async () => {
    const [h, m0, m1] = await pair();
    const { storage, kept } = place();
    const a = await storeOn(h, m0, { storage });
    const b = await storeOn(h, m1);
    a.set('k', 1);
    a.set('k', 2);
    b.set('of b', 1);
    await h.clock.advance(200);
    expect(kept.map(({ put }) => put.size)).toEqual([1, 1]);
    await a.close();
    const again = await storeOn(h, m0, { storage });
    expect(again.entries()).toEqual([
      ['k', 2],
      ['of b', 1],
    ]);
    // Nothing is saved that was read.
    await h.clock.advance(200);
    expect(kept).toHaveLength(2);
  });

  test('logs a lasting failure when the store closes', async () => {
    const h = new Harness();
    const { storage, disk } = place();
    const logger = recorder();
    const a = await storeOn(h, await h.member({ logger }), { storage });
    disk.fails = true;
    a.set('k', 1);
    a.set('l', 1);
    await h.clock.advance(100);
    await expect(a.close()).rejects.toEqual(code('ERR_STORAGE'));
    expect(logger.lines).toContain('error: isogossip: store "default" was closed with 2 unsaved changes');
  });

  test('that fails is tried again, and loses nothing', async () => {
    const h = new Harness();
    const { storage, kept, disk } = place();
    const a = await storeOn(h, await h.member(), { storage });
    disk.fails = true;
    a.set('k', 1);
    a.set('l', 1);
    const flushed = a.flush();
    await h.clock.advance(1500);
    a.set('k', 2);
    expect(a.stats()).toMatchObject({ saves: 0, savesFailed: 2, unsaved: 2 });
    disk.fails = false;
    await h.within(flushed, 3000);
    expect(kept.map(({ put }) => [...put.values()].map((cell) => [cell[1], cell[7]]))).toEqual([
      [
        ['k', 2],
        ['l', 1],
      ],
    ]);
    // That it has failed once is over: closing waits for what is to be saved.
    a.set('k', 3);
    await a.close();
    expect([...(kept.at(-1)?.put.values() ?? [])].map((cell) => cell[7])).toEqual([3]);
  });

  test('is loaded before any message is handled', async () => {
    const [h, m0, m1] = await pair();
    const a = await storeOn(h, m0);
    const { storage, kept } = place();
    let read = () => {};
    const reading = new Promise<void>((resolve) => {
      read = resolve;
    });
    const slow: StorePersistence = { ...storage, open: (whole) => reading.then(() => storage.open(whole)) };
    const opening = storeOn(h, m1, { storage: slow });
    let confirmed = false;
    const written = a.set('k', 1, { acks: 1 }).then(() => {
      confirmed = true;
    });
    await h.clock.advance(3000);
    expect([confirmed, kept.length]).toEqual([false, 0]);
    read();
    const b = await opening;
    await h.within(written, 5000);
    expect([b.get('k'), kept.filter(({ put }) => put.has('r\0k')).length]).toEqual([1, 1]);
  });
});

describe('snapshots', () => {
  const SHORT_TOMBSTONES = { tombstoneMs: 2000, clockDriftMaxMs: 500, syncIntervalMs: 1000 };

  test('leave out the tombstones that are retained longer', async () => {
    const source = (await stores(1)).a;
    for (const key of ['live', 'deleted']) source.set(key, 1);
    let whole: (() => StoredChange) | undefined;
    const storage: StorePersistence = {
      open: async (snapshot) => {
        whole = snapshot;
        return [];
      },
      save: async () => {},
      close: async () => {},
    };
    const { h, a } = await stores(1, { ...SHORT_TOMBSTONES, storage });
    a.restore(source.snapshot());
    a.delete('deleted');
    const keys = () => a.snapshot().cells.flatMap(([, key]) => key || []);
    expect(keys().sort()).toEqual(['deleted', 'live']);
    await h.clock.advance(15_000);
    expect([keys(), a.stats().cells]).toEqual([['live'], 2]);
    // The storage still gets them when it compacts.
    expect([...(whole?.().put.values() ?? [])].map(([, key]) => key)).toContain('deleted');
  });

  test('keep the restored tombstone of an unknown writer', async () => {
    const [source, deleter] = [(await stores(1)).a, (await stores(1)).a];
    source.set('k', 1);
    deleter.restore(source.snapshot());
    deleter.delete('k');
    const { h, a } = await stores(1, SHORT_TOMBSTONES);
    a.restore(deleter.snapshot());
    await h.clock.advance(15_000);
    expect(a.snapshot().cells.map(([, key]) => key)).toContain('k');
  });

  test('contain all data and restore missing entries', async () => {
    const { h, a, b } = await stores(2);
    a.set('k', { n: 1 });
    a.setOf('s').add('x');
    a.counter('c').increment(4);
    const snapshot = structuredClone(a.snapshot());
    a.set('k', { n: 2 });
    const fresh = await stores(2);
    const [c, d] = fresh.all as [Store, Store];
    c.restore(snapshot);
    await fresh.h.clock.advance(200);
    expect([d.get('k'), d.setOf('s').values(), d.counter('c').value]).toEqual([{ n: 1 }, ['x'], 4]);
    b.restore(snapshot);
    await h.clock.advance(200);
    expect(b.get('k')).toEqual({ n: 2 });
    expect(() => b.restore({} as never)).toThrow(code('ERR_INVALID_DATA'));
    const [good] = snapshot.cells as [unknown[]];
    const fresher = (time: unknown) => good.map((one, i) => (i === 1 ? 'other' : i === 4 ? time : one));
    const before = b.snapshot();
    for (const bad of [null, 7, [], [null, null, null, {}], fresher(Number.NaN), fresher(2 ** 53 - 1)]) {
      const cells = [fresher(1), bad] as never;
      expect(() => b.restore({ version: 1, cells })).toThrow(code('ERR_INVALID_DATA'));
      expect(b.snapshot()).toEqual(before);
    }
    b.restore({ version: 1, cells: [fresher(1)] });
    expect(b.get('other')).toEqual({ n: 1 });
  });
});
