/** Kills a process that is writing to a store file, in any runtime. Every acknowledged write must survive. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect } from 'vitest';
import { createCluster } from '../../../src/index.js';
import { storeFile } from '../../../src/modules/store/file.node.js';
import { createStore, type Store } from '../../../src/modules/store/store.js';
import { createMemoryNetwork } from '../../../src/transport/memory.js';
import { cleanups } from '../../support/io/peers.js';

/** Opens a store file on its own member. @param error - receives the logged errors. */
export async function openStoreIn(path: string, error: (line: string) => void = () => {}): Promise<Store> {
  const logger = { debug() {}, info() {}, warn() {}, error };
  const cluster = await createCluster({ transport: createMemoryNetwork().transport(), logger });
  const store = await createStore(cluster, { storage: storeFile({ path }) });
  cleanups.push(async () => {
    await store.close();
    await cluster.close();
  });
  return store;
}

/**
 * Starts `file-member.ts`, kills it while it writes, and looks into its file, some times.
 * @returns how many writes there have been.
 */
export async function killTimeAndAgain(
  times: number,
  path: string,
  [command = '', ...args]: readonly string[],
): Promise<number> {
  let next = 0;
  for (let round = 0; round < times; round++) {
    const child = spawn(command, [...args, path, String(next)], { stdio: ['ignore', 'pipe', 'inherit'] });
    cleanups.push(() => child.kill('SIGKILL'));
    let printed = '';
    child.stdout.setEncoding('utf8');
    // At a moment of its own in each round: so many are safe, and some more bytes of the next are not.
    for await (const text of child.stdout) {
      printed += text;
      if (printed.split('\n').length > 20 + round * 7) break;
    }
    const ended = once(child, 'exit');
    child.kill('SIGKILL');
    await ended;
    const safe = Number(printed.slice(0, printed.lastIndexOf('\n')).split('\n').at(-1));
    const store = await openStoreIn(path);
    const latest = store.get<number>('latest') as number;
    expect(latest).toBeGreaterThanOrEqual(safe);
    // All or nothing of what was written in one turn.
    expect(store.counter('writes').value).toBe(latest + 1);
    expect(store.setOf<number>('even').has(latest - (latest % 2))).toBe(true);
    expect(store.get(`filling/${latest % 50}`)).toHaveLength(20_000);
    next = latest + 1;
    await store.close();
  }
  return next;
}
