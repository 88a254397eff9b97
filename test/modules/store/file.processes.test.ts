/** The contents of a store's file after every kind of stop, including a kill during a write. */
import { randomBytes } from 'node:crypto';
import {
  appendFile,
  chmod,
  type FileHandle,
  mkdtemp,
  open,
  readdir,
  readFile,
  rm,
  stat,
  truncate,
  utimes,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { storeFile } from '../../../src/modules/store/file.node.js';
import type { StoredCell, StoredChange } from '../../../src/modules/store/persistence.js';
import { tries } from '../../support/effort.js';
import { built } from '../../support/io/built.js';
import { cleanups } from '../../support/io/peers.js';
import { needsPosix } from '../../support/posix.js';
import { killTimeAndAgain, openStoreIn } from './killed-store.js';

let folder: string;
let path: string;
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'isogossip-store-'));
  path = join(folder, 'deep', 'kept.store');
  cleanups.push(() => rm(folder, { recursive: true, force: true }));
});

const openStore = () => openStoreIn(path);

/** What all open files have in common. */
async function files(): Promise<FileHandle> {
  const probe = await open(join(folder, 'probe'), 'w');
  await probe.close();
  return Object.getPrototypeOf(probe);
}

const NOTHING: StoredChange = { put: new Map(), drop: [], floor: 0 };
const change = (n: number): StoredChange => ({
  put: new Map<string, StoredCell>([
    [`r\0${n}`, [0, `${n}`, '', '0123456789abcdef', n, 0, 0, { n, bytes: new Uint8Array(n) }]],
  ]),
  drop: [`old${n}`],
  floor: n,
});

/** Two of these trigger a compaction. */
const BIG: StoredChange = { put: new Map([['r', [0, 'k', '', '', 1, 0, 0, 'x'.repeat(700_000)]]]), drop: [], floor: 0 };

test('keeps all data when reopened', async () => {
  const first = await openStore();
  first.set('k', { n: 2n ** 60n, at: new Date(7), bytes: new Uint8Array([1, 2]), nothing: null });
  first.set('gone', 1);
  first.set('late', 1, { ttlMs: 30_000 });
  first.setOf<number>('s').add(7);
  first.setOf<number>('s').add(8);
  first.map('m').set('f', [1]);
  first.counter('c').increment(3);
  first.delete('gone');
  first.setOf<number>('s').delete(8);
  await first.flush();
  expect(first.stats()).toMatchObject({ unsaved: 0, savesFailed: 0 });
  first.counter('c').increment();
  await first.close();
  const again = await openStore();
  expect(again.get('k')).toEqual({ n: 2n ** 60n, at: new Date(7), bytes: new Uint8Array([1, 2]), nothing: null });
  expect([again.get('gone'), again.get('late'), again.setOf<number>('s').values(), again.map('m').get('f')]).toEqual([
    undefined,
    1,
    [7],
    [1],
  ]);
  expect(again.counter('c').value).toBe(4);
  again.counter('c').increment();
  expect(again.counter('c').value).toBe(5);
  expect(again.stats()).toMatchObject({ cells: (first.stats().cells as number) + 1 });
});

test('is compacted when mostly obsolete', async () => {
  const store = await openStore();
  for (let i = 0; i < 60; i++) {
    store.set('k', `${i}${'x'.repeat(50_000)}`);
    await store.flush();
  }
  await store.close();
  expect((await stat(path)).size).toBeLessThan(1_300_000);
  expect(await readdir(join(folder, 'deep'))).toEqual(['kept.store']);
  expect((await openStore()).get<string>('k')).toMatch(/^59x/);
});

