/** The stable time: a tombstone may be collected only once every member has received it. */
import { expect, test } from 'vitest';
import { VersionVectors } from '../../../src/modules/store/version-vectors.js';

test('collects nothing until every member has reported', () => {
  const vectors = new VersionVectors('a1');
  const theirs = (writer: string) => ({
    writer,
    has: new Map([
      ['a1', 40],
      ['b1', 50],
    ]),
    believed: 0,
    floor: 0,
  });
  expect(vectors.stable(100, ['b'])).toBe(0);
  vectors.onVersions('b', theirs('b1'));
  vectors.synced(theirs('b1').has);
  expect(vectors.stable(100, ['b'])).toBe(40);
  expect(vectors.stable(100, ['b', 'c'])).toBe(0);
  vectors.without('c');
  expect(vectors.stable(100, ['b', 'c'])).toBe(40);
});
