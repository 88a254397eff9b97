/** The choice between the private and the public table, beside the application's tools and released replicas. */
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { install } from '../../../tools/packages.mjs';
import {
  PASSWORD,
  type Postgres,
  postgresPrograms,
  startPgBouncer,
  startPostgres,
} from '../../support/io/databases.js';
import { bothWays, describeReleases, today, type Version } from '../versions/versions.js';
import { connect, failure, newName, useAll } from './kinds.js';
import { formed, optionsFor } from './members.js';

const run = promisify(execFile);
const ENTRY = { id: 'a', address: 'here' };
const PUBLIC_TABLE = `create table public.isogossip (cluster text, kind text, name text, value text not null,
  version text, expires timestamptz, primary key (cluster, kind, name));
  alter table public.isogossip enable row level security`;

let server: Postgres;
beforeAll(async () => {
  server = await startPostgres();
  for (const role of ['app', 'guest', 'backup']) await server.sql(`create role ${role} login password '${PASSWORD}'`);
  await server.sql('grant pg_read_all_data to backup');
});
afterAll(() => server.close());

/** The role `app` owns it, and `guest` may only create tables in `public`. */
async function createDatabase() {
  const name = `db_${newName()}`;
  await server.sql(`create database ${name} owner app`);
  const sql = (text: string, role = 'app') => server.sql(`set role ${role}; ${text}`, name);
  await sql('grant all on schema public to guest', 'postgres');
  const tables = "select schemaname from pg_tables where tablename = 'isogossip' order by 1";
  const schemas = async () => (await server.sql(tables, name)).map(({ schemaname }) => schemaname);
  return { name, sql, schemas, url: server.urlOf('app', name), guestUrl: server.urlOf('guest', name) };
}

const fixOf = (message: string) => /As an administrator, run: (.*)/.exec(message)?.[1] ?? expect.unreachable(message);
const stored = async (url: string, cluster = 'shop') =>
  (await (await connect(url, cluster)).read('locks', undefined)).value;
const store = async (url: string, value: string, cluster = 'shop') =>
  (await connect(url, cluster)).write('locks', undefined, value);

test('private logs work beside a replica in the public table', async () => {
  const { url, sql } = await createDatabase();
  const database = await connect(url, 'shop');
  await database.appendLog('store', Uint8Array.of(1));
  await sql(`${PUBLIC_TABLE}; insert into public.isogossip values ('shop', 'member', 'a', '', null, '2100-01-01')`);
  await database.appendLog('store', Uint8Array.of(2));
  expect(await failure(database.read('locks', undefined))).toMatch(/a replica is registered in public/);
  expect((await database.readLog('store', undefined)).items.map(({ bytes }) => bytes[0])).toEqual([1, 2]);
});

test('a public log is never hidden or deleted as a leftover', async () => {
  const { url, sql } = await createDatabase();
  await store(url, 'held', 'other');
  await sql(PUBLIC_TABLE);
  const database = await connect(url, 'shop');
  await database.appendLog('store', Uint8Array.of(1));
  await store(`${url}?schema=isogossip`, 'stray');
  const calls = [database.appendLog('store', Uint8Array.of(2)), database.readLog('store', undefined), stored(url)];
  for (const message of await Promise.all(calls.map(failure))) expect(message).toMatch(/durable stores in public/);
  await sql("delete from isogossip.isogossip where cluster = 'shop'");
  expect((await database.readLog('store', undefined)).items).toHaveLength(1);
});

test.each(['repeatable read', 'serializable'])('busy writers all append to a log: %s', async (level) => {
  const { name, url, sql } = await createDatabase();
  await sql(`alter database ${name} set default_transaction_isolation = '${level}'`);
  const append = async () => {
    const database = await connect(url, 'shop');
    for (let count = 0; count < 50; count++) await database.appendLog('store', new Uint8Array(1));
  };
  await Promise.all(Array.from({ length: 6 }, append));
  expect((await (await connect(url, 'shop')).readLog('store', undefined)).items).toHaveLength(300);
});