// It flushes the disk hundreds of times.
test('keeps the changes before a truncation and continues', { timeout: 60_000 }, async () => {
  const storage = storeFile({ path });
  expect([...(await storage.open(() => NOTHING))]).toEqual([]);
  for (let n = 1; n <= 3; n++) await storage.save(change(n));
  await storage.close();
  const whole = await readFile(path);
  const lengths: number[] = [];
  for (let bytes = whole.length; bytes >= 18; bytes--) {
    await writeFile(path, whole.subarray(0, bytes));
    const one = storeFile({ path });
    const changes = [...(await one.open(() => NOTHING))].slice(1);
    expect(changes).toEqual([1, 2, 3].slice(0, changes.length).map(change));
    lengths.push(changes.length);
    if (bytes % 16 === 0) {
      await one.save(change(9));
      await one.close();
      const two = storeFile({ path });
      expect([...(await two.open(() => NOTHING))].at(-1)).toEqual(change(9));
      await two.close();
    } else await one.close();
  }
  expect(new Set(lengths)).toEqual(new Set([3, 2, 1, 0]));
});

test('keeps the changes before corrupt bytes', async () => {
  const storage = storeFile({ path });
  await storage.open(() => NOTHING);
  await storage.save(change(1));
  const { size } = await stat(path);
  await storage.save(change(2));
  await storage.close();
  const spoilt = await readFile(path);
  spoilt[size + 20] = (spoilt[size + 20] as number) ^ 1;
  await writeFile(path, spoilt);
  const again = storeFile({ path });
  expect([...(await again.open(() => NOTHING))].slice(1)).toEqual([change(1)]);
  await again.close();
  expect((await stat(path)).size).toBe(size);
});

test('keeps the changes before a torn write', async () => {
  const storage = storeFile({ path });
  await storage.open(() => NOTHING);
  await storage.save(change(1));
  const { size } = await stat(path);
  await storage.save(change(200));
  await storage.close();
  const whole = await readFile(path);
  for (const [from, to] of [
    [0, 4],
    [4, 8],
    [8, 16],
    [0, 100],
    [16, 30],
    [20, 60],
  ] as const) {
    await writeFile(path, Buffer.from(whole).fill(0, size + from, size + to));
    const again = storeFile({ path });
    expect([...(await again.open(() => NOTHING))].slice(1)).toEqual([change(1)]);
    await again.close();
    expect((await stat(path)).size).toBe(size);
  }
});

test('opens quickly when a long change lost its start', async () => {
  const storage = storeFile({ path });
  await storage.open(() => NOTHING);
  await storage.save(change(1));
  await storage.close();
  const { size } = await stat(path);
  await appendFile(path, randomBytes(8 * 1024 * 1024));
  const again = storeFile({ path });
  const { user } = process.cpuUsage();
  expect([...(await again.open(() => NOTHING))].slice(1)).toEqual([change(1)]);
  expect(process.cpuUsage().user - user).toBeLessThan(5_000_000);
  await again.close();
  expect((await stat(path)).size).toBe(size);
});

test('flushes a killed process’s changes before using them', async () => {
  const storage = storeFile({ path });
  await storage.open(() => NOTHING);
  await storage.close();
  const syncs = vi.spyOn(await files(), 'datasync');
  await storage.open(() => NOTHING);
  expect(syncs).toHaveBeenCalledTimes(1);
  syncs.mockRestore();
  await storage.close();
});

test('ignores unwritten space at the end', async () => {
  const storage = storeFile({ path });
  await storage.open(() => NOTHING);
  await storage.save(change(1));
  await storage.close();
  const { size } = await stat(path);
  await appendFile(path, Buffer.alloc(5000));
  const again = storeFile({ path });
  expect([...(await again.open(() => NOTHING))].slice(1)).toEqual([change(1)]);
  await again.close();
  expect((await stat(path)).size).toBe(size);
});

