/** The earlier versions that a register's entry names. `durable.sim.test.ts` tests their effect on tombstones. */
import { expect, test } from 'vitest';
import { json } from '../../../src/codec/json.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { type Entry, type EntryData, makeEntry } from '../../../src/modules/store/entry.js';
import { encodeEntries, readEntries } from '../../../src/modules/store/messages.js';
import { DEFAULT_STORE_LIMITS } from '../../../src/modules/store/options.js';
import { replacedBy } from '../../../src/modules/store/replaced.js';
import { Seen } from '../../../src/modules/store/seen.js';
import { Table } from '../../../src/modules/store/table.js';

const id = (letter: string) => letter.repeat(16);
const entry = (letter: string, time: number, rest?: Partial<EntryData>): EntryData => {
  const place = { kind: 'register', key: 'key', field: '' } as const;
  return { ...place, writer: id(letter), time, removed: false, expiresAtMs: 0, value: 1, ...rest };
};

/** What a write names after these writers have each overwritten the key, at the times 1, 2 and so on. */
function after(letters: string, seen = new Seen()) {
  let held: EntryData | undefined;
  for (const [at, letter] of [...letters].entries()) held = entry(letter, at + 1, { replaced: replacedBy(held, seen) });
  return replacedBy(held, seen);
}

test('names each unseen writer once, with its latest version', () => {
  expect(after('aba')).toBe(`${id('b')}:2,${id('a')}:3`);
});

test('names only the four earliest unseen writers', () => {
  expect(after('abcdef')).toBe([...'abcd'].map((letter, at) => `${id(letter)}:${at + 1}`).join());
});

test('stops naming a version once it has been seen', () => {
  const seen = new Seen();
  const held = entry('b', 2, { replaced: `${id('a')}:1` });
  seen.raise(2, id('b'));
  expect(replacedBy(held, seen)).toBe(`${id('a')}:1`);
  seen.raise(1, id('a'));
  expect(replacedBy(held, seen)).toBeUndefined();
});

test.each([json(), msgpack()])('live, deleted and expired entries keep their names (%#)', (codec) => {
  const states = [{}, { value: null }, { removed: true, value: undefined }, { expiresAtMs: 5, value: undefined }];
  const entries = states.map((state) => entry('b', 2, { ...state, replaced: `${id('a')}:1` }));
  const message = codec.decode(codec.encode(encodeEntries('s', entries)));
  expect(readEntries(message, DEFAULT_STORE_LIMITS, () => {})).toMatchObject(entries);
});

test('a list of versions has neither names nor values', () => {
  const [tuple] = encodeEntries('s', [entry('b', 2, { replaced: `${id('a')}:1` })], false).c;
  expect(tuple).toEqual([0, 'key', '', 0, 2, 0]);
});

test('retained tombstones leave the fingerprints, and are not visited again', () => {
  const [table, without] = [new Table(DEFAULT_STORE_LIMITS), new Table(DEFAULT_STORE_LIMITS)];
  const deleted = (key: string, time: number) =>
    makeEntry(entry('a', time, { key, removed: true, value: undefined }), 0);
  for (let at = 0; at < 50; at++) table.merge(deleted(`key${at}`, 1));
  table.collect(5, () => 'retain');
  for (const one of [table, without]) one.merge(deleted('key0', 9));
  table.drop(table.get('r\0key1') as Entry);
  const fingerprints = (one: Table) => [one.rootAt(0), one.digest(8)];
  expect(fingerprints(table)).toEqual(fingerprints(without));
  expect([table.collect(6), table.empty]).toEqual([[], 49]);
  table.release();
  expect(fingerprints(table)).toEqual(fingerprints(without));
  expect([table.collect(6).length, table.empty]).toEqual([48, 1]);
});

test('the names do not change the fingerprint', () => {
  const [plain, naming] = [undefined, `${id('a')}:1`].map((replaced) => makeEntry(entry('b', 2, { replaced }), 9));
  expect({ ...naming, replaced: undefined }).toEqual(plain);
});

test.each([
  7,
  'text',
  `${id('a')}:`,
  Array(5)
    .fill(`${id('a')}:1`)
    .join(),
])('refuses an entry that names %j', (bad) => {
  const reasons: string[] = [];
  const message = encodeEntries('s', [entry('b', 2, { replaced: bad as string })]);
  expect(readEntries(message, DEFAULT_STORE_LIMITS, (reason) => reasons.push(reason))).toEqual([]);
  expect(reasons).toEqual(['cellsMalformed']);
});
