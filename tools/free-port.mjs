/**
 * Ports for tests that must know an address before anything listens on it. All others bind port 0.
 *
 * A process reserves a block of ports by listening on the block's first port until it exits, and
 * hands out each of the others once. No two workers or test runs on a host get the same port. The
 * blocks are below 32768, where the ports that the system assigns by itself begin.
 */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';

const HOST = '127.0.0.1';
const FIRST_PORT = 12_000;
const BLOCK_PORTS = 50;
const BLOCKS = 400;

const ports = reservedPorts();

/**
 * @returns {Promise<number>} a loopback port that is free for TCP and UDP, and that no other call gets.
 * @throws {Error} when no block is left.
 */
export async function freePort() {
  const { value } = await ports.next();
  if (value === undefined) throw new Error(`no free port from ${FIRST_PORT} to ${FIRST_PORT + BLOCKS * BLOCK_PORTS}`);
  return value;
}

async function* reservedPorts() {
  for (let i = 0; i < BLOCKS; i++) {
    // Starting at the pid avoids the block that the previous worker has just released.
    const first = FIRST_PORT + ((process.pid + i) % BLOCKS) * BLOCK_PORTS;
    const reservation = createServer((socket) => socket.destroy()).unref();
    if (!(await listens(reservation.listen(first, HOST)))) continue;
    for (let port = first + 1; port < first + BLOCK_PORTS; port++) if (await isFree(port)) yield port;
  }
}

/** An unrelated program may be using a port of the block. */
async function isFree(port) {
  const sockets = [createServer().listen(port, HOST), createSocket('udp4').bind(port, HOST)];
  const bound = await Promise.all(sockets.map(listens));
  await Promise.all(sockets.map((socket) => new Promise((resolve) => socket.close(resolve))));
  return bound.every(Boolean);
}

function listens(socket) {
  return once(socket, 'listening').then(
    () => true,
    () => false,
  );
}
