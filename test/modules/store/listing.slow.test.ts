/** Listings by prefix and the sizes of maps, against a scan of the table. */
import { afterEach, expect, test, vi } from 'vitest';
import { type Entry, isLive, type Kind, makeEntry } from '../../../src/modules/store/entry.js';
import { timeAt } from '../../../src/modules/store/hybrid-clock.js';
import { SortedStrings } from '../../../src/modules/store/sorted-strings.js';
import { Table } from '../../../src/modules/store/table.js';
import { Random } from '../../../src/protocol/random.js';
import { seeded } from '../../support/sim/seeded.js';
import { closeStores, storeOn, stores } from './open-stores.js';

closeStores();
afterEach(() => vi.restoreAllMocks());

const START_MS = Date.UTC(2026, 0, 1);
const LETTERS = ['a', 'b', '/', 'é', '\uffff', '😀'];
const newTable = () => new Table({ cellsMax: 1e6, bytesMax: 2 ** 30 });

function entryOf(kind: Kind, key: string, field: string, more: Partial<Entry> = {}): Entry {
  const version = { writer: 'a'.repeat(16), time: timeAt(START_MS), removed: false, expiresAtMs: 0 };
  return makeEntry({ kind, key, field, ...version, value: 1, ...more }, 9);
}

seeded(2)('listings and sizes always equal a scan', 5, (seed) => {
  const random = new Random(seed);
  const word = (most: number) =>
    Array.from({ length: random.below(most + 1) }, () => LETTERS[random.below(6)]).join('');
  const table = newTable();
  let nowMs = START_MS;
  const firstRead = random.below(2) * 500;
  for (let step = 0; step < 2500; step++) {
    // The clock also goes back, and most reads come before the sweep.
    nowMs += random.below(50) === 0 ? -300 : random.below(20);
    const isMap = random.below(2) === 0;
    const removed = random.below(3) === 0;
    const hasTtl = !removed && random.below(isMap ? 100 : 3) === 0;
    const entry = entryOf(isMap ? 'map' : 'register', word(isMap ? 1 : 3), isMap ? word(1) : '', {
      writer: String(random.below(2)).repeat(16),
      time: timeAt(nowMs - random.below(500)),
      removed,
      value: removed ? undefined : step,
      expiresAtMs: hasTtl ? nowMs + random.below(400) - 50 : 0,
    });
    table.merge(entry, nowMs);
    const upkeep = random.below(40);
    if (upkeep === 0) table.expire(nowMs);
    else if (upkeep === 1) table.clear(timeAt(nowMs - 200));
    else if (upkeep === 2) table.collect(timeAt(nowMs - 1000));
    else if (upkeep < 6) table.drop([...table.all()][random.below(table.size)] as Entry);
    if (step < firstRead) continue;
    const live = [...table.all()].filter((one) => isLive(one, nowMs));
    const [prefix, map] = [word(2), word(1)];
    const keys = live.flatMap(({ kind, key }) => (kind === 'register' && key.startsWith(prefix) ? key : []));
    expect(table.liveRegisters(prefix, nowMs).map(({ key }) => key)).toEqual(keys.sort());
    const fields = new Set(live.flatMap(({ kind, key, field }) => (kind === 'map' && key === map ? field : [])));
    expect(table.countLive('map', map, nowMs)).toBe(fields.size);
    const values = table.liveFields('map', map, nowMs).map((field) => [field, table.visible('map', map, field, nowMs)]);
    expect(table.liveValues('map', map, nowMs)).toEqual(values);
  }
});

seeded()('sorted strings survive splits and emptied chunks', 5, (seed) => {
  const random = new Random(seed);
  const model = new Set(Array.from({ length: 300 }, () => String(random.below(1e5))));
  const sorted = new SortedStrings([...model]);
  const check = (prefix: string) =>
    expect(sorted.withPrefix(prefix)).toEqual([...model].filter((one) => one.startsWith(prefix)).sort());
  for (let round = 0; round < 2; round++) {
    while (model.size < 3000) {
      const text = String(random.below(1e5));
      if (!model.has(text)) sorted.add(text);
      model.add(text);
    }
    for (const text of [...model]) {
      if (model.size % 100 === 0) for (const length of [0, 1, 2, 5]) check(text.slice(0, length));
      sorted.delete(text);
      model.delete(text);
    }
    check('');
  }
});

test('a listing looks only at its live matches', () => {
  const table = newTable();
  for (let i = 0; i < 5000; i++) table.merge(entryOf('register', `room/${i % 500}/${i}`, ''));
  table.liveRegisters('', START_MS);
  const removal = { removed: true, value: undefined };
  for (let i = 0; i < 1000; i++) table.merge(entryOf('register', `room/7/old/${i}`, '', removal));
  const looks = [vi.spyOn(String.prototype, 'startsWith'), vi.spyOn(table, 'get'), vi.spyOn(table, 'all')];
  const found = table.liveRegisters('room/7/', START_MS);
  const counts = looks.map(({ mock }) => mock.calls.length);
  expect([found.length, ...counts]).toEqual([10, 11, 10, 0]);
});

test('a store that never lists keeps no index', async () => {
  const add = vi.spyOn(SortedStrings.prototype, 'add');
  const { a } = await stores(1);
  a.set('a', 1);
  a.keys();
  a.set('b', 1);
  expect(add).not.toHaveBeenCalled();
});

test('only the first read of a size counts fields', async () => {
  const scans = vi.spyOn(Table.prototype, 'liveFields');
  const { a } = await stores(1);
  const [map, set] = [a.map('m'), a.setOf<number>('s')];
  for (let i = 1; i <= 20; i++) {
    map.set(`f${i}`, i);
    set.add(i);
    expect([map.size, set.size]).toEqual([i, i]);
  }
  map.clear();
  set.delete(1);
  expect([map.size, set.size, scans.mock.calls.length]).toEqual([0, 19, 2]);
});

test("a map's entries are read-only, and need no look-ups", async () => {
  const { a } = await stores(1);
  const map = a.map<object>('m');
  for (const field of ['b', 'gone', 'a']) map.set(field, { bytes: Uint8Array.of(1) });
  map.delete('gone');
  const looks = vi.spyOn(Table.prototype, 'field');
  const entries = map.entries();
  expect(looks).not.toHaveBeenCalled();
  expect(entries.map(([field, value]) => [field, value === map.get(field), Object.isFrozen(value)])).toEqual([
    ['b', true, true],
    ['a', true, true],
  ]);
});

test('listings follow merges, restores and writes in a loop', async () => {
  const { h, members, a, b } = await stores(2);
  expect(a.keys({ prefix: 'k/' })).toEqual([]);
  for (const key of ['k/c', 'k/a', 'l', 'k/b']) b.set(key, key);
  await h.clock.advance(1000);
  for (const key of a.keys({ prefix: 'k/' })) {
    a.delete(key);
    a.set(`${key}2`, 2);
  }
  expect(a.keys({ prefix: 'k/' })).toEqual(['k/a2', 'k/b2', 'k/c2']);
  const copy = await storeOn(h, members[0] as (typeof members)[0], { name: 'copy' });
  expect(copy.entries({ prefix: '' })).toEqual([]);
  copy.restore(a.snapshot());
  expect(copy.entries({ prefix: '' }).join(' ')).toBe('k/a2,2 k/b2,2 k/c2,2 l,l');
});
