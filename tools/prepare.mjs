/**
 * npm's script `postprepare`: builds `dist/` after `npm ci` or `npm install` in a clone, so that another project can
 * install that folder. npm also runs it in its own clone when it installs from a git URL.
 *
 * The usual script for this is `prepare`, but npm 11 warns everybody who installs a tarball that has one.
 */
import { existsSync } from 'node:fs';

if (existsSync(new URL('../node_modules/esbuild', import.meta.url))) await import('../build.mjs');
else console.warn('dist/ was not built, because the devDependencies are not installed');
