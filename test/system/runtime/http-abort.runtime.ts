/** The `node:http` of Bun and Deno, when the HTTP transport gives up a request. */
import { expect, test } from 'vitest';
import { BUN, bundleForProcess, DENO, startProcess } from './members-hosts.js';

test.each([
  ['Bun', BUN],
  ['Deno', DENO],
])('%s does not send an aborted request again', { timeout: 90_000 }, async (_name, [command = '', ...flags]) => {
  const { line, ended } = await startProcess(command, [...flags, await bundleForProcess('abort-program')]);
  expect(line).toBe('/first /silent /last');
  await ended;
});
