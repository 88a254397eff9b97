/** The oldest Deno and Bun that the manual names, and an older Deno on which the cipher cannot work. */
import { describe, expect, test } from 'vitest';
import { textOf } from '../../support/io/docs.js';
import { bundleForProcess, startProcess } from './members-hosts.js';
import { HAS_OLD_VERSIONS, OLDEST_BUN, OLDEST_DENO, UNSUPPORTED_DENO } from './old-versions.js';

describe.runIf(HAS_OLD_VERSIONS)('old versions', () => {
  test.each([
    ['Deno', OLDEST_DENO],
    ['Bun', OLDEST_BUN],
  ])('the oldest supported %s passes the smoke test', { timeout: 300_000 }, async (name, [command = '', ...flags]) => {
    const { line, ended } = await startProcess(command, [...flags, 'tools/smoke.mjs']);
    const [, version] = new RegExp(`${name} (\\S+) or newer`).exec(textOf('docs/install.md')) ?? [];
    expect(line).toBe(`${name} ${version} on linux`);
    expect(await ended).toContain('ok requests between members, compressed one way');
  });

  test('the start fails where AES-GCM accepts modified packets', async () => {
    const program = await bundleForProcess('server-program');
    const started = startProcess('env', [`ISOGOSSIP_KEY=${'ab'.repeat(32)}`, ...UNSUPPORTED_DENO, program]);
    await expect(started).rejects.toThrow('does not work on Deno 2.1.4 (node:crypto accepts modified packets)');
  });
});
