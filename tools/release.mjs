/**
 * `npm run release`: builds and packs the package, and checks the tarball as a user would install it.
 * It publishes nothing. With `--built` it only checks: it packs `dist/` and package.json as they are, keeps no tarball,
 * and leaves out the source's types, which `npm run lint` checks in CI.
 */
import { copyFile, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { check, checkHere, ROOT, skip, skipped, TSC } from './checks.mjs';
import { entries } from './entries.mjs';
import { missingLicenses } from './licenses.mjs';
import { install as installTools } from './packages.mjs';

/** npm can hang without a limit of its own. The installation needs seconds on an idle machine. */
const INSTALL_MS_MAX = 300_000;
const SMOKE_MS_MAX = 300_000;

const { name, version, peerDependencies = {} } = JSON.parse(await readFile(`${ROOT}package.json`, 'utf8'));
const tarball = `${name}-${version}.tgz`;
const isBuilt = process.argv.includes('--built');

const forNode = entries.filter(({ needsWorkerd }) => !needsWorkerd).map(({ subpath }) => subpath.replace('.', name));
const everyEntry = `for (const one of ${JSON.stringify(forNode)})`;
const IMPORT_ALL = ['--input-type=module', '-e', `${everyEntry} await import(one)`];
const REQUIRE_ALL = ['-e', `${everyEntry} require(one)`];

/**
 * The first version that `engines` allows.
 * @param {string} cwd - a project with the package and the smoke test, which also runs the CLI.
 */
async function checkOldestNode(cwd) {
  if (process.platform !== 'linux' || process.arch !== 'x64') return skip('Node 26.0', 'it needs Linux on x64');
  const node = join(await installTools('nodes'), 'node26/bin/node');
  await check('Node 26.0: import every entry', [node, ...IMPORT_ALL], { cwd });
  await check('Node 26.0: require every entry', [node, ...REQUIRE_ALL], { cwd });
  await check('Node 26.0: CLI and smoke test', [node, 'smoke.mjs'], { cwd, timeoutMs: SMOKE_MS_MAX });
}

async function checkInstalled() {
  const project = await mkdtemp(join(tmpdir(), 'isogossip-'));
  try {
    await writeFile(join(project, 'package.json'), '{}');
    const peers = Object.entries(peerDependencies).map((peer) => peer.join('@'));
    // A failure shows the requests that finished. Not `silly`, which prints a password in the registry URL.
    const install = ['npm', 'install', '--prefer-offline', '--no-audit', '--no-fund', '--loglevel=http'];
    if (!(await check('install', [...install, ROOT + tarball, ...peers], { cwd: project, timeoutMs: INSTALL_MS_MAX })))
      return;
    checkHere('licences of bundled libraries', () => missingLicenses(join(project, 'node_modules', name, 'dist')));
    const node = (label, ...args) => check(label, [process.execPath, ...args], { cwd: project });
    // Like Yarn PnP, Node then does not guess a file's module format.
    await node('import every entry', '--no-experimental-detect-module', ...IMPORT_ALL);
    await node('require every entry', '--no-experimental-require-module', ...REQUIRE_ALL);
    await check('run the CLI', ['npx', '--no', '--', name, '--version'], { cwd: project });
    await copyFile(`${ROOT}tools/smoke.mjs`, join(project, 'smoke.mjs'));
    await checkOldestNode(project);
  } finally {
    await rm(project, { recursive: true, force: true });
  }
}

if (await check('npm pack', ['npm', 'pack', ...(isBuilt ? ['--ignore-scripts'] : [])])) {
  if (!isBuilt) await check('tsc (types of the source)', [...TSC, '-p', 'tsconfig.build.json', '--noEmit']);
  await check('publint (package)', ['publint', 'run', tarball, '--strict']);
  await check('attw (types as resolved)', ['attw', tarball, '--no-emoji']);
  await checkInstalled();
}
if (process.exitCode || isBuilt) await rm(ROOT + tarball, { force: true });
if (process.exitCode) console.log('failed');
else if (skipped.length > 0) console.log(`incomplete, because these did not run: ${skipped.join(', ')}`);
else if (!isBuilt) console.log(`ready: npm publish ./${tarball}`);
