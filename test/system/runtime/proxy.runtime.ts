/** HTTP members on Bun and Deno, whose `fetch` uses a proxy that refuses their addresses. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, test } from 'vitest';
import { after, BUN, bundleForProcess, DENO, startProcess } from './members-hosts.js';

test.each([
  ['Bun', BUN],
  ['Deno', DENO],
])('%s avoids the proxy, or names it', { timeout: 90_000 }, async (_name, command) => {
  const proxy = createServer((_request, response) => response.writeHead(403).end()).listen(0, '127.0.0.1');
  after(() => proxy.close().closeAllConnections());
  await once(proxy, 'listening');
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const unset = ['NO_PROXY', 'no_proxy', 'http_proxy', 'https_proxy'].flatMap((name) => ['-u', name]);
  const program = await bundleForProcess('proxy-program');
  const { line } = await startProcess('env', [
    ...unset,
    `HTTP_PROXY=${url}`,
    `HTTPS_PROXY=${url}`,
    ...command,
    program,
  ]);
  expect(JSON.parse(line)).toEqual({
    plain: 'met',
    secure: expect.stringContaining('proxy in HTTPS_PROXY unless NO_PROXY lists 127.0.0.1'),
  });
});
