/** A gateway beside the application's own `upgrade` listeners, which may check logins. */
import { expect, test } from 'vitest';
import { BUN, bundleForProcess, DENO, startProcess } from './members-hosts.js';

test.each([
  ['Node', [process.execPath]],
  ['Bun', BUN],
  ['Deno', DENO],
])('upgrade listeners can refuse visitors on %s', { timeout: 90_000 }, async (_name, [command = '', ...flags]) => {
  const { line } = await startProcess(command, [...flags, await bundleForProcess('beside-ws-program')]);
  const verdicts = ['served', 'refused'];
  expect(JSON.parse(line)).toEqual({
    schemes: ['ws:', 'wss:'],
    alone: 'served',
    ws: verdicts,
    otherPath: 'served',
    ends: verdicts,
    pipes: 'refused',
    missesFile: 'served',
    writesLate: 'served',
    detaches: 'served',
  });
});
