/** The built command in workers of `node:cluster`, as PM2's cluster mode starts it: each worker is a member at a port of its own. */
import nodeCluster, { type Worker } from 'node:cluster';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, test, vi } from 'vitest';
import { freePort } from '../support/io/free-port.js';

const exec = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url));

const workers: Worker[] = [];
afterEach(async () => {
  const ended = workers.splice(0).map(async (worker) => {
    const exited = worker.isDead() || new Promise((resolve) => worker.once('exit', resolve));
    worker.process.kill('SIGKILL');
    await exited;
  });
  await Promise.all(ended);
});

/** Starts a worker and waits until it has printed something. @returns all that it prints. */
async function start(...args: string[]): Promise<() => string> {
  nodeCluster.setupPrimary({
    exec,
    execArgv: [],
    args: ['member', '--json', '--preset', 'local', ...args],
    silent: true,
  });
  const worker = nodeCluster.fork();
  workers.push(worker);
  let printed = '';
  for (const stream of [worker.process.stdout, worker.process.stderr]) {
    stream?.setEncoding('utf8').on('data', (text: string) => {
      printed += text;
    });
  }
  await vi.waitFor(() => expect(printed).toContain('\n'), 15_000);
  return () => printed;
}

const addressIn = (printed: string) => /"started".*"address":"([^"]+)"/.exec(printed)?.[1] ?? printed;

test.each(['socket', 'http', 'ws'])('three workers are three members: %s', async (transport) => {
  const first = await start('--transport', transport, '--bind', '127.0.0.1:0');
  const join = ['--transport', transport, '--join', addressIn(first())];
  const second = await start(...join, '--bind', '127.0.0.1:0');
  const third = await start(...join, '--bind', `127.0.0.1:${await freePort()}`);
  const all = [first, second, third];
  expect(new Set(all.map((printed) => addressIn(printed()))).size).toBe(3);
  for (const printed of all) {
    await vi.waitFor(() => expect(printed().match(/"state":"alive","previous":"unknown"/g)).toHaveLength(2), 10_000);
  }
});

test.each(['socket', 'http', 'ws'])('a worker with a taken port gets advice: %s', async (transport) => {
  const options = ['--transport', transport, '--bind', `127.0.0.1:${await freePort()}`];
  expect((await start(...options))()).toContain('"started"');
  expect((await start(...options))()).toMatch(
    /^isogossip: cannot bind 127\.0\.0\.1:\d+: its TCP port is in use\. Workers of node:cluster .* run separate processes .* its own port\n$/,
  );
});
