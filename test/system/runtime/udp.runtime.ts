/** Deno allocates a receive buffer for each datagram, of the size that the socket was given. */
import { expect, test } from 'vitest';
import { bundleForProcess, DENO, startProcess } from './members-hosts.js';

test('a datagram allocates less than 100 kB in Deno', async () => {
  const [command = '', ...flags] = DENO;
  const { ended } = await startProcess(command, [...flags, await bundleForProcess('udp-program')]);
  expect(Number((await ended).at(-1))).toBeLessThan(100_000);
});
