/** The commands that run a program in old releases of Deno and Bun. They are installed only on Linux on x64. */
import { join } from 'node:path';
import { install } from '../../../tools/packages.mjs';
import { DENO } from './members-hosts.js';

const folder = await install('old-bun-deno');
const [, ...flags] = DENO;

export const HAS_OLD_VERSIONS = process.platform === 'linux' && process.arch === 'x64';
export const OLDEST_BUN = [join(folder, 'bun/bin/bun')];
export const BUN_1_3 = [join(folder, 'bun-1.3/bin/bun')];
export const OLDEST_DENO = [join(folder, 'deno/deno'), ...flags];
/** Its `node:crypto` does not check the tag of AES-GCM. */
export const UNSUPPORTED_DENO = [join(folder, 'deno-unsupported/deno'), ...flags, '--unstable-node-globals'];
