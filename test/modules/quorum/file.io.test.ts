/** The file storage of voters, on a real disk. */
import {
  lstat,
  mkdir,
  mkdtemp,
  open,
  readdir,
  readFile,
  readlink,
  realpath,
  rm,
  stat,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { voterFile } from '../../../src/modules/quorum/file.node.js';
import { createQuorum } from '../../../src/modules/quorum/index.js';
import { alone, code } from '../../support/cluster-harness.js';

const stateOf = (state: unknown) => ({
  id: 'm0#a',
  term: 1_800_000_000_000_000,
  snapshot: { index: 1, term: 1, configuration: { voters: ['m0#a'] }, state },
  entries: [],
});

async function file(...names: string[]): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-voter-'));
  // Windows may list a deleted file until the idle voter closes it.
  onTestFinished(() => rm(folder, { recursive: true, maxRetries: 5 }));
  return join(folder, ...names, 'voter');
}

test('a missing file is empty, and saving creates its folders', async () => {
  const path = await file('a', 'b');
  expect(await voterFile({ path }).load()).toBeUndefined();
  const state = stateOf({ bytes: new Uint8Array([1, 2]), at: new Date(5) });
  await voterFile({ path }).save(state);
  expect(await voterFile({ path }).load()).toEqual(state);
  expect(await readdir(dirname(path))).toEqual(['voter']);
});

test('a restarted voter continues with its saved state', async () => {
  const path = await file();
  const [, cluster] = await alone();
  const totals = [];
  for (const by of [5, 2]) {
    let total = 0;
    const restore = (saved: unknown) => {
      total = saved as number;
    };
    const machine = { apply: (more: number) => (total += more), snapshot: () => total, restore };
    const storage = voterFile({ path });
    const quorum = await createQuorum(cluster, { name: 'sum', voters: ['m0'], leaseMs: 500, machine, storage });
    totals.push(await quorum.propose(by));
    await quorum.close();
  }
  expect(totals).toEqual([5, 7]);
}, 20_000);

test('an empty, cut, changed or unreadable file is an error', async () => {
  const path = await file();
  const storage = voterFile({ path });
  await storage.save(stateOf('abc'));
  const whole = await readFile(path);
  const changed = Buffer.from(whole.toString('latin1').replace('abc', 'abd'), 'latin1');
  for (const content of ['', 'null', '{}', '{"id":', whole.subarray(0, -1), changed]) {
    await writeFile(path, content);
    await expect(storage.load()).rejects.toEqual(code('ERR_STORAGE', /voter cannot be read/));
  }
  await rm(path);
  await mkdir(path);
  await expect(storage.load()).rejects.toEqual(code('ERR_STORAGE', /EISDIR/));
});

test('a failed save keeps the previous state', async () => {
  const path = await file();
  const storage = voterFile({ path });
  await storage.save(stateOf(1));
  await mkdir(`${path}.new`);
  await expect(storage.save(stateOf('too large for this file'.repeat(20_000)))).rejects.toEqual(
    code('ERR_STORAGE', /cannot be written/),
  );
  expect(await storage.load()).toEqual(stateOf(1));
});

test('reads state that an application saved as JSON', async () => {
  const path = await file();
  await writeFile(path, JSON.stringify(stateOf(1)));
  expect(await voterFile({ path }).load()).toEqual(stateOf(1));
});

test.skipIf(process.platform === 'win32')('saves behind a symbolic link', async () => {
  const [link, path] = [await file(), await file()];
  await symlink(path, link);
  await voterFile({ path: link }).save(stateOf(1));
  expect((await lstat(link)).isSymbolicLink()).toBe(true);
  expect(await voterFile({ path }).load()).toEqual(stateOf(1));
});

test('the file keeps its size and the latest state', async () => {
  const path = await file();
  const storage = voterFile({ path });
  const large = (i: number) => stateOf(String(i).repeat(50_000));
  const sizes = new Set();
  for (let i = 0; i < 10; i++) {
    await Promise.all([storage.save(large(0)), storage.save(large(i))]);
    sizes.add((await stat(path)).size);
    expect(await voterFile({ path }).load()).toEqual(large(i));
  }
  expect(sizes.size).toBe(1);
});

test('a save fails if its flush fails, and the next one works', async () => {
  const path = await file();
  const storage = voterFile({ path });
  await storage.save(stateOf(1));
  const handle = await open(path);
  await handle.close();
  const flush = vi.spyOn(Object.getPrototypeOf(handle), 'datasync').mockRejectedValueOnce(new Error('EIO'));
  onTestFinished(() => flush.mockRestore());
  await expect(storage.save(stateOf('a long state'.repeat(9)))).rejects.toEqual(code('ERR_STORAGE', /EIO/));
  await storage.save(stateOf(3));
  expect(await voterFile({ path }).load()).toEqual(stateOf(3));
});

test('saves under Yarn PnP, whose handles cannot flush', async () => {
  const path = await file();
  const handle = await open(`${path}.other`, 'w');
  await handle.close();
  for (const name of ['sync', 'datasync'])
    vi.spyOn(Object.getPrototypeOf(handle), name).mockRejectedValue(new Error('Method not implemented.'));
  process.versions.pnp = '3';
  onTestFinished(() => {
    delete process.versions.pnp;
    vi.restoreAllMocks();
  });
  const storage = voterFile({ path });
  for (const value of [1, 2]) await storage.save(stateOf(value));
  expect(await voterFile({ path }).load()).toEqual(stateOf(2));
});

test.skipIf(process.platform === 'win32').each([1, 2])(
  'a file replaced after %i saves is written again',
  async (saves) => {
    for (const replace of [(path: string) => rm(path), (path: string) => voterFile({ path }).save(stateOf('other'))]) {
      const path = await file();
      const storage = voterFile({ path });
      // The second save leaves the file open.
      for (let i = 0; i < saves; i++) await storage.save(stateOf(i));
      await replace(path);
      await storage.save(stateOf('last'));
      expect(await voterFile({ path }).load()).toEqual(stateOf('last'));
    }
  },
);

test.runIf(process.platform === 'linux')('an idle file is closed, and opened again', async () => {
  const path = await file();
  const storage = voterFile({ path });
  const openFiles = async () =>
    Promise.all((await readdir('/proc/self/fd')).map((fd) => readlink(`/proc/self/fd/${fd}`).catch(() => '')));
  for (const value of [1, 2]) await storage.save(stateOf(value));
  await expect.poll(openFiles, { timeout: 10_000 }).not.toContain(await realpath(path));
  const { ino } = await stat(path);
  await storage.save(stateOf(3));
  expect([(await stat(path)).ino, await storage.load()]).toEqual([ino, stateOf(3)]);
});
