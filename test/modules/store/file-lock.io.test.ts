/** Ownership of a store's file: a live owner keeps it, and an ended one blocks nobody, even if its id is reused. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, openSync, readdirSync } from 'node:fs';
import { mkdtemp, readFile, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { Worker } from 'node:worker_threads';
import { beforeEach, describe, expect, test } from 'vitest';
import { storeFile } from '../../../src/modules/store/file.node.js';
import { built } from '../../support/io/built.js';
import { cleanups } from '../../support/io/peers.js';

const program = built(new URL('file-lock-member.ts', import.meta.url));
const UUID = '0f0e0d0c-0b0a-4908-8706-050403020100';

let path: string;
beforeEach(async () => {
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-lock-'));
  path = join(folder, 'kept.store');
  cleanups.push(() => rm(folder, { recursive: true }));
});

/** Opens the file and closes it. @returns what the lock said meanwhile. @throws GossipError: somebody has it. */
async function open(): Promise<string> {
  const storage = storeFile({ path });
  await storage.open(() => ({ put: new Map(), drop: [], floor: 0 }));
  const lock = await readFile(`${path}.lock`, 'utf8');
  await storage.close();
  return lock;
}

const refused = (why: RegExp | string) => expect(open()).rejects.toThrow(why);

/** Another program; @param fd - a file that it has open. */
function daemon(fd?: number): number {
  const child = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)'], {
    stdio: ['ignore', fd ?? 'ignore', 'ignore'],
  });
  cleanups.push(() => kill(child));
  return child.pid as number;
}

async function kill(child: ChildProcess): Promise<void> {
  const ended = once(child, 'exit');
  if (child.kill('SIGKILL')) await ended;
}

/** Leaves a lock behind, as of a process that was killed long ago. */
async function leave(lock: string, agoMs = 60_000): Promise<void> {
  await writeFile(`${path}.lock`, lock);
  const thenS = (Date.now() - agoMs) / 1000;
  await utimes(`${path}.lock`, thenS, thenS);
}

test('a process that has the file keeps it until it is killed', async () => {
  const child = spawn(process.execPath, [program, path], { stdio: ['ignore', 'pipe', 'inherit'] });
  cleanups.push(() => kill(child));
  const [outcome] = await once(child.stdout, 'data');
  expect(String(outcome)).toBe('open\n');
  await refused(`process ${child.pid} seems to have the store open; if it does not, remove ${path}.lock`);
  expect(Number.parseInt(await readFile(`${path}.lock`, 'utf8'), 10)).toBe(child.pid);
  await kill(child);
  await open();
});

// Only Linux tells when a thread started.
describe.runIf(existsSync('/proc/thread-self'))('on Linux', () => {
  test('a thread that has the file keeps it until it ends', async () => {
    const worker = new Worker(program, { workerData: path });
    cleanups.push(() => worker.terminate());
    expect(await once(worker, 'message')).toEqual(['open']);
    await refused(/another thread of this process has the store open/);
    await worker.terminate();
    await open();
  });

  test('a reused pid does not keep the lock', async () => {
    const [, uuid, thread, start, boot] = (await open()).split(' ');
    const pid = daemon();
    for (const lock of [
      // In the container before this one its thread had the number that it has now, or another one.
      [pid, uuid, pid, start, boot],
      [pid, uuid, thread, start, boot],
      // Before the machine started again.
      [process.ppid, uuid, process.ppid, start, UUID],
      [process.pid, UUID, thread, start, UUID],
      [process.pid, UUID, thread, '1', boot],
    ]) {
      await leave(lock.join(' '), 0);
      await open();
    }
    // Another copy of this module, in our thread.
    await leave([process.pid, UUID, thread, start, boot].join(' '));
    await refused(/another thread of this process has the store open/);
  });

  test('an older version’s lock requires the file open', async () => {
    await open();
    const file = openSync(path, 'r');
    await leave(`${daemon(file)} ${UUID}`);
    closeSync(file);
    await refused(/process \d+ seems to have the store open/);
    const without = daemon();
    await leave(`${without} ${UUID}`);
    await open();
    // It may be about to open the file.
    await leave(`${without} ${UUID}`, 1700);
    const fromMs = Date.now();
    await open();
    expect(Date.now() - fromMs).toBeGreaterThan(200);
  });

  test('the number of a thread is no process', async () => {
    const thread = readdirSync('/proc/self/task').find((id) => Number(id) !== process.pid);
    await leave(`${thread} ${UUID}`);
    await open();
  });
});
