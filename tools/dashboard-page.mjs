/** Bundles the dashboard's page. The build embeds the result, so the package reads no files at run time. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { bundleWithLicenses } from './licenses.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const read = (...path) => readFile(join(root, ...path), 'utf8');
const FOLDER = 'src/dashboard/page';

/** @returns {Promise<import('../src/dashboard/handler.js').PageFiles>} */
export async function bundlePage() {
  const outputFiles = await bundleWithLicenses({
    entryPoints: [`${FOLDER}/main.ts`, `${FOLDER}/page.css`],
    outdir: 'page',
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2022',
  });
  const output = (extension) => outputFiles.find(({ path }) => path.endsWith(extension)).text;
  const [html, shapes, icon] = await Promise.all(
    ['index.html', 'shapes.svg', 'icon.svg'].map((name) => read(FOLDER, name)),
  );
  return {
    'index.html': html.replace('<!-- shapes.svg -->', shapes),
    'page.js': output('.js'),
    'page.css': output('.css'),
    'icon.svg': icon,
  };
}

/** Returns esbuild's `define` option that embeds the page in `src/dashboard/handler.ts`. */
export const embeddedPage = async () => ({ DASHBOARD_PAGE_JSON: JSON.stringify(JSON.stringify(await bundlePage())) });
