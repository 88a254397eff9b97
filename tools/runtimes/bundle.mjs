/**
 * Bundles the contracts into one file for Node, Deno and Bun, and one for browsers and workerd. The first keeps its
 * dependencies external, so that each runtime uses the ones that its users get (Bun has its own `ws`). A third bundle
 * has the gateway fixture, which always runs in Node.
 */
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

/** The repository. */
export const root = fileURLToPath(new URL('../..', import.meta.url));

/** Where bundles and reports are. */
export const outDir = `${root}dist.contracts/`;

/** @returns the paths of the three bundles, and a hash of their code. */
export async function bundle() {
  const one = async (name, entry, options) => {
    const outfile = `${outDir}${name}.mjs`;
    await build({
      absWorkingDir: root,
      entryPoints: [entry],
      outfile,
      bundle: true,
      format: 'esm',
      target: 'es2022',
      logLevel: 'warning',
      ...options,
    });
    return outfile;
  };
  const outside = { platform: 'neutral', packages: 'external', external: ['node:*'] };
  const [node, web, stage] = await Promise.all([
    one('node', 'test/system/runtime/contracts.node.ts', outside),
    one('web', 'test/system/runtime/contracts.web.ts', { platform: 'browser' }),
    one('stage', 'test/support/contract/gateway-stage.node.ts', outside),
  ]);
  const hash = createHash('sha256');
  for (const path of [node, web, stage]) hash.update(await readFile(path));
  return { node, web, stage, code: hash.digest('hex') };
}
