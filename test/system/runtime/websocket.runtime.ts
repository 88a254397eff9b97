/** WebSocket behaviour that differs between runtimes: backpressure, and exiting with a frozen peer. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { expect, test } from 'vitest';
import { rawClient, rawServer } from '../../support/io/websocket-peers.js';
import { after, BUN, DENO } from './members-hosts.js';

const RUNTIMES: [string, string[]][] = [
  ['Node', [process.execPath, '--no-warnings']],
  ['Deno', DENO],
  ['Bun', BUN],
];

const START = `
import { DEFAULT_LIMITS } from 'isogossip';
import { webSocketTransport } from 'isogossip/transport/websocket';
import { webSocketListener } from 'isogossip/transport/websocket-listener';
import { createServer } from 'node:http';
const server = createServer();
await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
const transport = webSocketTransport({ listen: webSocketListener({ server }) });
let receive;
const received = new Promise((resolve) => { receive = (_frame, source) => resolve(source); });
const address = await transport.start({ limits: DEFAULT_LIMITS, logger: console, receive, count() {}, disconnected() {} });
const send = (to, bytes) => transport.send(to, new Uint8Array(bytes), { reliable: true, connection: 'shared' });
`;

async function run(name: string, [command = '', ...args]: string[], program: string) {
  await mkdir('dist.members', { recursive: true });
  const file = `dist.members/websocket-${name}.js`;
  await writeFile(file, START + program);
  const child = spawn(command, [...args, file], { stdio: ['ignore', 'pipe', 'inherit'] });
  after(() => child.kill('SIGKILL'));
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return { exited: once(child, 'exit'), line: async () => String((await lines.next()).value) };
}

test.each(RUNTIMES)('%s: the listener limits the queue for a frozen peer', async (name, runtime) => {
  const { line } = await run(
    name,
    runtime,
    `console.log(address);
    const peer = await received;
    peer.claim.confirm();
    let outcome = 'took everything';
    for (let i = 0; i < 100; i++) {
      send(peer.address, 1e6).catch((error) => { outcome = error.code; });
      await new Promise((resolve) => setTimeout(resolve));
    }
    console.log(outcome);`,
  );
  const { socket } = await rawClient(await line(), 'isogossip 1 ws://127.0.0.1:2/', new Uint8Array(4));
  socket.pause();
  expect(await line()).toBe('ERR_OVERLOADED');
});

test.each(RUNTIMES)('%s: the process exits although a peer is frozen', async (name, runtime) => {
  const { url } = await rawServer((socket) => {
    socket.send('isogossip 1 -');
    socket.pause();
  });
  const { exited } = await run(name, runtime, `await send('${url}', 4); await transport.close(); server.close();`);
  const startMs = performance.now();
  expect(await exited).toEqual([0, null]);
  expect(performance.now() - startMs).toBeLessThan(15_000);
});