test('drizzle-kit push and a read-only pg_dump work', async () => {
  const { name, url, sql } = await createDatabase();
  await store(`${url}?schema=public`, 'held');
  const [cwd, modules] = [join(server.folder, name), await install('drizzle')];
  mkdirSync(cwd);
  symlinkSync(modules, join(cwd, 'node_modules'));
  const schema =
    "import { pgTable, text } from 'drizzle-orm/pg-core'; export const users = pgTable('users', { name: text() });";
  writeFileSync(join(cwd, 'schema.ts'), schema);
  const push = [
    resolve(modules, 'drizzle-kit/bin.cjs'),
    'push',
    '--dialect=postgresql',
    '--schema=schema.ts',
    `--url=${url}`,
  ];
  expect((await run(process.execPath, push, { cwd, timeout: 50_000 })).stdout).toContain('Changes applied');
  await sql('select from users');
  expect((await run(join(postgresPrograms(), 'pg_dump'), [server.urlOf('backup', name)])).stdout).toContain('\theld\t');
}, 300_000);

test.each(['read committed', 'serializable'])('different roles create only one table: %s', async (level) => {
  const { name, url, guestUrl, sql, schemas } = await createDatabase();
  await sql(`alter database ${name} set default_transaction_isolation = '${level}'`);
  // Each creation takes long enough to overlap with the others.
  await sql(
    `create function slow() returns event_trigger language plpgsql as 'begin perform pg_sleep(0.2); end';
    create event trigger slow on ddl_command_end when tag in ('CREATE TABLE') execute function slow()`,
    'postgres',
  );
  const clients = await Promise.all([url, guestUrl].map((one) => connect(one, 'shop')));
  const refused = await failure(Promise.all(clients.map((client) => client.register(ENTRY, 60_000))));
  expect(await schemas()).toHaveLength(1);
  await sql(fixOf(refused), 'postgres');
  await store(url, 'held');
  expect(await stored(guestUrl)).toBe('held');
});

test('replicas behind a pooler create the private table', async () => {
  const { name, schemas } = await createDatabase();
  const pooler = await startPgBouncer(server);
  onTestFinished(pooler.close);
  await Promise.all([1, 2, 3, 4].map(() => useAll(pooler.url.replace(/postgres$/, name))));
  expect(await schemas()).toEqual(['isogossip']);
});

test('a role uses the schema that was created for it', async () => {
  const { guestUrl, sql, schemas } = await createDatabase();
  await sql('create schema isogossip authorization guest', 'postgres');
  await store(guestUrl, 'held');
  expect(await schemas()).toEqual(['isogossip']);
});

test('only a cluster with private rows ignores the public table', async () => {
  const { name, url, sql } = await createDatabase();
  await store(url, 'private');
  await sql(PUBLIC_TABLE);
  await store(url, 'public', 'blog');
  expect([await stored(url), await stored(url, 'blog')]).toEqual(['private', 'public']);
  expect(await server.sql('select cluster from public.isogossip', name)).toEqual([{ cluster: 'blog' }]);
});

test('a table that cannot be read is an error', async () => {
  const { url, guestUrl, sql } = await createDatabase();
  await store(url, 'private');
  await sql(PUBLIC_TABLE, 'guest');
  await sql(fixOf(await failure(stored(guestUrl))), 'postgres');
  expect(await failure(stored(url))).toMatch(/cannot read public.isogossip/);
  await sql('grant all on public.isogossip to app', 'guest');
  await sql(fixOf(await failure(stored(url))), 'postgres');
  expect([await stored(url), await stored(guestUrl)]).toEqual(['private', 'private']);
});

test.each(['app', 'guest'])('a URL that names the private schema disturbs no other: %s', async (role) => {
  const { name, url, sql } = await createDatabase();
  const named = `${server.urlOf(role, name)}?schema=isogossip`;
  await sql(PUBLIC_TABLE);
  await store(url, 'public');
  if (role === 'app') await sql('create schema isogossip');
  else await sql(fixOf(await failure(stored(named))), 'postgres');
  for (const cluster of ['shop', 'blog']) await store(named, 'named', cluster);
  // An application without locks has no rows while it is stopped.
  expect([await stored(url), await stored(url, 'blog'), await stored(named)]).toEqual(['public', undefined, 'named']);
});

