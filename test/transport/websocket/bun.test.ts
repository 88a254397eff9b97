import { expect, expectTypeOf, test, vi } from 'vitest';
import { type BunSocket, bunWebSockets } from '../../../src/transport/websocket/bun.js';

test('each adapter takes only its own sockets', () => {
  const onMessage = vi.fn();
  const other = { accept: vi.fn() };
  const own = bunWebSockets({ accept: (socket) => socket.addEventListener('message', onMessage) });
  const socket = { readyState: 1 } as BunSocket;
  own.upgrade(new Request('http://host/gossip'), {
    requestIP: () => null,
    upgrade: (_request, { data }) => !!Object.assign(socket, { data }),
  });
  const handlers = [own.websocket, bunWebSockets(other).websocket];
  expect(handlers.map(({ open }) => open(socket))).toEqual([true, false]);
  expect(handlers.map(({ message }) => message(socket, 'hello'))).toEqual([true, false]);
  expect(handlers.map(({ close }) => close(socket, 1000, ''))).toEqual([true, false]);
  // The type that Bun declares for a handler.
  expectTypeOf(own.websocket.open).toExtend<(socket: BunSocket) => void | Promise<void>>();
  expect(other.accept).not.toHaveBeenCalled();
  expect(onMessage).toHaveBeenCalledOnce();
});
