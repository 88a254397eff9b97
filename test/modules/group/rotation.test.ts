/** Equal members take turns, in a new order in each round. */
import { expect, test } from 'vitest';
import type { Member, MemberId } from '../../../src/index.js';
import { Rotation } from '../../../src/modules/group/rotation.js';

function group(names: string, self = '0') {
  const members = new Map<MemberId, Member>();
  const add = (id: string) => members.set(id as MemberId, { id, state: 'alive' } as Member);
  for (const id of names + self) add(id);
  const rotation = new Rotation({ id: self as MemberId }, members);
  const take = (count: number, costOf: (id: string) => number = () => 0) =>
    Array.from({ length: count }, () => rotation.next(new Set(), costOf)?.id).join('');
  return { members, add, take };
}
const sorted = (text: string) => [...text].sort().join('');

test.each([0, 5])('at the equal cost %i, rounds are complete and differ', (cost) => {
  const { take } = group('abc');
  const rounds = Array.from({ length: 100 }, () => take(3, () => cost));
  expect([new Set(rounds.map(sorted)), new Set(rounds).size]).toEqual([new Set(['abc']), 6]);
});

test('two workers share every second call', () => {
  const { take } = group('ab');
  const heavy = Array.from({ length: 400 }, () => take(2)[1]);
  expect(Math.abs(heavy.filter((id) => id === 'a').length - 200)).toBeLessThan(40);
});

test('the others share evenly while one member is busy', () => {
  const { take } = group('abc');
  expect(sorted(take(40, (id) => Number(id === 'c')))).toBe('a'.repeat(20) + 'b'.repeat(20));
});

test('a round skips who has left, and the next has newcomers', () => {
  const { members, add, take } = group('abc');
  const first = take(1);
  const [gone = '', last] = 'abc'.replace(first, '');
  members.delete(gone as MemberId);
  add('d');
  expect([take(1), sorted(take(3))]).toEqual([last, sorted(`${first}${last}d`)]);
});

test("the caller's id decides its orders", () => {
  const [first, again, other] = ['1', '1', '2'].map((self) => group('abcd', self).take(40));
  expect(again).toBe(first);
  expect(other).not.toBe(first);
});
