/** The oldest Deno and Bun that the manual names, and an older Deno whose `node:crypto` is faulty. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, test } from 'vitest';
import { textOf } from '../../support/io/docs.js';
import { after, BUN, bundleForProcess, startProcess } from './members-hosts.js';
import { BUN_1_3, HAS_OLD_VERSIONS, OLDEST_BUN, OLDEST_DENO, UNSUPPORTED_DENO } from './old-versions.js';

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

  test.each([
    ['Deno', OLDEST_DENO],
    ['Bun', OLDEST_BUN],
  ])('half an HTTP response does not end %s', { timeout: 90_000 }, async (_name, [command = '', ...flags]) => {
    const server = createServer((_request, response) => response.write('half', () => response.destroy()));
    after(() => server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const url = `http://localhost:${(server.address() as AddressInfo).port}/`;
    const { line } = await startProcess(command, [...flags, await bundleForProcess('request-program'), url]);
    expect(line).toBe('ERR_UNREACHABLE');
  });

  test.each([
    ['the oldest Deno', OLDEST_DENO],
    ['the oldest Bun', OLDEST_BUN],
    ['Bun 1.3', BUN_1_3],
    ['the latest Bun', BUN],
    ['Node', [process.execPath]],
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

  test('no member starts where node:crypto accepts modified packets', async () => {
    const [command = '', ...flags] = UNSUPPORTED_DENO;
    const { line } = await startProcess(command, [...flags, await bundleForProcess('cipher-program')]);
    expect(line).toContain('failed a self-test; upgrade the runtime');
  });
});
