/** A server whose project has neither `pg` nor `ioredis` still bundles. */
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { build as esbuild } from 'esbuild';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { install, requireFrom } from '../../../tools/packages.mjs';
import { installPacked, type Project } from './packed.js';

const require = await requireFrom('bundlers');
const { nodeResolve }: typeof import('@rollup/plugin-node-resolve') = require('@rollup/plugin-node-resolve');
const { rollup }: typeof import('rollup') = require('rollup');
const { build: vite }: typeof import('vite') = require('vite');
const webpack: typeof import('webpack') = require('webpack');
const run = promisify(execFile);

const SERVER = `import { startCluster } from 'isogossip/server';
for (const backend of ['postgres://127.0.0.1', 'redis://127.0.0.1']) {
  startCluster({ backend }).catch((error) => console.log(error.code, error.message));
}`;

/** Each writes `server.cjs` or `server.mjs` into a folder, and returns its warnings. */
const BUNDLERS: Record<string, (entry: string, into: string) => Promise<string[]>> = {
  async 'esbuild server.cjs'(entry, into) {
    const outfile = join(into, 'server.cjs');
    const { warnings } = await esbuild({ entryPoints: [entry], outfile, bundle: true, minify: true, platform: 'node' });
    return warnings.map(({ text }) => text);
  },
  async 'webpack server.cjs'(entry, into) {
    const output = { path: into, filename: 'server.cjs' };
    const compiler = webpack({ mode: 'production', target: 'node', entry, output, optimization: { minimize: false } });
    const stats = await promisify(compiler.run.bind(compiler))();
    const { errors = [], warnings = [] } = stats?.toJson('errors-warnings') ?? {};
    // The optional native parts of ws are missing too.
    return [...errors, ...warnings]
      .map(({ message }) => message)
      .filter((text) => !/bufferutil|utf-8-validate/.test(text));
  },
  async 'rollup server.mjs'(entry, into) {
    const warnings: string[] = [];
    const bundle = await rollup({
      input: entry,
      // They are CommonJS, which takes another plug-in.
      external: ['ws', 'isomorphic-ws', 'tweetnacl'],
      plugins: [nodeResolve({ exportConditions: ['node'] })],
      onwarn: ({ message }) => warnings.push(message),
    });
    await bundle.write({ dir: into, entryFileNames: 'server.mjs', chunkFileNames: '[name].mjs' });
    return warnings;
  },
  async 'vite server.mjs'(entry, into) {
    const warnings: string[] = [];
    const rollupOptions = { onwarn: ({ message }: { message: string }) => void warnings.push(message) };
    const build = { ssr: entry, outDir: into, rollupOptions };
    await vite({ root: join(entry, '..'), configFile: false, logLevel: 'error', ssr: { noExternal: true }, build });
    return warnings;
  },
  async 'bun server.mjs'(entry, into) {
    const bun = join(await install('bun-deno'), 'bun/bin/bun.exe');
    const { stderr } = await run(bun, ['build', entry, '--target=node', '--minify', `--outfile=${into}/server.mjs`]);
    return stderr ? [stderr] : [];
  },
};

let project: Project;
beforeAll(async () => {
  project = await installPacked();
  await writeFile(join(project.folder, 'server.mjs'), SERVER);
});
afterAll(() => project.remove());

test.each(Object.entries(BUNDLERS))('%s needs no driver, and names the missing one', async (name, bundle) => {
  const into = join(project.folder, ...name.split(' '), '..');
  expect(await bundle(join(project.folder, 'server.mjs'), into)).toEqual([]);
  const { stdout } = await run(process.execPath, [join(project.folder, ...name.split(' '))]);
  expect(stdout).toMatch(/ERR_OPTION .*npm install pg.*isogossip\/backend\/postgres.*Cannot find package 'pg'/);
  expect(stdout).toMatch(/ERR_OPTION .*npm install ioredis.*isogossip\/backend\/redis/);
});
