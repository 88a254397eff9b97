/** Orders of items that random runs rarely produce. */
import { expect, test } from 'vitest';
import { makeEntry, removedEntry } from '../../../src/modules/store/entry.js';
import { encodeItem, type Item } from '../../../src/modules/store/log-format.js';
import { LogReader } from '../../../src/modules/store/log-reader.js';
import { resolveStoreOptions } from '../../../src/modules/store/options.js';
import { Replica } from '../../../src/modules/store/replica.js';

const by = 'a'.repeat(16);
const entry = makeEntry(
  { kind: 'map', key: 'map', field: 'a', writer: by, time: 5, removed: false, expiresAtMs: 0, value: 1 },
  1,
);
const claims = { seen: [[by, 0, 10]], floor: 10 } as const;

/** An item's id is its number. Each item is a page. */
function read(...items: Partial<Item>[]) {
  const replica = new Replica({ ...resolveStoreOptions({}), writer: 'b'.repeat(16) });
  const reader = new LogReader(replica, (input) => replica.handle(input, 0, Date.UTC(2026, 0, 1)));
  for (const [index, item] of items.entries()) {
    const stored = { number: index + 1, id: `${index + 1}`, bytes: encodeItem({ entries: [], ...item }) };
    reader.take({ nowMs: 0, continues: index > 0, items: [stored], hasMore: index + 1 < items.length }, 0);
  }
  return { value: replica.table.shown({ kind: 'map', key: 'map', field: 'a' }), seen: replica.seen, ...reader };
}

test('a compaction drops a value that it has collected', () => {
  const { value, state } = read({ entries: [entry] }, { by }, { by, of: '2', end: { number: 2, id: '2' }, ...claims });
  expect([value, state.trimBefore?.id]).toEqual([undefined, '2']);
});

test('an end whose copies were lost is ignored', () => {
  const { value, state } = read(
    { entries: [entry] },
    { by },
    { by, of: '2', end: { number: 3, id: 'lost' }, ...claims },
  );
  expect([value, state.trimBefore]).toEqual([1, undefined]);
});

test('a claim before the copies does not delete them', () => {
  expect(read({ by }, claims, { by, of: '1', entries: [entry] }).value).toBe(1);
});

test('a claim after a lost claim is ignored', () => {
  expect(read({ seen: [[by, 0, 2]] }, { seen: [[by, 5, 10]] }).seen.through(by)).toBe(2);
});

test('a deleted value that is appended late gets a tombstone', () => {
  const { value, unlogged } = read(
    { by },
    { by, of: '1', end: { number: 1, id: '1' }, ...claims },
    { entries: [entry] },
  );
  expect([value, ...unlogged.values()]).toEqual([undefined, removedEntry(entry)]);
});
