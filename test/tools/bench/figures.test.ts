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
    kinds: [
      { name: 'isogossip', version: '1' },
      { name: 'gossip', version: '1' },
      { name: 'memberlist', version: '1' },
    ],
    idle: [row('isogossip', 3, 10), row('gossip', 3, 20), row('memberlist', 3, 30), row('gossip', 30, 40)],
  },
);

test('rows of an unmeasured library stay, with their date', () => {
  const after = renew(before, {
    date: '2026-02-02',
    machine,
    kinds: [
      { name: 'isogossip', version: '2' },
      { name: 'memberlist', version: '1' },
    ],
    idle: [row('isogossip', 3, 11), row('memberlist', 3, 31)],
  });
  expect(after.idle.map(({ kind, members, bytes }: ReturnType<typeof row>) => [kind, members, bytes])).toEqual([
    ['isogossip', 3, 11],
    ['gossip', 3, 20],
    ['memberlist', 3, 31],
    ['gossip', 30, 40],
  ]);
  expect(after.kinds.map(({ version }: { version: string }) => version)).toEqual(['2', '1', '1']);
  expect(older(after.idle, after)).toBe('"gossip": measured on 2026-01-01.');
  expect(older(before.idle, before)).toBe('');
});

test('quick runs and failed measurements are not recorded', () => {
  expect(() => renew(before, { quick: true })).toThrow('--quick');
  const failed = { date: '2026-02-02', machine, kinds: [], idle: [{ kind: 'isogossip', error: 'ended' }] };
  expect(() => renew(before, failed)).toThrow('isogossip: ended');
});

test('marks rows of other code, even from the same day', () => {
  const report = { date: '2026-01-01', machine: { ...machine, source: 'changed' }, kinds: [] };
  const after = renew(before, { ...report, idle: [row('isogossip', 3, 11), row('memberlist', 3, 31)] });
  expect(older(after.idle, after)).toBe('"gossip": measured on 2026-01-01 with earlier code.');
  expect(older([{ ...before.idle[0], release: '0.3.0' }], after)).toBe('Measured on 2026-01-01 with 0.3.0.');
});

test('replaces a retaken part and keeps the others', () => {
  const report = { date: '2026-01-01', machine, kinds: [], skipped: ['locks: no etcd'] };
  const first = renew(before, { ...report, chat: [{ ours: 1 }, { ours: 2 }], locks: [{ ours: 3 }] });
  const second = renew(first, { ...report, chat: [{ ours: 4 }, { ours: 5, isBeside: true }], locks: [] });
  expect(second).toMatchObject({ chat: [{ ours: 4 }], locks: [{ ours: 3 }], idle: before.idle });
  expect(second.skipped).toBeUndefined();
});
