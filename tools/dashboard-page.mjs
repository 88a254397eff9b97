/** Bundles the dashboard's page. The build embeds the result, so the package reads no files at run time. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const root = fileURLToPath(new URL('..', import.meta.url));
const read = (...path) => readFile(join(root, ...path), 'utf8');
const FOLDER = 'src/dashboard/page';

/** @returns {Promise<import('../src/dashboard/handler.js').PageFiles>} */
export async function bundlePage() {
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: [`${FOLDER}/main.ts`, `${FOLDER}/page.css`],
    outdir: 'page',
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2022',
    write: false,
    metafile: true,
  });
  const output = (extension) => outputFiles.find(({ path }) => path.endsWith(extension)).text;
  const [html, shapes, icon] = await Promise.all(
    ['index.html', 'shapes.svg', 'icon.svg'].map((name) => read(FOLDER, name)),
  );
  return {
    'index.html': html.replace('<!-- shapes.svg -->', shapes),
    'page.js': (await notices(metafile)) + output('.js'),
    'page.css': output('.css'),
    'icon.svg': icon,
  };
}

/** Returns esbuild's `define` option that embeds the page in `src/dashboard/handler.ts`. */
export const embeddedPage = async () => ({ DASHBOARD_PAGE_JSON: JSON.stringify(JSON.stringify(await bundlePage())) });

/** Returns a comment with the licenses of the bundled libraries. Identical texts appear once. */
async function notices({ outputs }) {
  const used = Object.values(outputs).flatMap(({ inputs }) => Object.keys(inputs));
  const libraries = new Set(used.flatMap((path) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []));
  const names = new Map();
  for (const folder of [...libraries].sort()) {
    const text = (await read(folder, 'LICENSE')).trim();
    names.set(text, [...(names.get(text) ?? []), folder.split('node_modules/').at(-1)]);
  }
  return `/*!\n${[...names].map(([text, list]) => `${list.join(', ')}:\n${text}`).join('\n\n')}\n*/\n`;
}
