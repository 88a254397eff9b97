/**
 * `npm run check [AREA… | COMMIT]`: runs the tests of the named areas, or of what has changed since the commit (default
 * `HEAD`), and then lint. `--list` only prints the test files, and `--no-lint` leaves lint out.
 */
import { spawnSync } from 'node:child_process';
import { AREAS, testsFor, testsOf } from './areas.mjs';
import { changedSince } from './changed.mjs';
import { ROOT } from './checks.mjs';

const args = process.argv.slice(2);
const names = args.filter((arg) => arg !== '--list' && arg !== '--no-lint');

/** @param {string} reason */
function refuse(reason) {
  console.error(`${reason}\nusage: npm run check -- [AREA… | COMMIT] [--list] [--no-lint]\nareas: ${AREAS.join(' ')}`);
  process.exit(2);
}

function select() {
  const unknown = names.find((name) => !AREAS.includes(name));
  if (names.length > 0 && unknown === undefined) return names.flatMap(testsOf);
  if (names.length > 1 || unknown?.startsWith('-')) refuse(`${unknown} is not an area.`);
  const commit = unknown ?? 'HEAD';
  let files = [];
  try {
    files = changedSince(ROOT, commit);
  } catch (error) {
    refuse(`${commit} is not an area, and git cannot compare with it: ${String(error.stderr ?? error).trim()}`);
  }
  if (files.length === 0) refuse(`Nothing has changed since ${commit}. Name an area or an earlier commit.`);
  for (const file of files) if (testsFor(file).length === 0) console.log(`no area has tests for ${file}`);
  return files.flatMap(testsFor);
}

const OPTIONS = { cwd: ROOT, stdio: 'inherit' };
const node = (...command) => spawnSync(process.execPath, command, OPTIONS).status === 0;
const tests = [...new Set(['test/tidy.test.ts', ...select()])];
const VITEST = 'node_modules/vitest/vitest.mjs';

if (args.includes('--list')) process.exit(node(VITEST, 'list', '--filesOnly', ...tests) ? 0 : 1);
// Lint and the tests with real processes read `dist/`.
if (!node('tools/build-if-changed.mjs')) process.exit(1);
const failed = node(VITEST, 'run', ...tests) ? [] : ['tests'];
if (!args.includes('--no-lint')) {
  // On Windows, npm is a batch file, which needs a shell.
  if (spawnSync('npm run --silent lint -- --built', { ...OPTIONS, shell: true }).status !== 0) failed.push('lint');
}
console.log(failed.length === 0 ? 'check passed' : `check failed: ${failed.join(' and ')}`);
process.exitCode = failed.length === 0 ? 0 : 1;
