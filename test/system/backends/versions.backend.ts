/** An upgrade from the previous release and its rollback, on each real backend. */
import { test, vi } from 'vitest';
import { startPostgres, startRedis } from '../../support/io/databases.js';
import { contendForJobs, contendForLocks } from '../versions/contend.js';
import { describeReleases, today, type Version } from '../versions/versions.js';
import { KINDS, newName } from './kinds.js';
import { alive, echo, optionsFor, SHORT, SOON } from './members.js';

const redis = (appendonly: string) => async () => {
  const server = await startRedis({ args: ['--appendonly', appendonly] });
  return { ...server, save: () => server.call('save') };
};

/** Databases that keep their data through a restart, at least up to the last `save()`. */
const SAVING = {
  Postgres: async () => ({ ...(await startPostgres()), save: async () => {} }),
  'Redis with an append-only file': redis('yes'),
  'Redis with a snapshot': redis('no'),
};

function declare(released: Version): void {
  const restarts = [
    ...(Object.keys(SAVING) as (keyof typeof SAVING)[]).flatMap((name) => [
      { name, first: released, second: today, savesGrant: true },
      { name, first: today, second: released, savesGrant: true },
    ]),
    { name: 'Redis with a snapshot', first: released, second: today, savesGrant: false } as const,
    { name: 'Redis with a snapshot', first: today, second: released, savesGrant: false } as const,
    { name: 'Redis with a snapshot', first: today, second: today, savesGrant: false } as const,
  ];
  test.concurrent.for(restarts)(
    'a restart of $name leaves one holder: $first.name, then $second.name, grant saved: $savesGrant',
    async ({ name, first, second, savesGrant }, { expect, onTestFinished }) => {
      const database = await SAVING[name]();
      onTestFinished(() => database.close());
      const clusterName = newName();
      async function open(version: Version, url: string | (() => string), sessionTtlMs: number) {
        const options = { ...optionsFor('', clusterName), backend: url, bind: '127.0.0.1:0' };
        const cluster = await version['./server'].startCluster(options);
        onTestFinished(() => cluster.close());
        return version['./lock'].createLocks(cluster, { sessionTtlMs });
      }
      const opener = await open(today, database.url, SHORT.sessionTtlMs);
      await vi.waitFor(() => opener.withLock('opened', () => {}), SOON);
      await opener.cluster.leave();

      // The holder never reconnects, and its session is longer than the newcomer's.
      let isCutOff = false;
      const holder = await open(first, () => (isCutOff ? '' : database.url), 12_000);
      await holder.acquire('other');
      await database.save();
      const held = await holder.acquire('shared');
      if (savesGrant) await database.save();
      isCutOff = true;
      await database.stop();
      await database.start();

      const newcomer = await open(second, database.url, SHORT.sessionTtlMs);
      const next = await vi.waitFor(() => newcomer.acquire('shared'), SOON);
      expect([held.signal.aborted, next.token > held.token]).toEqual([true, true]);
    },
  );

  test.concurrent.for(KINDS)(
    'replicas share traffic, locks and jobs on $name',
    async (kind, { expect, onTestFinished }) => {
      const database = await kind.start();
      onTestFinished(() => database.close());
      const clusterName = newName();
      const leaders: { by: string; token: number; signal: AbortSignal; wasAlone: boolean }[] = [];
      const runs: { by: string; atMs: number; token: number }[] = [];

      async function start(version: Version) {
        const server = await version['./server'].startServer(optionsFor(database.url, clusterName));
        onTestFinished(() => server.close());
        const { cluster } = server;
        const { createLocks } = version['./lock'];
        cluster.handle(echo, ({ data }) => data);
        // A new record stays closed for one session, so the first replica creates both with a short one.
        const createRecord = async (name: string) => {
          const locks = await createLocks(cluster, { name, ...SHORT });
          await vi.waitFor(() => locks.withLock('opened', () => {}), SOON);
          await locks.close();
        };
        if (leaders.length === 0) await Promise.all(['server', 'locks'].map(createRecord));
        server.whileLeader('main', (lead) => {
          leaders.push({ by: cluster.id, ...lead, wasAlone: leaders.every(({ signal }) => signal.aborted) });
        });
        await server.cron('tick', '* * * * * *', ({ at, token }) => runs.push({ by: cluster.id, atMs: +at, token }));
        return { server, cluster, locks: await createLocks(cluster) };
      }

      const works = ({ id }: { id: string }) =>
        vi.waitUntil(() => leaders.at(-1)?.by === id && runs.at(-1)?.by === id, SOON);
      let old = await start(released);
      await works(old.cluster);
      for (const version of [today, released]) {
        const next = await start(version);
        await vi.waitUntil(() => alive(old.cluster) === 1 && alive(next.cluster) === 1, SOON);
        expect(next.cluster.address.startsWith('relay:')).toBe(kind.hasRelay);
        const text = 'x'.repeat(20_000);
        expect(await next.cluster.request(old.cluster.id, echo, text)).toBe(text);

        const held = await old.locks.acquire('shared');
        expect(await next.locks.tryAcquire('shared')).toBeUndefined();
        const [passed] = await Promise.all([next.locks.acquire('shared'), held.release()]);
        expect(passed.token).toBeGreaterThan(held.token);
        await passed.release();

        const { length } = runs;
        await vi.waitUntil(() => runs.length >= length + 2, SOON);
        await old.server.close();
        await works(next.cluster);
        old = next;
      }
      expect(leaders.map(({ wasAlone }) => wasAlone)).toEqual([true, true, true]);
      for (const series of [
        leaders.map(({ token }) => token),
        runs.map(({ token }) => token),
        runs.map(({ atMs }) => atMs),
      ])
        expect(series).toEqual([...new Set(series)].sort((a, b) => a - b));
    },
  );

  test.concurrent.for(KINDS)(
    'replicas contend for large batches on $name',
    async (kind, { expect, onTestFinished }) => {
      const database = await kind.start();
      onTestFinished(() => database.close());
      const clusterName = newName();
      async function open(version: Version, options = {}) {
        const cluster = await version['./server'].startCluster(optionsFor(database.url, clusterName));
        onTestFinished(() => cluster.close());
        return { version, locks: await version['./lock'].createLocks(cluster, options) };
      }
      const opener = (await open(today, SHORT)).locks;
      await vi.waitFor(() => opener.withLock('opened', () => {}), SOON);
      await opener.cluster.leave();
      const both = [await open(released), await open(today)];
      await contendForLocks(expect, both, 500);
      await contendForJobs(expect, both, 150);
    },
  );

  test.concurrent.for(KINDS)(
    'a store becomes durable, and survives a rollback: $name',
    async (kind, { expect, onTestFinished }) => {
      const database = await kind.start();
      onTestFinished(() => database.close());
      const clusterName = newName();

      async function start(version: Version) {
        const server = await version['./server'].startServer(optionsFor(database.url, clusterName));
        onTestFinished(() => server.close());
        const store = await version['./store'].createStore(server.cluster, { durable: version === today });
        return { server, store, keys: () => [...store.keys()].sort() };
      }
      async function replace(old: Awaited<ReturnType<typeof start>>, version: Version) {
        await vi.waitUntil(() => old.server.cluster.health().ready, SOON);
        const next = await start(version);
        await vi.waitUntil(() => next.server.cluster.health().ready, SOON);
        await old.server.close();
        return next;
      }
      async function restart(old: Awaited<ReturnType<typeof start>>) {
        await old.server.close();
        return start(today);
      }

      let replica = await start(released);
      for (const key of ['first', 'second']) await replica.store.set(key, 1);
      replica = await restart(await replace(replica, today));
      expect(replica.keys()).toEqual(['first', 'second']);

      await replica.store.set('third', 1);
      replica = await replace(replica, released);
      await Promise.all([replica.store.delete('first'), replica.store.set('while old', 1)]);
      replica = await restart(await replace(replica, today));
      expect(replica.keys()).toEqual(['second', 'third', 'while old']);

      // Only the log has the data after this.
      replica = await restart(await replace(replica, released));
      expect(replica.keys()).toEqual(['second', 'third', 'while old']);
    },
  );
}

await describeReleases('an upgrade and a rollback', declare);
