/** Frames that a connection writes with a system call of their own. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { descriptorOf, tryWrite } from '../../../src/transport/direct-write.node.js';
import { TcpConnection } from '../../../src/transport/socket/connection.node.js';
import { withLength } from '../../../src/transport/socket/framing.node.js';

async function pair() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [[peer]] = (await Promise.all([once(server, 'connection'), once(socket, 'connect')])) as [[Socket], unknown];
  server.close();
  onTestFinished(() => {
    for (const one of [peer, socket]) one.destroy();
  });
  const connection = new TcpConnection(socket, {
    limits: DEFAULT_LIMITS,
    timeoutMs: 10_000,
    idleTimeoutMs: 10_000,
    role: 'dialled',
    fd: descriptorOf(socket),
    onFrame: () => undefined,
    onClose() {},
    onWait() {},
    count() {},
  });
  return { peer, connection };
}

// On Windows a socket has no descriptor.
const posix = test.skipIf(process.platform === 'win32');

posix('a frame never passes one that waits', async () => {
  const { connection } = await pair();
  const written = connection.write(Uint8Array.of(1));
  expect(connection.writeNow(Uint8Array.of(2))).toBeUndefined();
  await written;
  expect(connection.writeNow(Uint8Array.of(2))).toBeDefined();
  connection.end();
  expect(connection.writeNow(Uint8Array.of(3))).toBeUndefined();
});

posix('the rest of a frame follows when the kernel has room', async () => {
  const { peer, connection } = await pair();
  // No buffer of the kernel holds this much.
  const frames = [new Uint8Array(16 * 1024 * 1024).fill(1), Uint8Array.of(2)] as const;
  const written = connection.writeNow(frames[0]);
  expect(written).toBeDefined();
  expect(connection).toMatchObject({ quiet: false, waits: true });
  expect(connection.writeNow(frames[1])).toBeUndefined();
  const received = buffer(peer);
  await Promise.all([written, connection.write(frames[1])]);
  expect(connection).toMatchObject({ quiet: true, waits: false });
  connection.end();
  expect((await received).equals(withLength(...frames))).toBe(true);
});

posix('nothing is written to a descriptor of another socket', async () => {
  const [own, other] = [await pair(), await pair()];
  expect(tryWrite(own.peer, descriptorOf(other.peer), Uint8Array.of(1))).toBe(0);
});
