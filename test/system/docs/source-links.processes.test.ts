/** Messages, help texts and the docstrings that editors show may name a page of the manual. A move must not break them. */
import { readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import { pages, ROOT, textOf } from '../../support/io/docs.js';

const hasHeading = (page: string, anchor: string) =>
  [...textOf(page).matchAll(/^#+ (.*)$/gm)]
    .map(([, title = '']) => title.toLowerCase().replace(/[^\w -]/g, ''))
    .some((title) => title.replaceAll(' ', '-') === anchor);

test('each page that the source names exists', () => {
  const named = ['src', 'tools/sim'].flatMap((folder) =>
    readdirSync(ROOT + folder, { recursive: true, encoding: 'utf8' })
      .filter((path) => /\.(ts|html)$/.test(path))
      .flatMap((path) => [...textOf(`${folder}/${path}`).matchAll(/\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)]),
  );
  expect(named.length).toBeGreaterThan(0);
  const lost = named.filter(([, page = '', anchor]) => !pages.includes(page) || (anchor && !hasHeading(page, anchor)));
  expect(lost.map(([link]) => link)).toEqual([]);
});
