/** Compaction of a store's file under the rules of Windows, and values that must survive the file. */
import { lstat, mkdir, mkdtemp, readdir, rm, stat, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, test, vi } from 'vitest';
import { storeFile } from '../../../src/modules/store/file.node.js';
import { cleanups } from '../../support/io/peers.js';
import { needsPosix } from '../../support/posix.js';
import { openStoreIn } from './killed-store.js';

/** The number of renames that fail next because another program has the file open. */
const scanner = vi.hoisted(() => ({ refusals: 0 }));

vi.mock('node:fs/promises', async (original) => {
  const fs = await original<typeof import('node:fs/promises')>();
  const handles: Awaited<ReturnType<typeof fs.open>>[] = [];
  const isOpen = async (path: string) => {
    const file = await fs.stat(path).catch(() => undefined);
    const open = await Promise.all(handles.filter(({ fd }) => fd >= 0).map((handle) => handle.stat()));
    return open.some(({ ino }) => ino === file?.ino);
  };
  return {
    ...fs,
    async open(...given: Parameters<typeof fs.open>) {
      handles.push(await fs.open(...given));
      return handles.at(-1);
    },
    async rename(from: string, to: string) {
      if (scanner.refusals-- > 0 || (await isOpen(to))) throw Object.assign(new Error('EPERM'), { code: 'EPERM' });
      await fs.rename(from, to);
    },
  };
});

let folder: string;
let path: string;
beforeEach(async () => {
  scanner.refusals = 0;
  folder = await mkdtemp(join(tmpdir(), 'isogossip-store-'));
  path = join(folder, 'main.store');
  cleanups.push(() => rm(folder, { recursive: true, force: true }));
});

/** Saves 1.5 MB of changes, and returns the floors found after a restart and the warnings. */
async function saveAndReopen(refusals: number): Promise<{ floors: number[]; warnings: string[] }> {
  const warnings: string[] = [];
  const storage = storeFile({ path });
  let floor = 0;
  const whole = () => ({ put: new Map(), drop: [], floor });
  await storage.open(whole, { warn: (text) => warnings.push(text), found() {} });
  scanner.refusals = refusals;
  for (floor = 1; floor <= 5; floor++) await storage.save({ ...whole(), drop: ['x'.repeat(300_000)] });
  await storage.close();
  const floors = Array.from(await storage.open(whole), (change) => change.floor);
  await storage.close();
  return { floors, warnings };
}

test.each([0, 2])('compacts the file after %i refused renames', async (refusals) => {
  expect(await saveAndReopen(refusals)).toEqual({ floors: [4, 5], warnings: [] });
});

test('keeps appending and warns once when renames keep failing', async () => {
  expect(await saveAndReopen(Number.POSITIVE_INFINITY)).toEqual({
    floors: [0, 1, 2, 3, 4, 5],
    warnings: [`cannot compact ${path}, so the file keeps growing: EPERM`],
  });
  expect(await readdir(folder)).toEqual(['main.store']);
});

test('writes through a symbolic link without replacing it', async () => {
  needsPosix('symbolic links');
  await mkdir(join(folder, 'volume'));
  await symlink(join('volume', 'real.store'), path);
  expect((await saveAndReopen(0)).floors).toEqual([4, 5]);
  expect((await lstat(path)).isSymbolicLink()).toBe(true);
  expect((await stat(join(folder, 'volume', 'real.store'))).size).toBeGreaterThan(300_000);
});

test('returns unusual keys and values unchanged after a restart', async () => {
  const marked = `\ufeff${'x'.repeat(300)}`;
  const dates = [new Date('0000-01-01T00:00:00Z'), new Date(-1), new Date('9999-12-31T23:59:59.999Z')];
  const numbers = [2 ** 53, 2 ** 60, -(2 ** 63), 1e300, 5e-324, 0.1, 2n ** 64n - 1n, -(2n ** 63n)];
  const nested = Array.from({ length: 59 }).reduce((inner) => [inner], 1);
  const values = [marked, '\ufeff', '\0', { [marked]: 1, constructor: 2, '': 3 }, new Uint8Array(), nested, null];
  const written = [...values, ...dates, ...numbers];
  const keys = [marked, '\ufeffa', '__proto__', '', '😀'];
  const first = await openStoreIn(path);
  for (const key of keys) {
    first.set(key, written);
    first.map(key).set(key, written);
    first.setOf(key).add(key);
  }
  await first.close();
  const again = await openStoreIn(path);
  expect(again.entries()).toEqual(keys.map((key) => [key, written]));
  for (const key of keys) {
    expect(again.map(key).entries()).toEqual([[key, written]]);
    expect(again.setOf(key).values()).toEqual([key]);
  }
});
