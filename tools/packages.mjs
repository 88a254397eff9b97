/**
 * Installs large development tools when they are first needed. Each set is a package in a folder of
 * `tools/` with its own lock file. They are not among the root's devDependencies, because npm
 * downloads all of those for every user who installs isogossip from git.
 */
import { exec } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { exclusively, HOLD_MS_MAX, readIfExists } from './exclusively.mjs';

const TOOLS = fileURLToPath(new URL('.', import.meta.url));

/**
 * Runs `npm ci` for a package unless it is installed as its lock file says. Several processes may
 * call this at once: one installs, and the others wait.
 * @param {string} name - a folder of `tools/`, or an absolute path.
 * @returns {Promise<string>} the path of its `node_modules`.
 * @throws {Error} with npm's output.
 */
export async function install(name) {
  const folder = resolve(TOOLS, name);
  const modules = join(folder, 'node_modules');
  const stamp = join(modules, '.installed');
  const wanted = createHash('sha256')
    .update(readFileSync(join(folder, 'package-lock.json')))
    .update(`${process.platform} ${process.arch}`)
    .digest('hex');
  await exclusively(join(folder, '.installing'), async () => {
    if (readIfExists(stamp) === wanted) return;
    console.error(`installing ${folder}`);
    // The log level is explicit because `npm run --silent` passes its own on and hides errors.
    await promisify(exec)('npm ci --no-audit --no-fund --loglevel=error', { cwd: folder, timeout: HOLD_MS_MAX });
    writeFileSync(stamp, wanted);
  });
  return modules;
}

/**
 * Installs a package of `tools/`.
 * @param {string} name
 * @returns {Promise<NodeJS.Require>} a `require` that finds its dependencies.
 */
export async function requireFrom(name) {
  return createRequire(join(await install(name), '../package.json'));
}
