/** The steps of replacing a file durably, for stores and voters. */
import { fdatasync, fsync } from 'node:fs';
import { type FileHandle, open as openHandle, readlink, realpath, rename } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

/** Delays between attempts to rename. Windows refuses while a virus scanner reads the file. */
const RENAME_DELAYS_MS = [10, 40, 150];

/** Opens a file that can be flushed. Yarn PnP replaces Node's handles with its own, which implement neither flush. */
export async function open(path: string, flags: string, mode?: number): Promise<FileHandle> {
  const file = await openHandle(path, flags, mode);
  if (process.versions.pnp) {
    file.sync = () => promisify(fsync)(file.fd);
    file.datasync = () => promisify(fdatasync)(file.fd);
  }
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
