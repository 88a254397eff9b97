/** How a store finds the watchers of a change. */
import { expect, test } from 'vitest';
import type { Change } from '../../../src/modules/store/machine.js';
import { Watchers } from '../../../src/modules/store/watch.js';

const change = { kind: 'register', key: 'ab', field: '', value: 1, local: true, bytes: 1 } as Change;

test('watchers of keys and prefixes run in their order', () => {
  const watchers = new Watchers(() => {});
  const calls: number[] = [];
  const all = ['ab', { prefix: 'a' }, 'a', { prefix: 'b' }, 'ab', { prefix: '' }];
  for (const [at, what] of all.entries()) watchers.add(what, undefined, () => calls.push(at));
  watchers.notify(change);
  expect(calls).toEqual([0, 1, 4, 5]);
});

test('stopping twice leaves a later watcher of the key', () => {
  const watchers = new Watchers(() => {});
  let calls = 0;
  const stop = watchers.add('ab', undefined, () => {});
  stop();
  watchers.add('ab', undefined, () => calls++);
  stop();
  watchers.notify(change);
  expect(calls).toBe(1);
});
