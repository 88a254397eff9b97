/** An upgrade and a rollback with files, and no other member to learn from. */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { ClusterOptions } from '../../../src/index.js';
import { freePort } from '../../support/io/free-port.js';
import { change, contentOf } from '../../support/stored/content.js';
import { CHANGED, fixture } from '../../support/stored/fixtures.js';
import { bothWays, COMMIT, describeReleases, today, type Version } from './versions.js';

const SOON = { timeout: 10_000 };

async function start(version: Version, options: Partial<ClusterOptions> = {}, bind = '127.0.0.1:0') {
  const transport = version['./transport/socket'].socketTransport({ bind });
  const cluster = await version['.'].createCluster({ transport, preset: 'local', ...options });
  onTestFinished(() => cluster.close());
  return cluster;
}

async function temporaryPath(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-'));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  return join(folder, 'file');
}

await describeReleases('a store file', (released) => {
  test('keeps each kind of data through a rollback', async () => {
    const path = await temporaryPath();
    await writeFile(path, fixture(COMMIT, 'store.bin'));
    const open = async (version: Version) =>
      version['./store'].createStore(await start(version), { storage: version['./store/file'].storeFile({ path }) });
    const store = await open(today);
    await change(store);
    await store.close();
    const old = await open(released);
    expect(contentOf(old)).toEqual(CHANGED);
    await old.close();
  });

  test('opens after a rollback, with entries that name replaced versions', async () => {
    const path = await temporaryPath();
    const open = async (version: Version) =>
      version['./store'].createStore(await start(version), {
        storage: version['./store/file'].storeFile({ path }),
      });
    const first = await today['./store'].createStore(await start(today));
    for (const key of ['changed', 'deleted']) first.set(key, 1);
    // A snapshot does not prove that it has all writes of its writers.
    const second = await open(today);
    second.restore(first.snapshot());
    second.set('changed', 2);
    second.delete('deleted');
    await second.close();
    expect(await readFile(path, 'latin1')).toMatch(/[0-9a-f]{16}:\d{10}/);
    const old = await open(released);
    expect([old.get('changed'), old.get('deleted')]).toEqual([2, undefined]);
    await old.close();
  });
});

await describeReleases('stored files', (released) => {
  test.each(bothWays(released))('a voter file of $name opens in the other', async (writer, other) => {
    const [path, address, id] = [await temporaryPath(), `127.0.0.1:${await freePort()}`, crypto.randomUUID()];
    const open = async (version: Version) => {
      const cluster = await start(version, { id }, address);
      const storage = version['./quorum/file'].voterFile({ path });
      return {
        cluster,
        locks: await version['./lock'].createLocks(cluster, { voters: [address], leaseMs: 300, storage }),
      };
    };
    const old = await open(writer);
    const holder = await writer['./lock'].createLocks(await start(writer, { join: address }), {
      voters: [address],
      leaseMs: 300,
    });
    const { token } = await holder.acquire('held');
    await old.locks.close();
    await old.cluster.close();
    const { locks } = await open(other);
    expect(await locks.holder('held')).toMatchObject({ token });
    expect((await locks.acquire('other')).token).toBeGreaterThan(token);
    await locks.close();
  });

  test.each(bothWays(released))('remembered peers of $name lead the other back', async (writer, other) => {
    const rememberPeers = await temporaryPath();
    const seed = await start(writer);
    const old = await start(writer, { join: seed.address, rememberPeers });
    await expect.poll(() => readFile(rememberPeers, 'utf8').catch(() => ''), SOON).toContain(seed.address);
    await old.leave();
    const restarted = await start(other, { rememberPeers });
    await expect.poll(() => restarted.member(seed.id)?.state, SOON).toBe('alive');
  });
});
