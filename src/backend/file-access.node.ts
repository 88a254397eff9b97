/** What the records and logs in a directory share. Another process may delete any file at any time. */
import { Buffer } from 'node:buffer';
import * as fs from 'node:fs';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { copyOwner } from '../base/files.node.js';
import { codeOf } from './adapter.node.js';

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

/** Creates a private folder unless it exists. It gets its parent's owner, so that a script of root locks no replica out. */
export function makeFolder(path: string): void {
  if (fs.existsSync(path)) return;
  fs.mkdirSync(path, { recursive: true, mode: 0o700 });
  if (fs.statSync(path).uid === fs.statSync(dirname(path)).uid) return;
  const folder = fs.openSync(path, fs.constants.O_DIRECTORY | fs.constants.O_NOFOLLOW);
  copyOwner(dirname(path), folder);
  fs.closeSync(folder);
}

/** Creates a private file, with the owner of its folder. @throws if it exists. */
export function makeFile(path: string, content: Uint8Array): void {
  const file = fs.openSync(path, 'wx', 0o600);
  try {
    copyOwner(dirname(path), file);
    for (let at = 0; at < content.length;) at += fs.writeSync(file, content, at, content.length - at);
  } finally {
    fs.closeSync(file);
  }
}

export async function writeDraft(path: string, id: string, content: Uint8Array): Promise<void> {
  makeFile(path, Buffer.concat([Buffer.from(`${id}\n`), content]));
  await flush(fs.openSync(path, 'r+'));
}

export async function flushFolder(folder: string): Promise<void> {
  if (process.platform !== 'win32') await flush(fs.openSync(folder, 'r'));
}
