/** Ports that tests reserve before they listen. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { freePort } from '../support/io/free-port.js';
import { endAll, Program } from '../support/io/program.js';

afterEach(endAll);

/** Takes ports from several blocks, and stays alive. With equal pids, all start at the same block. */
const TAKER = `
  import { freePort } from './tools/free-port.mjs';
  Object.defineProperty(process, 'pid', { value: 1 });
  console.log(JSON.stringify(await Promise.all(Array.from({ length: 120 }, freePort))));
  process.stdin.resume();`;

test('concurrent processes never get the same port', async () => {
  const takers = [1, 2, 3].map(() => new Program(process.execPath, ['--input-type=module', '-e', TAKER]));
  const lists = await Promise.all(takers.map((taker) => taker.prints(/\[.*\]/)));
  expect(new Set(lists.flatMap((list) => JSON.parse(list))).size).toBe(360);
});

test('a port in use for UDP is skipped', async () => {
  const taken = (await freePort()) + 1;
  const socket = createSocket('udp4').bind(taken, '127.0.0.1');
  onTestFinished(() => void socket.close());
  await once(socket, 'listening');
  expect(await freePort()).not.toBe(taken);
});
