// @ts-check
/** For `npm start` and `npm run size`, which usually follow the build of `npm ci`. */
import { fileURLToPath } from 'node:url';
import { isBuilt } from './fingerprint.mjs';

if (!isBuilt(fileURLToPath(new URL('..', import.meta.url)))) await import('../build.mjs');
