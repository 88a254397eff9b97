/** What a server sends to its WebSockets: the bytes of `ws`, in fewer writes. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { Duplex } from 'node:stream';
import { test } from 'vitest';
import { WebSocket } from 'ws';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import type { WebSocketLike } from '../../../src/transport/websocket/connection.js';
import { Gathering, GatheringSocket } from '../../../src/transport/websocket/gathering-socket.node.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';

/** A socket whose writes are counted, and settle when the test says so. */
function counted() {
  const writes: number[] = [];
  let settle = () => {};
  const taken = (bytes: number, done: () => void) => {
    writes.push(bytes);
    settle = done;
  };
  const stream = new Duplex({
    write: (chunk: Buffer, _encoding, done) => taken(chunk.length, done),
    writev: (chunks, done) =>
      taken(
        chunks.reduce((sum, { chunk }) => sum + chunk.length, 0),
        done,
      ),
  });
  const ws = { readyState: 1, terminate: () => void stream.destroy() } as unknown as WebSocket;
  return { ws, writes, settle: () => settle(), socket: new GatheringSocket(ws, stream, new Gathering()) };
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

test('batches one turn into one write, outside bufferedAmount', async () => {
  const { writes, settle, socket } = counted();
  for (let i = 0; i < 10; i++) socket.send(new Uint8Array(100));
  await Promise.resolve();
  for (let i = 0; i < 10; i++) socket.send(new Uint8Array(100));
  assert.equal(socket.bufferedAmount, 0);
  await turn();
  assert.deepEqual(writes, [20 * 102]);
  assert.equal(socket.bufferedAmount, 20 * 102);
  settle();
  assert.equal(socket.bufferedAmount, 0);
});

test('flushes large batches early, and before terminating', async () => {
  const { writes, socket } = counted();
  socket.send(new Uint8Array(16_384));
  assert.deepEqual(writes, [16_388]);
  const other = counted();
  other.socket.send(new Uint8Array(5));
  other.socket.terminate();
  assert.deepEqual(other.writes, [7]);
});

test.each([0, 32])('messages of all lengths arrive in order, behind %i MiB', async (backlogMiB) => {
  const accepted: WebSocketLike[] = [];
  const listening = await webSocketListener({ bind: '127.0.0.1:0' })({
    limits: DEFAULT_LIMITS,
    count: () => {},
    allowsOrigin: () => true,
    accept: (socket) => accepted.push(socket),
  });
  const clients = [new WebSocket(listening.url), new WebSocket(listening.url)];
  await Promise.all(clients.map((client) => once(client, 'open')));
  const lengths = [0, 1, 125, 126, 127, 255, 256, 16_384, 16_385, 65_535, 65_536, 3];
  const sent = lengths.map((length, i) => (i % 5 === 3 ? 'ä'.repeat(length) : new Uint8Array(length).fill(i)));
  sent.unshift(...Array.from({ length: backlogMiB }, () => new Uint8Array(2 ** 20)));
  const heard = clients.map((client) => {
    const messages: (string | Uint8Array)[] = [];
    return new Promise<typeof messages>((resolve) => {
      client.on('message', (data: Buffer, isBinary) => {
        messages.push(isBinary ? new Uint8Array(data) : data.toString());
        if (messages.length === sent.length) resolve(messages);
      });
    });
  });
  // Each to all, so that they share its frame.
  for (const message of sent) for (const socket of accepted) socket.send(message as Uint8Array<ArrayBuffer>);
  for (const messages of await Promise.all(heard)) assert.deepEqual(messages, sent);
  await listening.close();
});

test('a received message never retains its neighbors', async () => {
  const received: Uint8Array[] = [];
  const listening = await webSocketListener({ bind: '127.0.0.1:0' })({
    limits: DEFAULT_LIMITS,
    count: () => {},
    allowsOrigin: () => true,
    accept: (socket) => socket.onRawMessage?.((data) => received.push(data as Uint8Array)),
  });
  const client = new WebSocket(listening.url);
  await once(client, 'open');
  const sent = [1, 200, 5000, 70_000, 3].map((length, i) => new Uint8Array(length).fill(i));
  for (const message of sent) client.send(message);
  while (received.length < sent.length) await turn();
  assert.deepEqual(received, sent);
  for (const { buffer, length } of received) assert.ok(buffer.byteLength <= length + 14);
  await listening.close();
});

test('sendNow writes at once, behind what is gathered', () => {
  const { writes, settle, socket } = counted();
  socket.send(new Uint8Array(5));
  socket.sendNow([new Uint8Array(10), new Uint8Array(200)]);
  settle();
  assert.deepEqual(writes, [7, 12 + 204]);
});

test('nothing is written after the close frame', async () => {
  const { ws, writes, socket } = counted();
  socket.send(new Uint8Array(5));
  Object.assign(ws, { readyState: 2 });
  socket.sendNow([new Uint8Array(10)]);
  await turn();
  assert.deepEqual(writes, []);
});
