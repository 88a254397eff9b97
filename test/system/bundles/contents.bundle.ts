/** What the packed package contains: its size, its manual, and code that bundles without warnings. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { missingLicenses } from '../../../tools/licenses.mjs';
import { installPacked, type Project } from './packed.js';

let project: Project;
let files: string[];
beforeAll(async () => {
  project = await installPacked();
  files = readdirSync(project.installed, { recursive: true, encoding: 'utf8' }).filter((path) =>
    statSync(join(project.installed, path)).isFile(),
  );
});
afterAll(() => project.remove());

test('the package unpacks to less than 8.2 MB', () => {
  expect(files.reduce((sum, path) => sum + statSync(join(project.installed, path)).size, 0)).toBeLessThan(8_200_000);
});

test('no script refers to a source map', () => {
  // The package has no sources, so webpack's source-map-loader and Vitest would warn about every map.
  const refers = (path: string) => readFileSync(join(project.installed, path), 'utf8').includes('# sourceMappingURL=');
  expect(files.filter((path) => /\.(js|ts)$/.test(path) && refers(path))).toEqual([]);
});

const textOf = (path: string) => readFileSync(join(project.installed, path), 'utf8');

test('pages for contributors are left out', () => {
  expect(files.filter((path) => /^(CONTRIBUTING|bench|docs.internals)/.test(path))).toEqual([]);
});

test('scripts keep only licences and annotations as comments', () => {
  const scripts = files.filter((path) => /^dist.*\.js$/.test(path));
  expect(scripts.filter((path) => /^ *(\/\/|\/\*\*)/m.test(textOf(path)))).toEqual([]);
  const modules = scripts.filter((path) => !path.includes('cjs')).map(textOf);
  for (const kept of ['/* @__PURE__ */', '/* webpackIgnore: true */', '/* @vite-ignore */']) {
    expect(
      modules.some((text) => text.includes(kept)),
      kept,
    ).toBe(true);
  }
  expect(missingLicenses(join(project.installed, 'dist'))).toEqual([]);
});

test('the build keeps the class name that logs show', () => {
  expect(files.filter((path) => path.endsWith('.js') && textOf(path).includes('class _GossipError'))).toEqual([]);
});

test('declarations keep their docs, and unreachable ones are left out', () => {
  expect(textOf('dist/cjs/cluster/cluster.d.ts')).toContain('@example');
  expect(files).not.toContain(join('dist/cjs/cli/args.d.ts'));
});

test('one file has the helpers of CommonJS', () => {
  expect(files.filter((path) => path.endsWith('.js') && textOf(path).includes('var __toCommonJS ='))).toEqual([
    join('dist/cjs/shared/helpers.js'),
  ]);
});

test('relative links lead to files in the package', () => {
  const links = files
    .filter((path) => path.endsWith('.md'))
    .flatMap((page) =>
      [...readFileSync(join(project.installed, page), 'utf8').matchAll(/(?:\]\(|src=")(?!https?:)([^)"#\s]+)/g)].map(
        ([, path = '']) => ({ page, target: join(dirname(page), path) }),
      ),
    );
  expect(links).toContainEqual({ page: 'README.md', target: 'docs/start.md' });
  // The threat model cites tests, which only the repository has.
  const checked = links.filter(({ page, target }) => page === 'README.md' || !target.startsWith('test/'));
  expect(checked.filter(({ target }) => !existsSync(join(project.installed, target)))).toEqual([]);
});

test('esbuild bundles a leaf without warnings', async () => {
  // esbuild hides warnings about files in node_modules, but not those of a linked or vendored package.
  const vendored = join(project.folder, 'vendor');
  await cp(project.installed, vendored, { recursive: true });
  const { warnings } = await build({
    stdin: { contents: readFileSync(new URL('page.js', import.meta.url), 'utf8'), resolveDir: vendored },
    bundle: true,
    write: false,
    format: 'esm',
    logLevel: 'silent',
  });
  expect(warnings.map(({ text }) => text)).toEqual([]);
});
