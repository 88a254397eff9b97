/** Members refuse a member before 0.10.0, and say what to upgrade. */
import { expect, test } from 'vitest';
import { OLDEST_REVISION, REVISION } from '../../src/base/features.js';
import type { Cluster } from '../../src/index.js';
import type { Members } from '../../src/protocol/membership/members.js';
import { type MemberRow, toRecord } from '../../src/protocol/membership/row.js';
import { gossipV1 } from '../../src/v1.js';
import { Harness, recorder } from '../support/cluster-harness.js';
import { MemoryGoPeer } from '../support/memory-go-peer.js';

/** Makes a member that has not joined announce another revision. */
function announcing(revision: number | undefined, member: Cluster): Cluster {
  const self = member.shell.core.members.self as MemberRow;
  self.traits = { ...self.traits, revision };
  return member;
}

const tags = (length: number) => Array.from({ length }, (_, i) => `t${i}`);
const revisionAt = (member: Cluster, { id }: Cluster) => member.shell.core.members.get(id)?.revision;

test.each([undefined, 3, OLDEST_REVISION - 1])('a joiner of revision %s is refused', async (revision) => {
  const h = new Harness();
  const seed = await h.member();
  const joiner = announcing(revision, await h.member());
  await expect(h.within(joiner.join('m0'), 30_000)).rejects.toThrow(
    'the joining member runs isogossip before 0.10.0; upgrade it',
  );
  expect(seed.members()).toHaveLength(1);
});

test.each([undefined, 3, OLDEST_REVISION - 1])('a seed of revision %s is refused', async (revision) => {
  const h = new Harness();
  const seed = announcing(revision, await h.member());
  const joiner = await h.member();
  await expect(h.within(joiner.join('m0'), 30_000)).rejects.toThrow('m0 runs isogossip before 0.10.0; upgrade it');
  await h.clock.advance(10_000);
  expect([seed.members().length, joiner.members().length]).toEqual([1, 1]);
});

test.each([
  { count: 0, shown: OLDEST_REVISION },
  { count: 63, shown: OLDEST_REVISION },
  { count: 64, shown: 2 },
])('0.10.0 with $count tags is a seed and a joiner', async ({ count, shown }) => {
  const h = new Harness();
  const logger = recorder();
  const previous = async () => announcing(OLDEST_REVISION, await h.member({ tags: tags(count) }));
  const [seed, member, joiner] = [await previous(), await h.member({ logger }), await previous()];
  await h.within(member.join('m0'), 5000);
  await h.within(joiner.join('m1'), 5000);
  expect([revisionAt(member, seed), revisionAt(member, joiner)]).toEqual([shown, shown]);
  expect(revisionAt(seed, member)).toBe(REVISION);
  expect(logger.lines.join()).not.toContain('upgrade');
});

test.each([
  { limits: { tagsMax: 4 }, count: 4, others: {} },
  { limits: {}, count: 64, others: { tagsMax: 128 } },
])('$count tags that crowd out the revision fit other limits', async ({ limits, count, others }) => {
  const h = new Harness();
  const seed = await h.member({ limits: others });
  const joiner = await h.member({ limits, tags: tags(count) });
  await h.within(joiner.join('m0'), 5000);
  expect(revisionAt(seed, joiner)).toBe(2);
});

test('an old member that another seed admitted causes a warning', async () => {
  const h = new Harness();
  const logger = recorder();
  const [member, seed] = await h.pair({ logger }, {});
  const old = announcing(OLDEST_REVISION - 1, await h.member());
  // A seed of 0.10.0 admits it, and passes its record on.
  const record = toRecord(old.shell.core.members.self as MemberRow, true);
  (member.shell.core.members as Members).merge(record, seed.id);
  await h.clock.advance(1000);
  expect(logger.lines.join()).toContain('m2 runs isogossip before 0.10.0; upgrade it');
});

test('a Go peer needs no revision', async () => {
  const h = new Harness();
  const logger = recorder();
  const [member, other] = await h.pair({ v1: gossipV1(), logger }, { logger });
  const peer = await MemoryGoPeer.start(h, '01900000-0000-7000-8000-000000000001');
  await h.within(member.join('go'), 5000);
  await h.until(() => other.member(peer.id)?.state === 'alive', 5000);
  expect(logger.lines.join()).not.toContain('upgrade');
});