test('an open connection stops writing when its table is replaced', async () => {
  const { url, sql } = await createDatabase();
  await sql(`${PUBLIC_TABLE}; create schema isogossip`);
  const database = await connect(url, 'shop');
  const version = await database.write('locks', undefined, 'public');
  await store(`${url}?schema=isogossip`, 'private');
  expect((await database.read('locks', undefined)).value).toBe('public');
  await sql('alter table isogossip.isogossip disable row level security');
  expect(await database.write('locks', version, 'late')).toBeUndefined();
  expect(await database.write('other', undefined, 'late')).toBeUndefined();
  expect((await database.read('locks', undefined)).value).toBe('private');
});

test("a public table stays public until the guide's SQL moves it", async () => {
  const { url, sql, schemas } = await createDatabase();
  await sql(PUBLIC_TABLE);
  const database = await connect(url, 'shop');
  await database.register(ENTRY, 60_000);
  await sql('drop table public.isogossip');
  const version = await database.write('locks', undefined, 'held');
  expect(await schemas()).toEqual(['public']);
  await sql(
    /# Move the table out of.*?```sql\n(.*?)```/s.exec(readFileSync('docs/operate/database.md', 'utf8'))?.[1] ?? '',
  );
  expect(await database.write('locks', version, 'renewed')).toBeDefined();
  expect([await stored(url), await schemas()]).toEqual(['renewed', ['isogossip']]);
});

test.each([
  ['older', 1, '{"term":2}'],
  ['newer', 3, undefined],
])('a public record stops writes, then goes: %s', async (_name, term, left) => {
  const { name, url, sql } = await createDatabase();
  await store(url, '{"term":2}');
  await sql(`${PUBLIC_TABLE}; insert into public.isogossip values
    ('shop', 'member', 'a', '', null, '2100-01-01'), ('shop', 'record', 'locks', '{"term":${term}}', 'v', null)`);
  const database = await connect(url, 'shop');
  expect(await failure(database.write('other', undefined, 'held'))).toContain('add ?schema=isogossip');
  await sql("update public.isogossip set expires = '2000-01-01' where kind = 'member'");
  expect((await database.read('locks', undefined)).value).toBe(left);
  expect(await server.sql('select from public.isogossip', name)).toEqual([]);
});

async function startReplica(version: Version, url: string) {
  const cluster = await version['./server'].startCluster(optionsFor(url, 'shop'));
  onTestFinished(() => cluster.close());
  return { cluster, locks: await version['./lock'].createLocks(cluster, { sessionTtlMs: 2000 }) };
}

await describeReleases('beside a released replica', (released) => {
  describe.each(['public', 'isogossip'])('in the schema %s', (schema) => {
    test.each(bothWays(released))('both share the table of $name', async (first, second) => {
      const { url, guestUrl, schemas } = await createDatabase();
      const shared = schema === 'public' ? guestUrl : url;
      const a = await startReplica(first, shared);
      await a.locks.acquire('job');
      const b = await startReplica(second, shared);
      await formed([a.cluster, b.cluster]);
      expect([await b.locks.tryAcquire('job'), await schemas()]).toEqual([undefined, [schema]]);
    });
  });

  test('two applications with one cluster name upgrade separately', async () => {
    const { url, sql } = await createDatabase();
    await sql(`${PUBLIC_TABLE}; create schema isogossip`);
    const [a, b] = await Promise.all([startReplica(released, url), startReplica(released, `${url}?schema=isogossip`)]);
    await Promise.all([a.locks.acquire('a'), b.locks.acquire('b')]);
    const upgraded = await startReplica(today, url);
    expect(await upgraded.locks.tryAcquire('a')).toBeUndefined();
    expect(await upgraded.locks.tryAcquire('b')).toBeDefined();
  });
});
