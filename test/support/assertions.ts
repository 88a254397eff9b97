/**
 * Runs before each test file, and fails a test in which an assertion of the core fails. The failure is recorded and not
 * thrown, because a shell would catch it. Members in child processes or from `dist/` only count and log it.
 */
import { afterAll, afterEach } from 'vitest';
import { Machine } from '../../src/protocol/machine.js';

/** The first failure of each invariant, with its stack. */
const failures = new Map<string, Error>();
const { assert } = Machine.prototype;

Machine.prototype.assert = function (holds, invariant) {
  if (!holds && !failures.has(invariant)) failures.set(invariant, new Error(`assertion failed: ${invariant}`));
  assert.call(this, holds, invariant);
};

/** Throws the first failure since the last call. */
export function checkAssertions(): void {
  const [first] = failures.values();
  failures.clear();
  if (first) throw first;
}

afterEach(checkAssertions);
afterAll(() => {
  // The next file may run in this process.
  Machine.prototype.assert = assert;
  checkAssertions();
});
