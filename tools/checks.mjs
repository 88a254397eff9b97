/** Runs named checks, and prints one line for each and the output of those that fail. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('..', import.meta.url));

/** Not `tsc` from the PATH, where other tools put their older compilers. */
export const TSC = [process.execPath, `${ROOT}tools/typescript/node_modules/typescript/bin/tsc`];

/**
 * Runs a command. A failure sets the exit code of this process.
 * @param {string} name
 * @param {string[]} command
 * @param {object} [options]
 * @param {string} [options.cwd]
 * @param {number} [options.timeoutMs] - a command that takes longer is killed, reported, and run once more.
 * @returns {Promise<boolean>} whether it passed.
 */
export async function check(name, command, { cwd = ROOT, timeoutMs } = {}) {
  let result = await run(name, command, cwd, timeoutMs);
  if (result === 'KILLED') result = await run(`${name}, again`, command, cwd, timeoutMs);
  if (result !== 'ok') process.exitCode = 1;
  return result === 'ok';
}

/**
 * @param {string} name
 * @param {string[]} command
 * @param {string} cwd
 * @param {number | undefined} timeoutMs
 * @returns {Promise<'ok' | 'FAILED' | 'KILLED'>}
 */
async function run(name, [command, ...args], cwd, timeoutMs) {
  const startedMs = performance.now();
  const env = { ...process.env, FORCE_COLOR: '0', NO_COLOR: '1' };
  const signal = timeoutMs === undefined ? undefined : AbortSignal.timeout(timeoutMs);
  const child = spawn(command, args, { cwd, env, signal, killSignal: 'SIGKILL', stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  const collect = (text) => {
    output += text;
  };
  child.stdout.on('data', collect);
  child.stderr.on('data', collect);
  const [code] = await once(child, 'close').catch((error) => [
    collect(child.killed ? `did not end within ${timeoutMs} ms` : error.message),
  ]);
  const result = code === 0 ? 'ok' : child.killed ? 'KILLED' : 'FAILED';
  report(name, result, startedMs, output);
  return result;
}

/**
 * Runs a check in this process.
 * @param {string} name
 * @param {() => string[]} findProblems
 */
export function checkHere(name, findProblems) {
  const startedMs = performance.now();
  const problems = findProblems();
  if (problems.length > 0) process.exitCode = 1;
  report(name, problems.length > 0 ? 'FAILED' : 'ok', startedMs, problems.join('\n'));
}

/** @type {string[]} The names of the checks that could not run. */
export const skipped = [];

/**
 * Reports a check that cannot run on this machine. It neither passes nor fails.
 * @param {string} name
 * @param {string} reason
 */
export function skip(name, reason) {
  skipped.push(name);
  console.log(`skipped: ${name}, because ${reason}`);
}

/**
 * @param {string} name
 * @param {string} result
 * @param {number} startedMs
 * @param {string} output
 */
function report(name, result, startedMs, output) {
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  console.log(`${result.padEnd(6)} ${name.padEnd(32)} ${seconds.padStart(5)} s`);
  if (result !== 'ok') console.log(output.replace(/^/gm, '       | ').trimEnd());
}

/** Builds `dist/`, unless the command line has `--built`. */
export async function build() {
  return process.argv.includes('--built') || check('build', [process.execPath, 'build.mjs']);
}
