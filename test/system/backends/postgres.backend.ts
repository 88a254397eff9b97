/** What is particular to Postgres: the table, rights, standbys and TLS modes. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import pg from 'pg';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { postgresBackend } from '../../../src/adapters/backend/postgres.node.js';
import { createStore } from '../../../src/modules/store/store.js';
import { CERTIFICATE, PASSWORD, type Postgres, startPgBouncer, startPostgres } from '../../support/io/databases.js';
import { connect, failure, newName, useAll } from './kinds.js';
import { log, SOON, start } from './members.js';

let plain: Postgres;
let secure: Postgres;
beforeAll(async () => {
  [plain, secure] = await Promise.all([startPostgres(), startPostgres({ tls: true, isDurable: true })]);
});
afterAll(() => Promise.all([plain.close(), secure.close()]));

/** A new database, and a role without rights in it. */
async function createDatabase() {
  const name = `App-${newName()}`;
  await plain.sql(`create database "${name}"`);
  await plain.sql(`create role "${name}" login password '${PASSWORD}'`);
  const sql = (text: string) => plain.sql(text, name);
  await sql('revoke all on schema public from public');
  return { role: `"${name}"`, sql, url: plain.urlOf(name, name), adminUrl: plain.urlOf('postgres', name) };
}

const fixOf = (message: string) => /As an administrator, run: (.*)/.exec(message)?.[1] ?? expect.unreachable(message);

test.each(['read committed', 'serializable'])('ten replicas create one private table: %s', async (level) => {
  const { sql, role, adminUrl } = await createDatabase();
  await sql(`alter database ${role} set default_transaction_isolation = '${level}'`);
  const clients = await Promise.all(Array.from({ length: 10 }, () => connect(adminUrl, 'shop')));
  expect(await clients[0]?.registered()).toEqual([]);
  const tables = "select schemaname, rowsecurity from pg_tables where tablename like 'isogossip%'";
  expect(await sql(tables)).toEqual([]);
  await Promise.all(clients.map((client, i) => client.register({ id: `m${i}`, address: 'here' }, 60_000)));
  expect(await sql(tables)).toEqual([{ schemaname: 'isogossip', rowsecurity: false }]);
  expect(await clients[0]?.registered()).toHaveLength(10);
});

test('a renewal deletes expired entries', async () => {
  const database = await connect(plain.url, 'sweep');
  await database.register({ id: 'dead', address: 'here' }, 0.001);
  await database.register({ id: 'live', address: 'here' }, 60_000);
  expect(await plain.sql("select name from isogossip.isogossip where cluster = 'sweep'")).toEqual([{ name: 'live' }]);
});

test.each([
  ['', 'isogossip', false],
  ['?schema=public', 'isogossip', false],
  ['?schema=isogossip', 'isogossip', true],
  ['?schema=My-app', 'My-app', true],
])('the SQL in the error gives a role its rights: %j', async (query, schemaname, rowsecurity) => {
  const { sql, url } = await createDatabase();
  await sql(fixOf(await failure(useAll(url + query))));
  await useAll(url + query);
  const tables = await sql("select schemaname, rowsecurity from pg_tables where tablename = 'isogossip'");
  expect(tables).toEqual([{ schemaname, rowsecurity }]);
});

test('without a table, the error has the documented SQL', async () => {
  const { role, url } = await createDatabase();
  const fix = fixOf(await failure(useAll(url))).replaceAll(role, 'app');
  expect(readFileSync('docs/internals/backends.md', 'utf8').replace(/\s+/g, ' ')).toContain(fix.replaceAll('"', ''));
});

test('rows that a policy hides are an error, not a missing record', async () => {
  const { sql, role, url, adminUrl } = await createDatabase();
  await (await connect(adminUrl, 'shop')).write('locks', undefined, 'held');
  await sql('alter table isogossip.isogossip set schema public; alter table isogossip enable row level security');
  await sql(`grant usage on schema public to ${role}; grant all on isogossip to ${role}`);
  const database = await connect(url, 'shop');
  expect(await failure(database.registered())).toMatch(/row-level security hides/);
  await sql("create policy members on isogossip using (kind = 'member')");
  await sql(fixOf(await failure(database.read('locks', undefined))));
  expect((await database.read('locks', undefined)).value).toBe('held');
  await sql('create policy nothing on isogossip as restrictive using (false)');
  expect(await failure(database.read('locks', undefined))).toMatch(/row-level security hides/);
});

test('a role that may create tables needs no more', async () => {
  const { sql, role, url } = await createDatabase();
  await sql(`grant usage, create on schema public to ${role}`);
  await useAll(url);
  const tables = await sql("select schemaname, rowsecurity from pg_tables where tablename = 'isogossip'");
  expect(tables).toEqual([{ schemaname: 'public', rowsecurity: true }]);
});

test("URLs with providers' parameters or a Unix socket work", async () => {
  await useAll(`${plain.url}?schema=public&pgbouncer=true&connection_limit=1&supa=base-pooler.x`);
  await useAll(`${secure.url}?sslmode=require&channel_binding=require&options=-c%20search_path%3Dother`);
  await useAll(` POSTGRESQL://postgres:${PASSWORD}@localhost:${plain.port}/postgres\n`);
  await useAll(`postgres://postgres:${PASSWORD}@/postgres?host=${plain.folder}&port=${plain.port}&sslmode=require`);
});

