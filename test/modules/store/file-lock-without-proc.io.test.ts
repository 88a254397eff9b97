/** The lock of a store's file on systems without `/proc`, such as macOS and Windows. */
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { Worker } from 'node:worker_threads';
import { beforeEach, expect, test, vi } from 'vitest';
import { lockFile } from '../../../src/modules/store/file-lock.node.js';
import { built } from '../../support/io/built.js';
import { cleanups } from '../../support/io/peers.js';

vi.mock('node:fs', async (original) => ({
  ...(await original<typeof import('node:fs')>()),
  readlinkSync() {
    throw new Error('ENOENT');
  },
}));

const program = built(new URL('file-lock-member.ts', import.meta.url));

let path: string;
beforeEach(async () => {
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-lock-'));
  path = join(folder, 'main.store');
  cleanups.push(() => rm(folder, { recursive: true }));
});

test('refuses a second thread until the first has ended', async () => {
  const worker = new Worker(program, { workerData: path });
  cleanups.push(() => worker.terminate());
  expect(await once(worker, 'message')).toEqual(['open']);
  await expect(lockFile(path)).rejects.toThrow('another thread of this process has the store open');
  await worker.terminate();
  (await lockFile(path))();
});

test.each(['old', 'old:1', 'old:9999'])('takes over the lock %j left under the same pid', async (rest) => {
  await writeFile(`${path}.lock`, `${process.pid} ${rest}`);
  const unlock = await lockFile(path);
  expect(await readFile(`${path}.lock`, 'utf8')).not.toContain('old');
  unlock();
});
