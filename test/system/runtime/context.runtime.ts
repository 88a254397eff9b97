/** Runtimes implement `AsyncLocalStorage` in different ways, and Node changed its own in version 24. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { install } from '../../../tools/packages.mjs';
import { BUN, bundleForProcess, DENO, startProcess } from './members-hosts.js';

const KINDS = ['channel', 'cron', 'leader', 'message', 'request', 'stream', 'watch'];
const OTHERS = ['authorize', 'authorizeChannel', 'onPublish', 'snapshot', 'sharedState', 'policy', 'event', 'client'];

const [program, nodes] = [await bundleForProcess('context-program'), await install('nodes')];

test.each<[string, readonly string[]]>([
  ['this Node', [process.execPath]],
  [
    'Node without getBuiltinModule',
    [process.execPath, '--import=data:text/javascript,delete process.getBuiltinModule'],
  ],
  ...[22, 24, 26].map((one): [string, string[]] => [`Node ${one}`, [join(nodes, `node${one}/bin/node`)]]),
  ['Bun', BUN],
  ['Deno', DENO],
])('callbacks start in a clean context in %s', { timeout: 120_000 }, async (_, [command = '', ...flags]) => {
  const seen = { ...Object.fromEntries([...KINDS, ...OTHERS].map((name) => [name, ['clean']])), withLock: ['main'] };
  const run = async (mode: string) => {
    const { ended } = await startProcess(command, [...flags, program, mode]);
    return JSON.parse((await ended).at(-1) as string);
  };
  expect(await Promise.all([run('plain'), run('traced')])).toEqual([
    { seen, wrapped: [] },
    { seen, wrapped: [...KINDS, 'gateway'].sort() },
  ]);
});
