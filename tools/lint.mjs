/**
 * `npm run lint`: every static check of the code. Tests import the package by name, so it is built
 * first; `--built` takes `dist/` as it is. The npm script installs the programs.
 */
import { build, check, TSC } from './checks.mjs';

await build();
await check('biome (style, mistakes)', ['biome', 'check', '--error-on-warnings', '--max-diagnostics=200', '.']);
await check('tsc (types)', [...TSC, '--noEmit']);
await check('knip (dead code, dependencies)', ['knip', '--no-progress', '--treat-config-hints-as-errors']);
console.log(process.exitCode ? 'failed' : 'all clean');
