/** Compiles the source once per run. Node then loads it directly, which is faster than vitest's module runner. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { normalizePath } from 'vite';
import type { Plugin } from 'vitest/config';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
/** vitest leaves files under `node_modules` to Node. */
const CACHE = join(ROOT, 'node_modules/.cache');

/** These files may import only each other and packages. The simulator's command also imports from `bench/`. */
const sources = new Set(
  ['src', 'tools/sim', 'tools/go-like']
    .flatMap((dir) => readdirSync(ROOT + dir, { recursive: true, encoding: 'utf8' }).map((file) => join(dir, file)))
    .filter((file) => file.endsWith('.ts') && file !== join('tools/sim/main.ts')),
);

/** @returns a new folder, so that concurrent runs do not overwrite each other's files. */
async function compile(): Promise<string> {
  mkdirSync(CACHE, { recursive: true });
  const outdir = mkdtempSync(join(CACHE, 'compiled-'));
  process.once('exit', () => rmSync(outdir, { recursive: true, force: true }));
  writeFileSync(join(outdir, 'package.json'), '{ "type": "module" }');
  await build({
    absWorkingDir: ROOT,
    entryPoints: [...sources],
    tsconfig: 'tsconfig.json',
    outbase: '.',
    outdir,
    format: 'esm',
    target: 'es2022',
    sourcemap: true,
    sourcesContent: false,
  });
  return outdir;
}

let compiled: Promise<string> | undefined;

/** Redirects imports of the source to the compiled files, unless vitest must watch the source or measure its coverage. */
export function compileOnce(): Plugin {
  let isEnabled = false;
  return {
    name: 'compile-once',
    enforce: 'pre',
    configureVitest({ vitest: { config } }) {
      isEnabled = !(config.watch || config.changed || config.related || config.coverage.enabled);
    },
    async resolveId(id, importer) {
      if (!isEnabled || !importer || !id.startsWith('.')) return undefined;
      const stem = relative(ROOT, resolve(dirname(importer), id)).replace(/\.[jt]s$/, '');
      if (!sources.has(`${stem}.ts`)) return undefined;
      compiled ??= compile();
      return normalizePath(join(await compiled, `${stem}.js`));
    },
  };
}
