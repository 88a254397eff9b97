/** The fields of a record that travel as tags. */
import { expect, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { takeHiddenTags, withHiddenTags } from '../../../src/wire/native/hidden-tags.js';
import type { MemberRecord } from '../../../src/wire/packet.js';

const cluster = { name: 'shop', acceptUnnamed: true };
const FIELDS = { revision: 3, storeless: true, tcpOnly: true, compressor: 'snappy', cluster };
const TAGS = ['revision=3', 'storeless', 'tcp-only', 'compressor=snappy', 'cluster~shop'].map(
  (tag) => `isogossip:${tag}`,
);

function read(tags: string[]): unknown {
  const record = { tags } as unknown as MemberRecord;
  takeHiddenTags(record);
  return record;
}

test('writes hidden tags after the visible ones', () => {
  const record = { ...FIELDS, tags: ['api'] } as unknown as MemberRecord;
  expect(withHiddenTags(record, DEFAULT_LIMITS)).toEqual(['api', ...[1, 2, 3, 0, 4].map((i) => TAGS[i])]);
});

test('reads hidden tags at any position', () => {
  expect(read([...TAGS, 'api'])).toEqual({ ...FIELDS, tags: ['api'] });
  expect(read([...TAGS].reverse())).toEqual({ ...FIELDS, tags: [] });
});

test('keeps unknown and malformed tags for other members', () => {
  const tags = ['isogossip:later', 'isogossip:revision=x', 'isogossip:cluster=', 'isogossip:storeless2'];
  expect(read([...tags])).toEqual({ tags });
});