describe('a disk that fails', () => {
  test('is logged once, with the path, until saves resume', async () => {
    const lines: string[] = [];
    const store = await openStoreIn(path, (line) => lines.push(line));
    const full = Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC' });
    const fails = vi.spyOn(await files(), 'write').mockRejectedValue(full);
    store.set('k', 1);
    await vi.waitFor(() => expect(store.stats().savesFailed).toBe(2), 5000);
    expect(lines).toEqual([
      `isogossip: store "default" could not be saved, and will try again: the store in ${path} cannot be written: ${full.message}`,
    ]);
    fails.mockRestore();
    await store.flush();
    expect(store.stats()).toMatchObject({ unsaved: 0, savesFailed: 2 });
  });

  test.for(['write', 'datasync'] as const)('a failed %s does not corrupt later changes', async (what) => {
    const storage = storeFile({ path });
    await storage.open(() => NOTHING);
    await storage.save(change(1));
    const handles = await files();
    const write: (...given: [Uint8Array, number, number, number]) => unknown = handles.write;
    const fails = vi.spyOn(handles, what);
    fails.mockImplementationOnce(async function (this: FileHandle, ...given: unknown[]) {
      const [record, , , from] = given as [Uint8Array, 0, number, number];
      if (record) await write.call(this, record, 0, record.length - 1, from);
      throw new Error('the disk is full');
    } as never);
    await expect(storage.save(change(200))).rejects.toThrow('the disk is full');
    fails.mockRestore();
    await storage.save(change(3));
    await storage.close();
    const again = storeFile({ path });
    expect([...(await again.open(() => NOTHING))].slice(1)).toEqual([change(1), change(3)]);
    await again.close();
  });

  test('after compaction loses no later changes', async () => {
    needsPosix('fsync of a directory');
    const storage = storeFile({ path });
    await storage.open(() => NOTHING);
    await storage.save(BIG);
    const fails = vi.spyOn(await files(), 'sync').mockRejectedValueOnce(new Error('no folder today'));
    await expect(storage.save(BIG)).rejects.toThrow('no folder today');
    await storage.save(change(3));
    expect(fails).toHaveBeenCalledTimes(2);
    fails.mockRestore();
    await storage.close();
    const again = storeFile({ path });
    expect([...(await again.open(() => NOTHING))]).toEqual([NOTHING, change(3)]);
    await again.close();
  });
});

describe('compaction', () => {
  test('keeps the file’s permissions', async () => {
    needsPosix('file modes');
    const storage = storeFile({ path });
    await storage.open(() => NOTHING);
    await chmod(path, 0o600);
    const { ino } = await stat(path);
    for (const one of [BIG, BIG]) await storage.save(one);
    await storage.close();
    const now = await stat(path);
    expect([now.ino === ino, now.mode & 0o777]).toEqual([false, 0o600]);
  });

  test('leaves no temporary file after a failure or kill', async () => {
    const storage = storeFile({ path });
    await storage.open(() => NOTHING);
    await storage.save(BIG);
    const fails = vi.spyOn(await files(), 'write').mockRejectedValue(new Error('the disk is full'));
    await expect(storage.save(BIG)).rejects.toThrow('the disk is full');
    fails.mockRestore();
    expect(await readdir(join(folder, 'deep'))).toEqual(['kept.store', 'kept.store.lock']);
    await storage.close();
    await writeFile(`${path}.new`, 'half of it');
    const again = storeFile({ path });
    expect([...(await again.open(() => NOTHING))]).toEqual([NOTHING, BIG]);
    await again.close();
    expect(await readdir(join(folder, 'deep'))).toEqual(['kept.store']);
  });
});

test('releases the lock even if closing fails', async () => {
  const storage = storeFile({ path });
  const syncs = vi.spyOn(await files(), 'datasync');
  await storage.open(() => NOTHING);
  const [handle] = syncs.mock.contexts as [FileHandle];
  syncs.mockRestore();
  const close = handle.close.bind(handle);
  handle.close = async () => {
    await close();
    throw new Error('the last of it is lost');
  };
  await expect(storage.close()).rejects.toThrow('the last of it is lost');
  await (await openStore()).close();
});