test('settings that lose commits cause a warning', async () => {
  const check = async (url: string) => (await (await connect(url)).checkSaving(4000))?.cause;
  expect(await check(secure.url)).toBeUndefined();
  expect(await check(`${secure.url}?options=-c%20synchronous_commit%3Dlocal`)).toBeUndefined();
  expect(await check(`${secure.url}?options=-c%20synchronous_commit%3Doff`)).toMatch(
    /^Postgres has synchronous_commit=off/,
  );
  expect(await check(plain.url)).toBe('Postgres has fsync=off. Set it to on');
  const neon = `${plain.url}?options=-c%20neon.timeline_id%3D0123abcd`;
  expect(await check(neon)).toBeUndefined();
  expect(await check(`${neon}%20-c%20synchronous_commit%3Doff`)).toBe(
    'Postgres has synchronous_commit=off. Set it to on',
  );
  const { role, adminUrl } = await createDatabase();
  await plain.sql(`alter database ${role} set synchronous_commit = off`);
  await createStore(await start(adminUrl, 'shop'), { durable: true });
  await expect.poll(() => log, SOON).toMatch(/does not save every write.*fsync=off.*synchronous_commit=off/);
});

test('a client in place of a URL names the fix', async () => {
  // The clients of `postgres` and `Bun.SQL` have this shape.
  const sql = Object.assign(() => expect.unreachable('the client was called'), { unsafe() {} });
  const fix = /is a database client. Pass its URL/;
  for (const client of [sql, new pg.Pool(), new pg.Client()]) {
    expect(await failure(start(client as never, 'shop'))).toMatch(fix);
    expect(() => postgresBackend(client as never)).toThrow(fix);
  }
});

test('a connection limit names the fix', async () => {
  const { role, url } = await createDatabase();
  await plain.sql(`alter role ${role} connection limit 0`);
  expect(await failure(connect(url))).toMatch(/too many connections.*Raise the connection limit/);
});

test('a missing database names the fix', async () => {
  expect(await failure(connect(plain.urlOf('postgres', 'shop')))).toMatch(/"shop" does not exist. Create the database/);
});

test('a statement stops waiting for a locked table', async () => {
  const database = await connect(plain.url, 'locked');
  await database.register({ id: 'a', address: 'here' }, 60_000);
  const migration = new pg.Client(plain.url);
  onTestFinished(() => migration.end());
  await migration.connect();
  await migration.query('begin; lock table isogossip.isogossip');
  expect(await failure(database.registered())).toMatch(/lock timeout. End the transaction/);
});

test('no setting stays in the sessions of a pooler', async () => {
  const pooler = await startPgBouncer(plain);
  onTestFinished(pooler.close);
  await connect(pooler.url);
  const application = new pg.Client(pooler.url);
  await application.connect();
  const { rows } = await application.query('show lock_timeout').finally(() => application.end());
  expect(rows).toEqual([{ lock_timeout: '0' }]);
});

test('each sslmode negotiates and verifies as documented', async () => {
  const otherCa = join(secure.folder, 'other.pem');
  writeFileSync(otherCa, rootCertificates[0] as string);
  for (const mode of ['disable', 'allow', 'prefer']) await connect(`${plain.url}?sslmode=${mode}`);
  for (const mode of ['allow', 'prefer', 'no-verify']) await connect(`${secure.url}?sslmode=${mode}`);
  for (const mode of ['require', 'verify-ca', 'verify-full']) {
    await connect(`${secure.url}?sslmode=${mode}&sslrootcert=${CERTIFICATE}`);
    expect(await failure(connect(`${secure.url}?sslmode=${mode}&sslrootcert=${otherCa}`))).toMatch(/certificate/);
  }
  expect(await failure(connect(`${plain.url}?sslmode=require`))).toMatch(/does not support SSL.*sslmode=prefer/);
  expect(await failure(connect(`${secure.url}?sslmode=disable`))).toMatch(/no encryption.*sslmode/);
  for (const query of ['sslmode=verify-full', 'sslmode=require', 'ssl=true', 'sslmode=require&sslrootcert=']) {
    expect(await failure(connect(`${secure.url}?${query}`))).toMatch(
      /self.signed.*sslrootcert=FILE.*sslmode=no-verify/,
    );
  }

  // This spelling of the address is not in the certificate.
  const otherName = `${secure.url.replace('127.0.0.1', '127.1')}?sslrootcert=${CERTIFICATE}`;
  await connect(`${otherName}&sslmode=verify-ca`);
  expect(await failure(connect(`${otherName}&sslmode=verify-full`))).toMatch(/altnames/);
});

test('a standby is refused', async () => {
  await plain.stop();
  writeFileSync(join(plain.folder, 'data/standby.signal'), '');
  await plain.start();
  expect(await failure(connect(plain.url))).toMatch(/standby.*Use the URL of the primary/);
});
