/** Every claim in the tables of `SECURITY.md` links to test files that exist. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ROOT, textOf } from '../../support/io/docs.js';

test('each claim in SECURITY.md links to existing tests', () => {
  const tables = textOf('SECURITY.md').match(/^\|.*\| tests \|\n(\|.*\n)+/gm) ?? [];
  const rows = tables.flatMap((table) => table.trim().split('\n').slice(2));
  expect(rows.length).toBeGreaterThan(10);
  const unproven = rows.filter((row) => {
    const paths = [...row.matchAll(/\]\(((?:\.\.\/)*test\/[^)]+)\)/g)].map(([, path = '']) => path);
    return paths.length === 0 || !paths.every((path) => existsSync(join(ROOT, path)));
  });
  expect(unproven).toEqual([]);
});
