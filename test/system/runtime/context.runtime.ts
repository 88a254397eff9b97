/** Runtimes implement `AsyncLocalStorage` in different ways. */
import { expect, test } from 'vitest';
import { BUN, bundleForProcess, DENO, startProcess } from './members-hosts.js';

const KINDS = ['channel', 'cron', 'leader', 'message', 'request', 'stream', 'watch'];
const OTHERS = ['authorize', 'authorizeChannel', 'onPublish', 'snapshot', 'sharedState', 'policy', 'event', 'client'];

const program = await bundleForProcess('context-program');

test.each<[string, readonly string[]]>([
  ['Node', [process.execPath]],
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
