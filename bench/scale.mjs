// Time and memory of the tables that grow with a cluster. Each table has a process of its own.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { bundled } from './leaves.mjs';

/** The default limit of a store, nearly that of locks, and the largest cluster that is tested. */
const SIZES = { members: 10_000, store: 100_000, locks: 7500 };

/** @returns rows of `{ of, size, what, value }`, for tables that have this `share` of their full size. */
export async function measureScale({ share, root, onProgress }) {
  const program = join(await bundled(root, ['scale-sizes']), 'scale-sizes.mjs');
  return Object.entries(SIZES).flatMap(([of, fullSize]) => {
    const size = fullSize * share;
    onProgress(`scale: ${of}`);
    const output = execFileSync(process.execPath, ['--expose-gc', program, of, String(size)], { stdio: 'pipe' });
    return Object.entries(JSON.parse(output)).map(([what, value]) => ({ of, size, what, value }));
  });
}
