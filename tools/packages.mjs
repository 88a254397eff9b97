/**
 * Installs large development tools when they are first needed. Each set is a package in a folder of
 * `tools/` with its own lock file. They are not among the root's devDependencies, because npm
 * downloads all of those for every user who installs isogossip from git.
 */
import { exec } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const TOOLS = fileURLToPath(new URL('.', import.meta.url));

/** An installation that takes longer is ended, so an older lock is abandoned. */
const INSTALL_TIMEOUT_MS = 900_000;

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
  const lock = join(folder, '.installing');
  const wanted = createHash('sha256')
    .update(readFileSync(join(folder, 'package-lock.json')))
    .update(`${process.platform} ${process.arch}`)
    .digest('hex');
  while (read(stamp) !== wanted) {
    if (!tryLock(lock)) {
      await delay(200);
      continue;
    }
    try {
      if (read(stamp) === wanted) break;
      console.error(`installing ${folder}`);
      // The log level is explicit because `npm run --silent` passes its own on and hides errors.
      await promisify(exec)('npm ci --no-audit --no-fund --loglevel=error', {
        cwd: folder,
        timeout: INSTALL_TIMEOUT_MS,
      });
      writeFileSync(stamp, wanted);
    } finally {
      rmSync(lock, { force: true });
    }
  }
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

/** @param {string} path */
function read(path) {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  }
}

/** Takes the lock if it is free. Removes a lock that an interrupted installation left behind. */
function tryLock(path) {
  try {
    writeFileSync(path, String(process.pid), { flag: 'wx' });
    return true;
  } catch (error) {
    if (error.code !== 'EEXIST') throw error;
  }
  const owner = read(path);
  const ageMs = Date.now() - (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? Date.now());
  const isAbandoned = ageMs > INSTALL_TIMEOUT_MS || (owner && !isRunning(Number(owner)));
  if (isAbandoned && read(path) === owner) rmSync(path, { force: true });
  return false;
}

/** @param {number} pid */
function isRunning(pid) {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return error.code === 'EPERM';
  }
}
