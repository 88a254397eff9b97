/** The files of a `file:` backend, and writers that pause at the worst moment. */
import * as fs from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Database } from '../../src/backend/backend.js';
import { fileBackend } from '../../src/backend/file.node.js';

vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof fs>();
  return { ...real, link: vi.fn(real.link) };
});

const open = (path: string) =>
  fileBackend(path).connect({ clusterName: 'shop', signal: new AbortController().signal, lost() {} });

let folder: string;
let record: string;
let database: Database;
beforeEach(async () => {
  folder = await fs.mkdtemp(join(tmpdir(), 'isogossip-'));
  record = join(folder, 'cluster-shop/record-locks');
  database = await open(folder);
});
afterEach(() => fs.rm(folder, { recursive: true, force: true }));

async function replace(value: string): Promise<string | undefined> {
  return database.write('locks', (await database.read('locks', undefined)).version, value);
}

/** Writes, and lets others work between its comparison and its `link`. */
function writeWithPause(others: () => Promise<unknown>): Promise<string | undefined> {
  vi.mocked(fs.link).mockImplementationOnce(async (from, to) => {
    await others();
    await fs.link(from, to);
  });
  return replace('stale');
}

test.each([1, 2, 3])('a paused writer fails after %i other writes', async (writes) => {
  await replace('first');
  const others = async () => {
    for (let i = 0; i < writes; i++) await replace('newest');
  };
  expect(await writeWithPause(others)).toBeUndefined();
  expect((await database.read('locks', undefined)).value).toBe('newest');
  expect(await fs.readdir(record)).toEqual([String(1 + writes)]);
});

test('a paused writer fails after the directory was emptied', async () => {
  await replace('first');
  expect(await writeWithPause(() => fs.rm(folder, { recursive: true }).then(() => replace('new')))).toBeUndefined();
  expect((await database.read('locks', undefined)).value).toBe('new');
});

test('reading creates nothing, and writing leaves few private files', async () => {
  await Promise.all([database.registered(), database.read('locks', undefined)]);
  expect(await fs.readdir(folder)).toEqual([]);
  await replace('first');
  await fs.writeFile(join(record, '2.crashed.tmp'), '');
  await replace('second');
  await database.register({ id: 'dead', address: 'here' }, -1);
  await fs.writeFile(join(folder, 'cluster-shop/members/cut.json'), '{"id');
  await database.register({ id: 'live', address: 'here' }, 60_000);
  const paths = await fs.readdir(join(folder, 'cluster-shop'), { recursive: true });
  expect(paths.sort()).toEqual(['members', join('members', 'live.json'), 'record-locks', join('record-locks', '2')]);
  for (const path of process.platform === 'win32' ? [] : ['.', ...paths]) {
    expect((await fs.stat(join(folder, 'cluster-shop', path))).mode & 0o077, path).toBe(0);
  }
});

test('calls take few turns of a busy event loop', async () => {
  let turns = 0;
  const work = () => {
    turns++;
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
    timer = setImmediate(work);
  };
  for (let id = 0; id < 8; id++) await database.register({ id: String(id), address: 'here' }, 60_000);
  let timer = setImmediate(work);
  await database.registered();
  await database.read('locks', undefined);
  clearImmediate(timer);
  expect(turns).toBeGreaterThan(0);
  expect(turns).toBeLessThan(4);
});

test('a damaged record is an error, not a missing one', async () => {
  await replace('first');
  await fs.truncate(join(record, '1'));
  await expect(database.read('locks', undefined)).rejects.toThrow(/is damaged. Delete its directory/);
});

test('a file in place of the directory names the fix', async () => {
  await fs.writeFile(join(folder, 'dev.db'), '');
  const wrong = await open(join(folder, 'dev.db'));
  await expect(wrong.register({ id: 'a', address: 'here' }, 1000)).rejects.toThrow(/needs a directory/);
});

test('a disk without hard links always gives one error text', async () => {
  const failure = () => {
    vi.mocked(fs.link).mockImplementationOnce((from) => Promise.reject(new Error(`EPERM: link '${from}'`)));
    return replace('first').catch((error) => error.message);
  };
  const first = await failure();
  expect(first).toMatch(/^EPERM.*hard links$/);
  expect(await failure()).toBe(first);
});

test('a version from an emptied directory cannot be replaced', async () => {
  const old = await replace('first');
  await fs.rm(folder, { recursive: true });
  await replace('new');
  expect(await database.write('locks', old, 'stale')).toBeUndefined();
  expect((await database.read('locks', undefined)).value).toBe('new');
});
