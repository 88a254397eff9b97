/** Records and durable logs that releases have written, restored into each real backend. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { createLocks } from '../../../src/modules/lock/index.js';
import { createStore } from '../../../src/modules/store/store.js';
import { type Postgres, startPostgres, startRedis } from '../../support/io/databases.js';
import { change, contentOf, entriesOf } from '../../support/stored/content.js';
import {
  CHANGED,
  CONTENT,
  expectEntries,
  expectLocks,
  fixture,
  jsonFixture,
  KEEP_TOMBSTONES,
  takeLock,
  type WrittenLocks,
} from '../../support/stored/fixtures.js';
import { connect, newName } from './kinds.js';
import { start } from './members.js';

let server: Postgres;
beforeAll(async () => {
  server = await startPostgres();
});
afterAll(() => server.close());

/** @returns the URL of a new backend with the fixture's data. */
async function restore(commit: string, name: string, redisArgs: string[] = []): Promise<string> {
  if (name === 'files') {
    const folder = mkdtempSync(join(tmpdir(), 'isogossip-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    for (const [path, base64] of Object.entries(jsonFixture<Record<string, string>>(commit, 'files.json.gz'))) {
      mkdirSync(dirname(join(folder, path)), { recursive: true });
      writeFileSync(join(folder, path), base64, 'base64');
    }
    return `file:${folder}`;
  }
  if (name === 'redis') {
    const redis = await startRedis({ args: redisArgs });
    onTestFinished(redis.close);
    for (const [key, hash] of Object.entries(jsonFixture<Record<string, object>>(commit, 'redis.json.gz'))) {
      await redis.call('hset', key, ...Object.entries(hash).flat());
    }
    return redis.url;
  }
  const database = `db_${newName()}`;
  await server.sql(`create database ${database}`);
  await server.sql(fixture(commit, `${name}.sql.gz`).toString(), database);
  return server.urlOf('postgres', database);
}

const WITH_LOGS = ['a3e44640', '361a4d9c', 'adfc424c'].flatMap((commit) =>
  ['postgres', 'postgres-public', 'redis', 'files'].map((name) => [commit, name] as const),
);
const WITHOUT_LOGS = ['postgres-public', 'redis', 'files'].map((name) => ['39f1671c', name] as const);

test.each([...WITHOUT_LOGS, ...WITH_LOGS])('records of %s open whole: %s', async (commit, name) => {
  const url = await restore(commit, name);
  // The writer's registration has expired.
  expect(await (await connect(url, 'shop')).registered()).toEqual([]);
  let written = jsonFixture<WrittenLocks>(commit, `${name}.locks.json`);
  for (let starts = 0; starts < 2; starts++) {
    const cluster = await start(url, 'shop');
    const locks = await createLocks(cluster);
    await expectLocks(locks, written);
    written = await takeLock(locks, written);
    await cluster.close();
  }
});

test('a record of adfc424c from a Redis snapshot is outdated', async () => {
  const database = await connect(await restore('adfc424c', 'redis', ['--appendonly', 'no']), 'shop');
  const hashes = jsonFixture<Record<string, { value: string }>>('adfc424c', 'redis.json.gz');
  const value = hashes['isogossip:shop:record:locks/locks']?.value;
  expect(await database.read('locks/locks', undefined)).toMatchObject({ value, isOutdated: true });
});

test.each(WITH_LOGS)('a durable log of %s opens whole: %s', async (commit, name) => {
  const open = async (url: string, options = {}) => {
    const cluster = await start(url, 'shop');
    return { cluster, store: await createStore(cluster, { durable: true, ...options }) };
  };
  expectEntries(entriesOf((await open(await restore(commit, name), KEEP_TOMBSTONES)).store), commit, name);

  const url = await restore(commit, name);
  const { cluster, store } = await open(url);
  expect(contentOf(store)).toEqual(CONTENT);
  await change(store);
  await cluster.close();
  expect(contentOf((await open(url)).store)).toEqual(CHANGED);
});
