/** The saved figures, and the files that are generated from them. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { checkOrigins, readFigures, renew } from '../../../bench/figures.mjs';
import { generatedFiles } from '../../../bench/page-files.mjs';

const machine = { version: '1', cores: 2, cpu: 'a processor', platform: 'linux', arch: 'x64', node: 'v20' };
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

test('the page and READMEs show the saved figures', () => {
  const read = (path: string) => readFileSync(path, 'utf8');
  const files = Object.entries(generatedFiles(readFigures(), read));
  expect(files).toHaveLength(3);
  for (const [path, text] of files) expect(read(path), `${path}: run node bench/page.mjs`).toBe(text);
});

test('quick runs and failed measurements are not recorded', () => {
  expect(() => renew(before, { quick: true })).toThrow('--quick');
  const failed = { date: '2026-02-02', machine, kinds: [], idle: [{ kind: 'isogossip', error: 'ended' }] };
  expect(() => renew(before, failed)).toThrow('isogossip: ended');
});

test('parts of another version or date must be retaken', () => {
  const report = { date: '2026-01-01', machine, kinds: [], chat: [{ ours: 1 }] };
  const check = (change: object) => () => checkOrigins(renew(before, { ...report, ...change }));
  expect(check({})).not.toThrow();
  expect(check({ date: '2026-01-02' })).toThrow(/--only idle$/);
  expect(check({ machine: { ...machine, version: '2' } })).toThrow(/--only idle$/);
});

test('figures name their commit, and two commits never mix', () => {
  const report = { date: '2026-01-01', machine: { ...machine, commit: '0123abcd' }, kinds: [], chat: [{ ours: 1 }] };
  const figures = renew(before, report);
  expect(figures.taken).toContain('isogossip 1 (commit 0123abcd) on 2026-01-01');
  expect(() => checkOrigins(figures)).toThrow(/--only idle$/);
});

test('replaces a retaken part and keeps the others', () => {
  const report = { date: '2026-01-01', machine, kinds: [], skipped: ['locks: no etcd'] };
  const first = renew(before, { ...report, chat: [{ ours: 1 }, { ours: 2 }], locks: [{ ours: 3 }] });
  const second = renew(first, { ...report, chat: [{ ours: 4 }, { ours: 5, isBeside: true }], locks: [] });
  expect(second).toMatchObject({ chat: [{ ours: 4 }], locks: [{ ours: 3 }], idle: before.idle });
  expect(second.skipped).toBeUndefined();
});

test('no page is generated from figures of two dates', () => {
  const mixed = renew(before, { date: '2026-01-02', machine, kinds: [], chat: [{ ours: 1 }] });
  expect(() => generatedFiles(mixed, () => '')).toThrow(/--only idle$/);
});

test('large payloads are shown with their own commit', () => {
  const measured = { job: '1 MB', heap: 'small heap', ratios: [2] };
  const large = ['fetch', 'without the flag'].map((peer) => ({ ...measured, peer }));
  const report = { date: '2026-01-02', machine: { ...machine, commit: '0123abcd' }, kinds: [], large };
  const pageOf = (figures: typeof before) =>
    generatedFiles(figures, (path) => readFileSync(path, 'utf8'))['docs/performance.md'];

  const alone = pageOf(renew(before, report));
  expect(alone).toContain('its figures are of isogossip 1 on 2026-01-01');
  expect(alone).toContain('this section are of isogossip 1 (commit 0123abcd) on 2026-01-02');
  expect(alone).toContain('| 1 MB | **2.00** |');
  expect(pageOf(renew(before, { ...report, idle: before.idle }))).not.toContain('this section are of');
});

test('stores get a section once they have figures', () => {
  const stores = [1, 2, 3].map(() => ({ what: 'first sync', peer: 'Redis', mustAgree: true, ratios: [2] }));
  const pageOf = (figures: typeof before) =>
    generatedFiles(figures, (path) => readFileSync(path, 'utf8'))['docs/performance.md'];
  expect(pageOf(before)).not.toContain('## Stores');
  const report = { date: '2026-01-01', machine, kinds: [], stores };
  expect(pageOf(renew(before, report))).toMatch(/## Stores[^#]*\| first sync \| \*\*2.00\*\* \|/);
});

test('optional parts of a report are not saved', () => {
  expect(renew(before, { date: '2026-01-02', machine, kinds: [], durable: [{ entries: 1 }] })).toEqual(before);
});
