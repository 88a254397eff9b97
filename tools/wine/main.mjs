/** `node tools/wine/main.mjs`: runs the smoke test of the built `dist/` under Wine. */
import { EXIT_SKIPPED, ROOT, skipped } from '../checks.mjs';
import { checkUnderWine } from './check.mjs';

await checkUnderWine('tools/smoke.mjs', ROOT);
if (skipped.length > 0) process.exitCode = EXIT_SKIPPED;
