/** The warning for a server whose `attach` was forgotten. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { startServer } from '../../src/server/server.node.js';

test.each([
  { name: 'a forgotten attach warns once', path: '/gossip', count: 1 },
  { name: 'a late attach does not warn', path: '/gossip', attaches: true, count: 0 },
  { name: 'a WebSocket at another path does not warn', path: '/other', count: 0 },
])('$name', async ({ path, attaches, count }) => {
  const warn = vi.fn();
  const server = await startServer({ env: {}, logger: { warn } });
  const http = createServer((_request, response) => response.end('page')).listen(0, '127.0.0.1');
  onTestFinished(() => {
    vi.useRealTimers();
    http.close();
    return server.close();
  });
  await once(http, 'listening');
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  for (const _ of [1, 2])
    await once(new WebSocket(`ws://127.0.0.1:${(http.address() as AddressInfo).port}${path}`), 'error');
  if (attaches) server.attach(http);
  vi.advanceTimersByTime(5000);
  expect(warn.mock.calls).toEqual(Array(count).fill([expect.stringContaining('server.attach(')]));
});
