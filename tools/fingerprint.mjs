// @ts-check
/** Tells whether `dist/` was built from the files that are there now. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** The file in `dist/` that has the fingerprint of its build. */
export const FINGERPRINT_FILE = '.fingerprint';

/**
 * A hash of what the build reads: all of `src/`, and the scripts and settings directly in the root and in `tools/`.
 * @param {string} root
 */
export function fingerprint(root) {
  /** @param {string} folder @param {boolean} recursive */
  const list = (folder, recursive) =>
    readdirSync(join(root, folder), { recursive, encoding: 'utf8' }).map((name) => join(folder, name));
  const settings = [...list('.', false), ...list('tools', false)].filter((path) => /\.(json|mjs|ts)$/.test(path));
  const hash = createHash('sha256');
  for (const path of [...list('src', true), ...settings].sort()) {
    // An editor's lock file may be a link to nothing.
    if (statSync(join(root, path), { throwIfNoEntry: false })?.isFile())
      hash.update(`\0${path}\0`).update(readFileSync(join(root, path)));
  }
  return hash.digest('hex');
}

/** @param {string} root */
export function isBuilt(root) {
  const path = join(root, 'dist', FINGERPRINT_FILE);
  return existsSync(path) && readFileSync(path, 'utf8') === fingerprint(root);
}
