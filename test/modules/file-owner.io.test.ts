/** Root opens the files of a service. Each file that it replaces must stay the service's. */
import { chmod, chown, mkdtemp, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { peerFile } from '../../src/cluster/peers/peer-file.node.js';
import { voterFile } from '../../src/modules/quorum/file.node.js';
import { storeFile } from '../../src/modules/store/file.node.js';

const SERVICE = { uid: 65534, gid: 65533 };
const empty = () => ({ put: new Map(), drop: [], floor: 0 });
const vote = { id: 'a', term: 1, snapshot: { index: 1, term: 1, configuration: { voters: ['a'] } }, entries: [] };

const WRITERS = {
  async store(path: string) {
    const storage = storeFile({ path });
    await storage.open(empty);
    await storage.save(empty());
    await storage.eraseObsolete?.();
    await storage.close();
  },
  voter: (path: string) => voterFile({ path }).save(vote),
  peers: (path: string) => peerFile(path).save(['127.0.0.1:1']),
};

let path: string;
beforeEach(async ({ skip }) => {
  if (process.getuid?.() !== 0) skip('only root may set the owner of a file');
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-'));
  path = join(folder, 'data');
  return () => rm(folder, { recursive: true });
});

async function createAsService(write: (path: string) => unknown): Promise<void> {
  await write(path);
  await chown(path, SERVICE.uid, SERVICE.gid);
}

test.each(Object.entries(WRITERS))('a rewritten %s file keeps its owner and group', async (_name, write) => {
  await createAsService(write);
  const { ino } = await stat(path);
  await write(path);
  expect(await stat(path)).toMatchObject(SERVICE);
  expect((await stat(path)).ino).not.toBe(ino);
});

test.each(Object.entries(WRITERS))('only its owner can read a new %s file', async (_name, write) => {
  await write(path);
  expect((await stat(path)).mode & 0o777).toBe(0o600);
});

test("a store's lock is as private as its file", async () => {
  const modeOfLock = async () => {
    const storage = storeFile({ path });
    await storage.open(empty);
    return (await stat(`${path}.lock`).finally(() => storage.close())).mode & 0o777;
  };
  expect(await modeOfLock()).toBe(0o600);
  await chmod(path, 0o640);
  expect(await modeOfLock()).toBe(0o640);
});

test("a store's file keeps permissions that the umask removes", async () => {
  await createAsService(WRITERS.store);
  await chmod(path, 0o666);
  await WRITERS.store(path);
  expect((await stat(path)).mode & 0o777).toBe(0o666);
});

test("a store's lock belongs to the owner of its file", async () => {
  await createAsService(WRITERS.store);
  const storage = storeFile({ path });
  await storage.open(empty);
  onTestFinished(() => storage.close());
  expect(await stat(`${path}.lock`)).toMatchObject(SERVICE);
});

test.each(['store', 'voter', 'peers'] as const)('a link beside a %s file does not change its target', async (name) => {
  const write = WRITERS[name];
  await createAsService(write);
  await writeFile(`${path}.other`, 'kept');
  for (const ending of ['new', 'lock', `${process.pid}.new`]) await symlink(`${path}.other`, `${path}.${ending}`);
  await write(path);
  expect(await stat(`${path}.other`)).toMatchObject({ uid: 0, size: 4 });
});
