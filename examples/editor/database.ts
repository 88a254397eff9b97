/**
 * STAND-IN for your database: a folder that all replicas share, with one file for each Yjs update. In SQL it is a table
 * `updates (id, document, bytes)`. Yjs ignores repeats and order, so writers need no lock.
 */
import { randomUUID } from 'node:crypto';
import { mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as Y from 'yjs';

const FOLDER = process.env.EDITOR_DATA || 'dist.editor';
/** More updates than this are replaced by one. */
const ROWS_MAX = 20;

async function folderOf(document: string): Promise<string> {
  const folder = join(FOLDER, `document-${encodeURIComponent(document)}`);
  await mkdir(folder, { recursive: true, mode: 0o700 });
  return folder;
}

/** The rename makes the update appear whole or not at all, even if the process is killed. */
export async function save(document: string, update: Uint8Array): Promise<void> {
  const file = join(await folderOf(document), randomUUID());
  await writeFile(file, update);
  await rename(file, `${file}.yjs`);
}

/** @returns the document with every update whose `save` has resolved, at any replica. */
export async function load(document: string): Promise<Y.Doc> {
  const folder = await folderOf(document);
  const files = (await readdir(folder)).filter((name) => name.endsWith('.yjs')).map((name) => join(folder, name));
  const doc = new Y.Doc();
  try {
    Y.applyUpdate(doc, Y.mergeUpdates(await Promise.all(files.map((file) => readFile(file)))));
  } catch (error) {
    // Another call has just replaced these files.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return load(document);
    throw error;
  }
  if (files.length > ROWS_MAX) {
    await save(document, Y.encodeStateAsUpdate(doc));
    await Promise.all(files.map((file) => rm(file, { force: true })));
  }
  return doc;
}
