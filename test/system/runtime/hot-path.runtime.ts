/** Runtimes differ in what a lone message costs. */
import { expect, test } from 'vitest';
import { BUN, bundleForProcess, DENO, startProcess } from './members-hosts.js';

const program = await bundleForProcess('hot-path-program');

async function run([command = '', ...flags]: readonly string[]): Promise<unknown> {
  const { ended } = await startProcess(command, [...flags, program]);
  return JSON.parse((await ended).at(-1) as string);
}

test('Bun writes to the descriptor, and queues the rest', async () => {
  expect(await run(BUN)).toMatchObject({ isDirect: process.platform !== 'win32', isIntact: true });
});

test('Deno leaves an async context without a new resource', async () => {
  expect(await run(DENO)).toEqual({ resources: 0, isDirect: false, isIntact: true });
});
