/** For tests that cannot run on Windows. */
import { TestRunner } from 'vitest';

/** On Windows, skips the rest of the running test and names the missing feature. */
export function needsPosix(feature: string): void {
  if (process.platform === 'win32') TestRunner.getCurrentTest()?.context.skip(`Windows has no ${feature}`);
}
