/** Keys, data and builds that the examples' recipes leave behind reach neither git nor the package. All happens in a copy. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ROOT } from '../../support/io/docs.js';

/** What the recipes write in each folder. */
const LEFT_BEHIND = Object.entries({
  '.': 'dist.examples/rooms.mjs dist.rooms/data dist.editor/data',
  'examples/deno': 'deno.lock node_modules/ws/index.js',
  'examples/docker': 'cluster-key isogossip-1.0.0.tgz',
  'examples/edge': `.dev.vars .wrangler/tmp/worker.js isogossip.tgz node_modules/jose/index.js package-lock.json
    public/bundle.js worker-configuration.d.ts`,
  'examples/next': `.env.local .env.production.local .isogossip/data .next/package.json .next/server/page.js
    next-env.d.ts node_modules/next/README.md package-lock.json tsconfig.tsbuildinfo`,
  'examples/rooms': 'cluster-key poker.env second.env .isogossip/data',
  'examples/sveltekit': `.env .isogossip/data .svelte-kit/ambient.d.ts build/index.js
    node_modules/svelte/package.json package-lock.json`,
  'examples/vite': '.env.production dist/index.html isogossip.tgz node_modules/vite/index.js package-lock.json',
}).flatMap(([folder, files]) => files.split(/\s+/).map((file) => `${folder}/${file}`));

/** No recipe has these names, so git does not ignore them. */
const RENAMED = ['examples/rooms/data/store.json', 'examples/rooms/my-key'];

const run = promisify(execFile);
const git = async (cwd: string, ...args: string[]) =>
  (await run('git', [...args, '-z'], { cwd })).stdout.split('\0').filter(Boolean);

let copy: string;
let tracked: string[];
let packed: string[];

beforeAll(async () => {
  copy = await mkdtemp(join(tmpdir(), 'isogossip-'));
  tracked = (await git(ROOT, 'ls-files')).filter((file) => !/^(src|test)\//.test(file) && existsSync(ROOT + file));
  for (const file of tracked) await cp(ROOT + file, join(copy, file));
  await run('git', ['init', '--quiet'], { cwd: copy });
  for (const file of ['dist/index.js', ...LEFT_BEHIND, ...RENAMED]) {
    await mkdir(dirname(join(copy, file)), { recursive: true });
    await writeFile(join(copy, file), '{}');
  }
  const pack = ['pack', '--dry-run', '--json', '--ignore-scripts'];
  const { stdout } = await run('npm', pack, { cwd: copy, shell: process.platform === 'win32' });
  const [{ files }] = JSON.parse(stdout) as [{ files: { path: string }[] }];
  packed = files.map(({ path }) => path);
}, 120_000);
afterAll(() => rm(copy, { recursive: true, force: true }));

test('git ignores what recipes write, and no tracked file', async () => {
  const visible = await git(copy, 'ls-files', '--others', '--exclude-per-directory=.gitignore');
  expect(visible.toSorted()).toEqual([...tracked, ...RENAMED].toSorted());
});

test('the package has only dist/ and tracked files', () => {
  expect(packed.filter((file) => !tracked.includes(file))).toEqual(['dist/index.js']);
});

test('the package has every tracked file of the examples', () => {
  // npm never packs a `.gitignore`.
  const examples = tracked.filter((file) => file.startsWith('examples/') && !file.endsWith('/.gitignore'));
  expect(examples).toContain('examples/rooms/poker.mjs');
  expect(examples.filter((file) => !packed.includes(file))).toEqual([]);
});
