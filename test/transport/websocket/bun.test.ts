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

test.each(['first', 'last'])("a server that calls Elysia's handlers %s delivers once", (order) => {
  const onMessage = vi.fn();
  const acceptor = { accept: vi.fn((socket) => socket.addEventListener('message', onMessage)) };
  const { upgrade, websocket } = bunWebSockets(acceptor);
  const socket = {} as BunSocket;
  upgrade(new Request('http://localhost/'), {
    requestIP: () => null,
    upgrade: (_request, { data }) => !!Object.assign(socket, { data }),
  });
  // Elysia's handlers call the methods of a socket's data.
  const both = [socket.data as typeof websocket, websocket];
  if (order === 'last') both.reverse();
  for (const handlers of both) handlers.open(socket);
  for (const handlers of both) handlers.message(socket, 'hello');
  expect(acceptor.accept).toHaveBeenCalledOnce();
  expect(onMessage).toHaveBeenCalledOnce();
});
