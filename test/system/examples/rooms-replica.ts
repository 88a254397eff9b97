/** Runs the server of the rooms example as a process. */
import { expect, vi } from 'vitest';
import { Program } from '../../support/io/program.js';

export const SERVER = 'examples/rooms/poker-server.mjs';

/** The variables of replicas that share a folder as their backend. */
const settingsOf = (folder: string) => ({
  DEMO_LOGIN: 'unsafe',
  ISOGOSSIP_BACKEND: `file:${folder}`,
  ISOGOSSIP_KEY: '5a'.repeat(32),
});

export const isReady = (port: number): Promise<boolean> =>
  fetch(`http://127.0.0.1:${port}/gossip/ready`).then(
    ({ ok }) => ok,
    () => false,
  );

/** Resolves when the replica is ready. */
export async function startReplica(port: number, folder: string, command = [process.execPath, SERVER]) {
  const [runtime = '', ...args] = command;
  const replica = new Program(runtime, args, { ...settingsOf(folder), PORT: String(port) });
  await replica.prints(/^Open http/m);
  await vi.waitUntil(() => isReady(port), { timeout: 30_000 });
  return replica;
}

export async function stopReplica(replica: Program): Promise<void> {
  replica.kill('SIGTERM');
  expect(await replica.ended, replica.printed).toBe(0);
}
