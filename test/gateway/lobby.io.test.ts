/** Real sockets that are not admitted, and never finish a message. */
import { once } from 'node:events';
import { afterEach, expect, test, vi } from 'vitest';
import WebSocket from 'ws';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { MUX_PROTOCOL } from '../../src/transport/websocket/mux.js';
import { closeAll, gatewayWith } from './stranger.js';

afterEach(closeAll);
afterEach(() => void vi.restoreAllMocks());

async function start(gatewayConnectionsMax = 100) {
  const listen = webSocketListener({ bind: '127.0.0.1:0' });
  const { gateway, member } = await gatewayWith({ url: undefined, listen, gatewayConnectionsMax });
  const open = async (protocols: string[]) => {
    const socket = new WebSocket(gateway.url, protocols).on('error', () => {});
    const closed = new Promise((resolve) => socket.on('close', resolve));
    await once(socket, 'open');
    return { socket, closed };
  };
  return { member, open };
}

const KINDS = [
  ['plain', []],
  ['shared', [MUX_PROTOCOL]],
] as [string, string[]][];

test.each(KINDS)('a long incomplete message ends a %s socket', async (_kind, protocols) => {
  const { member, open } = await start();
  const { socket, closed } = await open(protocols);
  socket.send(Buffer.alloc(300_000), { fin: false });
  await closed;
  expect(member.stats()['leaf.oversizedFrames']).toBe(1);
});

test.each(KINDS)('an idle %s socket is evicted for a new one', async (_kind, protocols) => {
  const { member, open } = await start(2);
  const [oldest] = [await open(protocols), await open(protocols)];
  const now = performance.now.bind(performance);
  vi.spyOn(performance, 'now').mockImplementation(() => now() + 2000);
  await open([]);
  await oldest.closed;
  expect(member.stats()).toMatchObject({ leavesEvicted: 1, leavesOverLimit: 0 });
});

test('incomplete messages share one budget', async () => {
  const { member, open } = await start();
  const sockets = await Promise.all(Array.from({ length: 50 }, () => open([])));
  for (const { socket } of sockets) socket.send(Buffer.alloc(120_000), { fin: false });
  await Promise.race(sockets.map(({ closed }) => closed));
  expect(member.stats().leavesEvicted).toBeGreaterThan(0);
});
