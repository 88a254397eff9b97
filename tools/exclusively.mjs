/** A lock file, for preparations that several processes need and only one should do. */
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';

/** An older lock counts as abandoned, even if another process has its owner's pid by now. */
export const HOLD_MS_MAX = 900_000;

/**
 * Waits for the lock, runs `work`, and releases the lock.
 * @param {string} path - the lock file.
 * @param {() => Promise<void>} work
 */
export async function exclusively(path, work) {
  while (!tryLock(path)) await delay(200);
  try {
    await work();
  } finally {
    rmSync(path, { force: true });
  }
}

/** @param {string} path */
export function readIfExists(path) {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  }
}

/** Takes the lock if it is free. Removes a lock that an interrupted process left behind. */
function tryLock(path) {
  try {
    writeFileSync(path, String(process.pid), { flag: 'wx' });
    return true;
  } catch (error) {
    if (error.code !== 'EEXIST') throw error;
  }
  const owner = readIfExists(path);
  const ageMs = Date.now() - (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? Date.now());
  const isAbandoned = ageMs > HOLD_MS_MAX || (owner && !isRunning(Number(owner)));
  if (isAbandoned && readIfExists(path) === owner) rmSync(path, { force: true });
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
