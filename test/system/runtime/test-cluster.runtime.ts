/** Test clusters on Deno, where `aesGcm` is asynchronous for 24 bytes, and mock timers replace more than elsewhere. */
import { expect, test } from 'vitest';
import { bundleForProcess, DENO, startProcess } from './members-hosts.js';

const program = await bundleForProcess('test-cluster-program');

test.each([
  [32, 'real'],
  [24, 'real'],
  [16, 'mocked'],
])('Deno advances with a %i-byte key and %s timers', async (keyBytes, timers) => {
  const [command = '', ...flags] = DENO;
  const { ended } = await startProcess(command, [...flags, program, `${keyBytes}`, timers]);
  expect((await ended).map((line) => JSON.parse(line))).toEqual([{ changesWhileHealthy: 0, alive: 2 }]);
});
