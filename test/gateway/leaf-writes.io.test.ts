/** The system calls of a gateway, which cost more than anything else in a leaf's small request. */

import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import WebSocket from 'ws';
import { createGateway } from '../../src/gateway/gateway.js';
import { createCluster } from '../../src/index.browser.js';
import { defineRequest } from '../../src/index.js';
import { GatheringSocket } from '../../src/transport/websocket/gathering-socket.node.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { closeAll, memberWith } from './stranger.js';

afterEach(closeAll);

test('a prompt response shares a write with its confirmation', async () => {
  const REQUESTS = 100;
  const echo = defineRequest<number, number>('echo');
  const member = await memberWith();
  member.handle(echo, async ({ data }) => data);
  const listen = webSocketListener({ bind: '127.0.0.1:0' });
  const limits = { messagesPerS: 1e6 };
  const { url } = await createGateway(member, {
    authorize: () => true,
    listen,
    limits,
    expose: [echo, { leaves: 'none' }],
  });
  const leaf = await createCluster({ transport: webSocketTransport({ gateways: url, WebSocket }), logger: {} });
  onTestFinished(() => leaf.close());
  await leaf.join();
  const writes = vi.spyOn(GatheringSocket.prototype, 'sendNow');
  onTestFinished(() => writes.mockRestore());
  for (let i = 0; i < REQUESTS; i++) expect(await leaf.request(member.id, echo, i, { timeoutMs: 30_000 })).toBe(i);
  // Pings and the marks of the pacer add a few.
  expect(writes.mock.calls.length).toBeLessThan(1.5 * REQUESTS);
  expect(writes.mock.calls.flatMap(([messages]) => messages).length).toBeGreaterThanOrEqual(2 * REQUESTS);
});
