/** The figures of docs/performance.md outlive a run that could not measure a library. */
import { expect, test } from 'vitest';
import { older, renew } from '../../../bench/figures.mjs';

const machine = { cores: 2, cpu: 'a processor', platform: 'linux', arch: 'x64', node: 'v20' };
const row = (kind: string, members: number, bytes: number) => ({ kind, members, bytes });
const before = renew(
  { kinds: [] },
  {
    date: '2026-01-01',
    machine,
    load: 1,
    kinds: [
      { name: 'isogossip', version: '1' },
      { name: 'gossip', version: '1' },
      { name: 'memberlist', version: '1' },
    ],
    idle: [row('isogossip', 3, 10), row('gossip', 3, 20), row('memberlist', 3, 30), row('gossip', 30, 40)],
    codec: [{ codec: 'json', iso: { encode: 1 }, peer: { encode: 2 } }],
  },
);

test('rows of a library that was not measured stay, and say of when they are', () => {
  const after = renew(before, {
    date: '2026-02-02',
    machine,
    load: 2,
    kinds: [
      { name: 'isogossip', version: '2' },
      { name: 'memberlist', version: '1' },
    ],
    idle: [row('isogossip', 3, 11), row('memberlist', 3, 31)],
    codec: [{ codec: 'json', iso: { encode: 3 } }],
  });
  expect(after.idle.map(({ kind, members, bytes }: ReturnType<typeof row>) => [kind, members, bytes])).toEqual([
    ['isogossip', 3, 11],
    ['gossip', 3, 20],
    ['memberlist', 3, 31],
    ['gossip', 30, 40],
  ]);
  expect(after.kinds.map(({ version }: { version: string }) => version)).toEqual(['2', '1', '1']);
  expect(after.codec).toEqual(before.codec);
  expect(older(after.idle, after.taken)).toBe(
    'The results for "gossip" come from an earlier run (2026-01-01, 2 cores (a processor), linux x64, Node v20).',
  );
  expect(older(before.idle, before.taken)).toBe('');
});

test('a quick look and a failed measurement are no figures', () => {
  expect(() => renew(before, { quick: true })).toThrow('--quick');
  const failed = { date: '2026-02-02', machine, kinds: [], idle: [{ kind: 'isogossip', error: 'ended' }] };
  expect(() => renew(before, failed)).toThrow('isogossip: ended');
});
