/** How a store finds the watchers of a change. */
import { expect, test, vi } from 'vitest';
import { ReadOnly } from '../../../src/base/read-only.js';
import type { Change } from '../../../src/modules/store/machine.js';
import { Watchers } from '../../../src/modules/store/watch.js';

const change = { kind: 'register', key: 'ab', field: '', value: 1, local: true, bytes: 1 } as Change;
const readOnly = new ReadOnly();

test('watchers of keys and prefixes run in their order', () => {
  const watchers = new Watchers(() => {});
  const calls: number[] = [];
  const all = ['ab', { prefix: 'a' }, 'a', { prefix: 'b' }, 'ab', { prefix: '' }];
  for (const [at, what] of all.entries()) watchers.add(what, undefined, () => calls.push(at));
  watchers.notify(change, readOnly);
  expect(calls).toEqual([0, 1, 4, 5]);
});

test('stopping twice leaves a later watcher of the key', () => {
  const watchers = new Watchers(() => {});
  let calls = 0;
  const stop = watchers.add('ab', undefined, () => {});
  stop();
  watchers.add('ab', undefined, () => calls++);
  stop();
  watchers.notify(change, readOnly);
  expect(calls).toBe(1);
});

test('a change does not look at other prefixes', () => {
  const watchers = new Watchers(() => {});
  let calls = 0;
  for (let i = 0; i < 1000; i++) watchers.add({ prefix: `room/${i}/` }, undefined, () => calls++);
  const looks = [vi.spyOn(Map.prototype, 'get'), vi.spyOn(Set.prototype, 'has')];
  watchers.notify({ ...change, key: 'room/77/name' }, readOnly);
  const counts = looks.map(({ mock }) => mock.calls.length);
  for (const look of looks) look.mockRestore();
  expect(calls).toBe(1);
  expect(Math.max(...counts)).toBeLessThan(10);
});

test('stopping a prefix leaves others of its length', () => {
  const watchers = new Watchers(() => {});
  const calls: string[] = [];
  const add = (prefix: string) => watchers.add({ prefix }, undefined, () => calls.push(prefix));
  const stop = add('a');
  stop();
  add('a');
  add('b')();
  add('ab');
  add('abc');
  stop();
  watchers.notify(change, readOnly);
  expect(calls).toEqual(['a', 'ab']);
});

test("a watcher cannot change the store's own value", () => {
  const watchers = new Watchers(() => {});
  const value = { bytes: Uint8Array.of(1) };
  const seen: number[] = [];
  watchers.add('ab', undefined, (given) => seen.push(...(given.value as typeof value).bytes.fill(2)));
  watchers.notify({ ...change, value }, readOnly);
  expect([seen, [...value.bytes]]).toEqual([[2], [1]]);
});
