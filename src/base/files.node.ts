/** The steps of replacing a file durably, for stores, voters and remembered peers. */
import { fchownSync, fdatasync, fstatSync, fsync, statSync } from 'node:fs';
import { type FileHandle, open as openHandle, readlink, realpath, rename, rm } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

/** Delays between attempts to rename. Windows refuses while a virus scanner reads the file. */
const RENAME_DELAYS_MS = [10, 40, 150];

/** The mode of a new file: only its owner may read and write it. */
export const PRIVATE = 0o600;

/** Opens a file that can be flushed. Yarn PnP replaces Node's handles with its own, which implement neither flush. */
export async function open(path: string, flags: string, mode?: number): Promise<FileHandle> {
  const file = await openHandle(path, flags, mode);
  if (process.versions.pnp) {
    file.sync = () => promisify(fsync)(file.fd);
    file.datasync = () => promisify(fdatasync)(file.fd);
  }
  return file;
}

/**
 * Gives a new file the owner and group of the file at `path`, as far as this process may.
 * @param descriptor - opened with `wx`, so that no link can have led it to another file.
 */
export function copyOwner(path: string, descriptor: number): void {
  try {
    const [old, fresh] = [statSync(path), fstatSync(descriptor)];
    // Any member of the group may set the group, but only root may set the owner.
    if (old.gid !== fresh.gid) fchownSync(descriptor, fresh.uid, old.gid);
    if (old.uid !== fresh.uid) fchownSync(descriptor, old.uid, old.gid);
  } catch {
    // There is no such file yet, or the process or the file system does not allow it.
  }
}

/** Creates the file `beside`, with the owner of the file that it will replace. */
export async function openReplacement(target: string, mode = PRIVATE, beside = `${target}.new`): Promise<FileHandle> {
  await rm(beside, { force: true });
  const file = await open(beside, 'wx', mode);
  copyOwner(target, file.fd);
  return file;
}

/** Resolves symbolic links, including one whose target does not exist yet. */
export async function followLinks(path: string): Promise<string> {
  try {
    return await realpath(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ELOOP') throw error;
    const link = await readlink(path).catch(() => undefined);
    return link === undefined ? resolve(path) : followLinks(resolve(await realpath(dirname(path)), link));
  }
}

export async function renameWithRetries(from: string, to: string): Promise<void> {
  for (const delayMs of RENAME_DELAYS_MS) {
    try {
      return await rename(from, to);
    } catch (error) {
      if (!['EPERM', 'EACCES', 'EBUSY'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
      await sleep(delayMs);
    }
  }
  await rename(from, to);
}

/** The new name is safe only when the folder is on the disk. */
export async function syncFolder(path: string): Promise<void> {
  if (process.platform === 'win32') return;
  const folder = await open(dirname(path), 'r');
  try {
    await folder.sync();
  } finally {
    await folder.close();
  }
}
