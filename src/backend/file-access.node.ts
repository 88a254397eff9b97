/** What the records and logs in a directory share. Another process may delete any file at any time. */
import { Buffer } from 'node:buffer';
import * as fs from 'node:fs';
import { promisify } from 'node:util';
import { codeOf } from './adapter.node.js';

export const PRIVATE_FOLDER = { recursive: true, mode: 0o700 };
export const PRIVATE_FILE = 0o600;
/** A UUID and a line break. */
export const HEADER_BYTES = 37;
/** A call starts again when another process has deleted the file that it was about to use. */
export const ATTEMPTS_MAX = 100;

export function ifMissing(error: unknown): undefined {
  if (codeOf(error) !== 'ENOENT') throw error;
}

export function unlessMissing<T>(step: () => T): T | undefined {
  try {
    return step();
  } catch (error) {
    return ifMissing(error);
  }
}

export const list = (folder: string): string[] => unlessMissing(() => fs.readdirSync(folder)) ?? [];
export const remove = (path: string): void => unlessMissing(() => fs.unlinkSync(path));

/** The names that are numbers, in ascending order. */
export function numbersOf(names: string[]): number[] {
  return names.flatMap((name) => (/^\d+$/.test(name) ? Number(name) : [])).sort((a, b) => a - b);
}

/** @returns the UUID in a file's first line, `''` if that line is damaged, or `undefined` if the file is missing. */
export function readId(path: string): string | undefined {
  const file = unlessMissing(() => fs.openSync(path, 'r'));
  if (file === undefined) return undefined;
  const buffer = Buffer.alloc(HEADER_BYTES);
  try {
    fs.readSync(file, buffer, 0, HEADER_BYTES, 0);
  } finally {
    fs.closeSync(file);
  }
  return idOf(buffer);
}

export const idOf = (file: Buffer): string =>
  /^[\da-f-]{36}(?=\n)/.exec(file.toString('latin1', 0, HEADER_BYTES))?.[0] ?? '';

/** Waits until an open file or folder is on the disk, and closes it. */
const flush = (file: number): Promise<void> => promisify(fs.fsync)(file).finally(() => fs.closeSync(file));

export async function writeDraft(path: string, id: string, content: Uint8Array): Promise<void> {
  fs.writeFileSync(path, Buffer.concat([Buffer.from(`${id}\n`), content]), { flag: 'wx', mode: PRIVATE_FILE });
  await flush(fs.openSync(path, 'r+'));
}

export async function flushFolder(folder: string): Promise<void> {
  if (process.platform !== 'win32') await flush(fs.openSync(folder, 'r'));
}