describe('opening fails with a specific error', () => {
  const refused = (message: RegExp) =>
    expect.objectContaining({ code: 'ERR_STORAGE', message: expect.stringMatching(message) });

  test('while another process has the file open', async () => {
    const storage = storeFile({ path });
    await storage.open(() => NOTHING);
    await storage.close();
    await writeFile(`${path}.lock`, `${process.ppid}\n`);
    await expect(openStore()).rejects.toEqual(
      refused(new RegExp(`process ${process.ppid} seems to have the store open`)),
    );
    await writeFile(`${path}.lock`, '4194999\n');
    await (await openStore()).close();
    expect(await readdir(join(folder, 'deep'))).toEqual(['kept.store']);
  });

  test('while another store in this process has it', async () => {
    const first = await openStore();
    first.set('k', 1);
    const second = storeFile({ path: `${folder}/deep/../deep/kept.store` });
    await expect(second.open(() => NOTHING)).rejects.toEqual(refused(/this process has the store open already/));
    await second.close();
    expect(await readdir(join(folder, 'deep'))).toEqual(['kept.store', 'kept.store.lock']);
    await first.close();
    await second.close();
    const three = [1, 2, 3].map(() => storeFile({ path }));
    const opening = await Promise.allSettled(three.map((one) => one.open(() => NOTHING)));
    expect(opening.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected', 'rejected']);
    for (const one of three) await one.close();
    expect(await readdir(join(folder, 'deep'))).toEqual(['kept.store']);
    // As in a container that was killed, where each process has the same number.
    await writeFile(`${path}.lock`, `${process.pid} another one`);
    expect((await openStore()).get('k')).toBe(1);
  });

  test('while another store uses the same storage object', async () => {
    const storage = storeFile({ path });
    await storage.open(() => NOTHING);
    await expect(storage.open(() => BIG)).rejects.toEqual(refused(/this process has the store open already/));
    expect(await readdir(join(folder, 'deep'))).toEqual(['kept.store', 'kept.store.lock']);
    await storage.save(change(1));
    await storage.close();
    const again = storeFile({ path });
    expect([...(await again.open(() => NOTHING))]).toEqual([NOTHING, change(1)]);
    await again.close();
    await rm(path);
    expect([...(await again.open(() => NOTHING))]).toEqual([]);
    await again.close();
  });

  test('while another process is checking the lock', async () => {
    await (await openStore()).close();
    const turn = `${path}.lock.turn`;
    await writeFile(turn, '');
    await expect(openStore()).rejects.toEqual(refused(/another process is opening it/));
    expect(await readdir(join(folder, 'deep'))).toEqual(['kept.store', 'kept.store.lock.turn']);
    const longAgoS = Date.now() / 1000 - 60;
    await utimes(turn, longAgoS, longAgoS);
    await (await openStore()).close();
    expect(await readdir(join(folder, 'deep'))).toEqual(['kept.store']);
  });

  test('when its folder cannot be made, or the file not be read', async () => {
    await writeFile(join(folder, 'deep'), 'no folder');
    await expect(openStore()).rejects.toEqual(refused(/cannot be opened: .*EEXIST|ENOTDIR/));
    path = folder;
    await expect(openStore()).rejects.toEqual(refused(/cannot be opened: .*EISDIR/));
  });

  test('when a middle change is corrupt, losing nothing', async () => {
    const storage = storeFile({ path });
    await storage.open(() => NOTHING);
    const { size: first } = await stat(path);
    await storage.save(change(1));
    const { size: second } = await stat(path);
    await storage.save(change(2));
    await storage.close();
    const whole = await readFile(path);
    for (let at = 18; at < second; at++) {
      const spoilt = Buffer.from(whole);
      spoilt[at] = (spoilt[at] as number) ^ 0x80;
      await writeFile(path, spoilt);
      const opening = storeFile({ path }).open(() => NOTHING);
      await expect(opening).rejects.toEqual(refused(new RegExp(`damaged at byte ${at < first ? 18 : first},`)));
      expect((await readFile(path)).equals(spoilt)).toBe(true);
    }
  });

  test('when the file is not a store file', async () => {
    const storage = storeFile({ path });
    await storage.open(() => NOTHING);
    await storage.close();
    await truncate(path, 0);
    await appendFile(path, 'a letter to my aunt in Bremen');
    await expect(openStore()).rejects.toEqual(refused(/not an isogossip store file/));
    expect(await readFile(path, 'utf8')).toBe('a letter to my aunt in Bremen');
  });
});

const program = built(new URL('file-member.ts', import.meta.url));

const KILLS = tries(6, 3);

test('repeated kills lose no acknowledged write', {
  timeout: 120_000,
}, async () => {
  expect(await killTimeAndAgain(KILLS, path, [process.execPath, program])).toBeGreaterThan(25 * KILLS);
});
