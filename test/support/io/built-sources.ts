/** Which source files the build has put into each ES module of `dist/`. */
import { readFileSync } from 'node:fs';

/** The keys are relative to `dist/`, and the sources to the repository. */
export const builtSources = (): Record<string, string[]> =>
  JSON.parse(readFileSync(new URL('../../../dist/.sources.json', import.meta.url), 'utf8'));
