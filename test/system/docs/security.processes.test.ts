/** Every claim in the tables of `SECURITY.md` and `docs/internals/guarantees.md` links to test files that exist. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { ROOT, textOf } from '../../support/io/docs.js';

test.each(['SECURITY.md', 'docs/internals/guarantees.md'])('each claim in %s links to existing tests', (page) => {
  const tables = textOf(page).match(/^\|.*\| tests \|\n(\|.*\n)+/gm) ?? [];
  const rows = tables.flatMap((table) => table.trim().split('\n').slice(2));
  expect(rows.length).toBeGreaterThan(10);
  const unproven = rows.filter((row) => {
    const paths = [...row.matchAll(/\]\(((?:\.\.\/)*test\/[^)]+)\)/g)].map(([, path = '']) => path);
    return paths.length === 0 || !paths.every((path) => existsSync(join(ROOT, dirname(page), path)));
  });
  expect(unproven).toEqual([]);
});
