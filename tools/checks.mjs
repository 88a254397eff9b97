/** Runs named checks, and prints one line for each and the output of those that fail. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('..', import.meta.url));

/**
 * Runs a command. A failure sets the exit code of this process.
 * @param {string} name
 * @param {string[]} command
 * @returns {Promise<boolean>} whether it passed.
 */
export async function check(name, [command, ...args], cwd = ROOT) {
  const startedMs = performance.now();
  const env = { ...process.env, FORCE_COLOR: '0', NO_COLOR: '1' };
  const child = spawn(command, args, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  const collect = (text) => {
    output += text;
  };
  child.stdout.on('data', collect);
  child.stderr.on('data', collect);
  const [code] = await once(child, 'close').catch((error) => [collect(error.message)]);
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  console.log(`${code === 0 ? 'ok    ' : 'FAILED'} ${name.padEnd(32)} ${seconds.padStart(5)} s`);
  if (code !== 0) {
    process.exitCode = 1;
    console.log(output.replace(/^/gm, '       | ').trimEnd());
  }
  return code === 0;
}

/** Builds `dist/`, unless the command line has `--built`. */
export async function build() {
  return process.argv.includes('--built') || check('build', [process.execPath, 'build.mjs']);
}
