/** Builds a module of this folder with one of the product's guards removed. */
import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
const VITEST = pathToFileURL(`${ROOT}node_modules/vitest/dist/index.js`).href;

/** A piece of a source file, and its replacement without the guard. */
export interface Guard {
  file: string;
  text: string;
  without: string;
}

/** @throws Error unless the text occurs exactly once. */
export async function broken<Module>(entry: string, { file, text, without }: Guard): Promise<Module> {
  const source = readFileSync(`${ROOT}src/${file}`, 'utf8');
  if (source.split(text).length !== 2) throw new Error(`src/${file} does not have this once: ${text}`);
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-broken-'));
  const outfile = join(folder, 'broken.mjs');
  try {
    await build({
      entryPoints: [`${ROOT}test/system/hostile/${entry}`],
      bundle: true,
      platform: 'node',
      format: 'esm',
      outfile,
      external: ['isomorphic-ws', 'ws'],
      banner: {
        js: `import { createRequire } from 'node:module'; const require = createRequire('${ROOT}package.json');`,
      },
      plugins: [
        {
          name: 'without a guard',
          setup(setup) {
            setup.onResolve({ filter: /^vitest$/ }, () => ({ path: VITEST, external: true }));
            setup.onLoad({ filter: /\.ts$/ }, ({ path }) =>
              path === `${ROOT}src/${file}`
                ? { contents: source.replace(text, () => without), loader: 'ts' }
                : undefined,
            );
          },
        },
      ],
    });
    return await import(/* @vite-ignore */ pathToFileURL(outfile).href);
  } finally {
    await rm(folder, { recursive: true });
  }
}
