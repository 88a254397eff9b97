/** Writes that bypass the stream of a socket. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { TLSSocket } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { descriptorOf, writeDirectly } from '../../src/transport/direct-write.node.js';

async function pair() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const peer = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [Socket];
  server.close();
  onTestFinished(() => {
    for (const one of [peer, socket]) one.destroy();
  });
  return { peer, socket, fd: descriptorOf(socket) };
}

test('keeps the order when the kernel takes only a part', async () => {
  const { peer, socket, fd } = await pair();
  const sent: Buffer[] = [];
  const send = () => writeDirectly(socket, fd, sent[sent.push(Buffer.alloc(15_001, sent.length)) - 1] as Buffer);
  send();
  // On Windows a socket has no descriptor, so everything goes through its stream.
  expect(socket.bytesWritten).toBe(process.platform === 'win32' ? 15_001 : 0);
  while (socket.writableLength < 1e6) send();
  const received = buffer(peer);
  // The kernel has capacity again while the stream still has a queue.
  for (let i = 0; i < 200; i++) await new Promise((resolve) => setImmediate(() => resolve(send())));
  socket.end();
  expect((await received).equals(Buffer.concat(sent))).toBe(true);
});

test('does not write to the descriptor of a destroyed socket', async () => {
  const [old, other] = [await pair(), await pair()];
  old.socket.destroy();
  // As if the kernel had given its number to the other socket.
  writeDirectly(old.socket, other.fd, Buffer.from('secret'));
  other.socket.end();
  expect((await buffer(other.peer)).length).toBe(0);
});

test('never bypasses TLS', async () => {
  const { socket } = await pair();
  expect(descriptorOf(new TLSSocket(socket, { isServer: true }))).toBe(-1);
});

test('the stream reports a connection that was reset', async () => {
  const { peer, socket, fd } = await pair();
  peer.resetAndDestroy();
  const failed = once(socket, 'error');
  for (let i = 0; i < 3; i++) writeDirectly(socket, fd, Buffer.from('late'));
  expect((await failed)[0].code).toMatch(/EPIPE|ECONNRESET/);
});
