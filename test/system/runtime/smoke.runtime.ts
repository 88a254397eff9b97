/** The smoke test, which uses the CLI, sockets and files, on Bun and Deno. */
import { expect, test } from 'vitest';
import { BUN, DENO, startProcess } from './members-hosts.js';

test.each([
  ['Bun', BUN],
  ['Deno', DENO],
])('%s passes the smoke test', { timeout: 300_000 }, async (name, [command = '', ...flags]) => {
  const { line, ended } = await startProcess(command, [...flags, 'tools/smoke.mjs']);
  expect(line).toContain(name);
  expect(await ended).toContain('ok requests between members, compressed one way');
});
