/** Files that a release has written, opened by today's code with no other member to learn from. */
import { execFileSync } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { ClusterOptions } from '../../../src/index.js';
import { freePort } from '../../support/io/free-port.js';
import { describeReleases, is02, SINCE_0_2, today, type Version } from './versions.js';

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
  test('keeps values, counters and deletes', async () => {
    const path = await temporaryPath();
    const open = async (version: Version) =>
      version['./store'].createStore(await start(version), {
        persistence: version['./store/file'].fileStorage({ path }),
      });
    const old = await open(released);
    const value = { text: 'é', bytes: Uint8Array.of(1, 2), list: [1.5, null] };
    old.set('kept', value);
    old.set('deleted', 1);
    old.delete('deleted');
    old.counter('visits').increment(3);
    await old.close();
    const store = await open(today);
    expect([store.get('kept'), store.get('deleted'), store.counter('visits').value]).toEqual([value, undefined, 3]);
    await store.close();
  });

  test('opens after a rollback, with entries that name replaced versions', async () => {
    const path = await temporaryPath();
    const open = async (version: Version) =>
      version['./store'].createStore(await start(version), {
        persistence: version['./store/file'].fileStorage({ path }),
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

await describeReleases(
  'stored files',
  (released) => {
    test('a voter file keeps the log of its quorum', async () => {
      const [path, address, id] = [await temporaryPath(), `127.0.0.1:${await freePort()}`, crypto.randomUUID()];
      const open = async (version: Version) => {
        const cluster = await start(version, { id }, address);
        const storage = version['./quorum/file'].fileStorage({ path });
        return {
          cluster,
          locks: await version['./lock'].createLocks(cluster, { voters: [address], leaseMs: 300, storage }),
        };
      };
      const old = await open(released);
      const holder = await released['./lock'].createLocks(await start(released, { join: address }), {
        voters: [address],
        leaseMs: 300,
      });
      const { token } = await holder.acquire('held');
      await old.locks.close();
      await old.cluster.close();
      expect(await readFile(path, 'latin1')).toMatch(new RegExp(`^isogossip voter ${is02(released) ? 1 : 2}\n`));
      const { locks } = await open(today);
      expect(await locks.holder('held')).toMatchObject({ token });
      expect((await locks.acquire('other')).token).toBeGreaterThan(token);
      await locks.close();
    });

    test('a rollback reads a voter file, on 0.2.0 after a conversion', async () => {
      const path = await temporaryPath();
      const [old, current] = [released, today].map((version) => version['./quorum/file'].fileStorage({ path }));
      const snapshot = { index: 1, term: 1, configuration: { voters: ['a#1'] }, state: Uint8Array.of(1) };
      await old?.save({ id: 'a#1', term: 1, snapshot, entries: [] });
      const state = { ...((await current?.load()) as object), term: 2 };
      await current?.save(state);
      if (!is02(released)) return expect(await old?.load()).toEqual(state);
      const written = await readFile(path);
      await expect(old?.load()).rejects.toMatchObject({ code: 'ERR_STORAGE' });
      expect(written.equals(await readFile(path))).toBe(true);

      const guide = await readFile(new URL('../../../docs/upgrading-older.md', import.meta.url), 'utf8');
      const [, script = ''] = /## Rolling a voter back.*?```ts\n(.*?)```/s.exec(guide) ?? [];
      const input = script.replace("'/var/lib/compactor/voter'", JSON.stringify(path));
      execFileSync(process.execPath, ['--input-type=module'], { input });
      expect(await old?.load()).toEqual(state);
    });

    test('remembered peers lead back to the cluster', async () => {
      const rememberPeers = await temporaryPath();
      const seed = await start(released);
      const old = await start(released, { join: seed.address, rememberPeers });
      await expect.poll(() => readFile(rememberPeers, 'utf8').catch(() => ''), SOON).toContain(seed.address);
      await old.leave();
      const restarted = await start(today, { rememberPeers });
      await expect.poll(() => restarted.member(seed.id)?.state, SOON).toBe('alive');
    });
  },
  SINCE_0_2,
);
