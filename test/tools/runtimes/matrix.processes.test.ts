/** What `npm run test:contracts` makes of the contracts' results. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { matrix, replaceMatrix } from '../../../tools/runtimes/matrix.mjs';
import { failures, runContracts } from '../../../tools/runtimes/run.mjs';
import { runtimes } from '../../../tools/runtimes/runtimes.mjs';

test('docs/reference/runtimes-matrix.md has a column for each runtime', () => {
  const docs = readFileSync('docs/reference/runtimes-matrix.md', 'utf8');
  const table = /(\| suite[\s\S]*\|)\n<!-- end of matrix -->/.exec(docs)?.[1];
  expect(replaceMatrix(docs, table)).toBe(docs);
  for (const { title } of runtimes) expect(table).toContain(` ${title} `);
});

test('the matrix shows failed, missing and skipped suites', () => {
  const result = (suite: string, ok = true) => ({ suite, name: 'x', ok, tookMs: 1 });
  const [a, b, c] = ['a', 'b', 'c'].map((name) => ({ name, title: name.toUpperCase() }));
  const reports = {
    a: { trace: '0123456789', results: [result('one'), result('one'), result('last')] },
    b: { trace: '0123456789', results: [result('one', false), result('one'), result('mine'), result('last')] },
  };
  expect(
    matrix([a, b, c], reports)
      .split('\n')
      .map((line) => line.replace(/ +/g, ' ')),
  ).toEqual([
    '| suite | A | B | C |',
    expect.stringMatching(/^\|-+\|-+\|-+\|-+\|$/),
    '| one | ✓ | **1 of 2 failed** | not run |',
    '| mine | – | ✓ | not run |',
    '| last | ✓ | ✓ | not run |',
  ]);
});

// It bundles the contract suites, which can take over 20 s on a busy host.
test('a missing, wrong or empty runtime counts as failed', { timeout: 120_000 }, async () => {
  const empty = { runtime: 'Y 1', trace: '', results: [] };
  const broken = [
    { name: 'x', title: 'X', run: () => Promise.reject(new Error('it is not there')) },
    { name: 'y', title: 'Y', run: async () => empty },
    { name: 'z', title: 'Z', run: async () => ({ ...empty, results: [{}] }) },
  ];
  const { outcomes } = await runContracts(broken);
  expect(broken.flatMap((runtime) => failures(runtime, outcomes.get(runtime.name)))).toEqual([
    'X: not run: it is not there',
    'Y: not run: it ran nothing',
    'Z: not run: this is Y 1, not Z',
  ]);
});
