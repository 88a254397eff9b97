/** The server guide's program on two replicas, behind the nginx configuration of the manual. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect, defineMessage } from '../../../src/client/index.js';
import { blocksOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { endAll, Program } from '../../support/io/program.js';
import { startNginx } from '../browsers/nginx.js';

const DEADLINE_MS = 30_000;
const code = blocksOf('docs/guide/server.md').find(({ language }) => language === 'js')?.code ?? '';

async function statusOf(url: string): Promise<number> {
  const response = await fetch(url);
  await response.text();
  return response.status;
}

test('nginx serves every request while both replicas restart', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-nginx-'));
  onTestFinished(() => endAll().then(() => rm(folder, { recursive: true, force: true })));
  const ports = [await freePort(), await freePort()];
  const env = {
    ISOGOSSIP_KEY: randomBytes(32).toString('hex'),
    ISOGOSSIP_REPLICAS: '2',
    ISOGOSSIP_JOIN: ports.map((port) => `ws://127.0.0.1:${port}`).join(),
  };
  const start = async (port: number) => {
    const program = new Program(process.execPath, ['--input-type=module', '-e', code], { ...env, PORT: `${port}` });
    await vi.waitFor(
      async () => expect(await statusOf(`http://127.0.0.1:${port}/gossip/ready`)).toBe(200),
      DEADLINE_MS,
    );
    return { port, program };
  };
  const replicas = await Promise.all(ports.map(start));
  const { url } = await startNginx(folder, ports);
  expect(await statusOf(`${url}/gossip/members`)).toBe(404);

  const client = connect({ gateways: `${url.replace('http', 'ws')}/gossip`, WebSocket });
  onTestFinished(() => client.close());
  const clock = await client.subscribe('clock');
  const statuses = new Set<number>();
  let isRestarting = true;
  const traffic = async () => {
    for (; isRestarting; await sleep(20)) statuses.add(await statusOf(url));
  };
  const restart = async () => {
    for (const { port, program } of replicas) {
      program.kill('SIGTERM');
      await program.ended;
      // nginx must notice that the replica is down.
      for (const _ of ports) statuses.add(await statusOf(url));
      await start(port);
    }
  };
  await Promise.all([traffic(), restart().finally(() => (isRestarting = false))]);
  expect([...statuses]).toEqual([200]);

  const onTick = vi.fn();
  clock.on(defineMessage('tick'), onTick);
  await vi.waitFor(() => expect(onTick).toHaveBeenCalled(), DEADLINE_MS);
});
