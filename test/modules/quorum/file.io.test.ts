/** The file storage of voters, on a real disk. */
import { lstat, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { fileStorage } from '../../../src/modules/quorum/file.node.js';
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
  onTestFinished(() => rm(folder, { recursive: true }));
  return join(folder, ...names, 'voter');
}

test('a missing file is empty, and saving creates its folders', async () => {
  const path = await file('a', 'b');
  expect(await fileStorage({ path }).load()).toBeUndefined();
  const state = stateOf({ bytes: new Uint8Array([1, 2]), at: new Date(5) });
  await fileStorage({ path }).save(state);
  expect(await fileStorage({ path }).load()).toEqual(state);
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
    const storage = fileStorage({ path });
    const quorum = await createQuorum(cluster, { name: 'sum', voters: ['m0'], leaseMs: 500, machine, storage });
    totals.push(await quorum.propose(by));
    await quorum.close();
  }
  expect(totals).toEqual([5, 7]);
}, 20_000);

test('an empty, cut, changed or unreadable file is an error', async () => {
  const path = await file();
  const storage = fileStorage({ path });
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
  const storage = fileStorage({ path });
  await storage.save(stateOf(1));
  await mkdir(`${path}.new`);
  await expect(storage.save(stateOf(2))).rejects.toEqual(code('ERR_STORAGE', /cannot be written/));
  expect(await storage.load()).toEqual(stateOf(1));
});

test('reads state that an application saved as JSON', async () => {
  const path = await file();
  await writeFile(path, JSON.stringify(stateOf(1)));
  expect(await fileStorage({ path }).load()).toEqual(stateOf(1));
});

test.skipIf(process.platform === 'win32')('saves behind a symbolic link', async () => {
  const [link, path] = [await file(), await file()];
  await symlink(path, link);
  await fileStorage({ path: link }).save(stateOf(1));
  expect((await lstat(link)).isSymbolicLink()).toBe(true);
  expect(await fileStorage({ path }).load()).toEqual(stateOf(1));
});
