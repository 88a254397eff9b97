/**
 * `npm run release`: builds and packs the package, and checks the tarball as a user would install it.
 * It publishes nothing. With `--built` it only checks: it packs `dist/` and package.json as they are, and keeps no tarball.
 */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { check, ROOT } from './checks.mjs';
import { entries } from './entries.mjs';

/** npm can hang without a limit of its own. The installation needs seconds on an idle machine. */
const INSTALL_MS_MAX = 300_000;

const { name, version, peerDependencies = {} } = JSON.parse(await readFile(`${ROOT}package.json`, 'utf8'));
const tarball = `${name}-${version}.tgz`;

async function checkInstalled() {
  const project = await mkdtemp(join(tmpdir(), 'isogossip-'));
  try {
    await writeFile(join(project, 'package.json'), '{}');
    const peers = Object.entries(peerDependencies).map((peer) => peer.join('@'));
    // A failure shows the requests that finished. Not `silly`, which prints a password in the registry URL.
    const install = ['npm', 'install', '--prefer-offline', '--no-audit', '--no-fund', '--loglevel=http'];
    if (!(await check('install', [...install, ROOT + tarball, ...peers], { cwd: project, timeoutMs: INSTALL_MS_MAX })))
      return;
    const all = JSON.stringify(entries.map(({ subpath }) => subpath.replace('.', name)));
    const node = (label, flag, load) =>
      check(label, [process.execPath, flag, '-e', `for (const one of ${all}) ${load}`], { cwd: project });
    await node('import every entry', '--input-type=module', 'await import(one)');
    await node('require every entry', '--no-experimental-require-module', 'require(one)');
    await check('run the CLI', ['npx', '--no', '--', name, '--version'], { cwd: project });
  } finally {
    await rm(project, { recursive: true, force: true });
  }
}

const isBuilt = process.argv.includes('--built');
if (await check('npm pack', ['npm', 'pack', ...(isBuilt ? ['--ignore-scripts'] : [])])) {
  await check('tsc (types of the source)', ['tsc', '-p', 'tsconfig.build.json', '--noEmit']);
  await check('publint (package)', ['publint', 'run', tarball, '--strict']);
  await check('attw (types as resolved)', ['attw', tarball, '--no-emoji']);
  await checkInstalled();
}
if (process.exitCode || isBuilt) await rm(ROOT + tarball, { force: true });
if (process.exitCode) console.log('failed');
else if (!isBuilt) console.log(`ready: npm publish ./${tarball}`);
