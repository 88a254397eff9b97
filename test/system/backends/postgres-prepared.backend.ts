/** Prepared statements: their plans in a growing table, poolers, and proxies that refuse them. */
import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import pg from 'pg';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { BackendConnection } from '../../../src/backend/connection.js';
import { readBackend } from '../../../src/backend/open.node.js';
import { systemClock } from '../../../src/cluster/system-clock.js';
import { type Postgres, startPgBouncer, startPostgres } from '../../support/io/databases.js';
import { connect, newName } from './kinds.js';

const TABLE = 'isogossip.isogossip';
const ITEM = new Uint8Array(200);

let server: Postgres;
beforeAll(async () => {
  server = await startPostgres();
});
afterAll(() => server.close());

/** `sql` runs in the adapter's own session. */
async function open(url: string, cluster?: string) {
  const spy = vi.spyOn(pg.Client.prototype, 'query');
  const database = await connect(url, cluster);
  const client = spy.mock.contexts[0] as pg.Client;
  spy.mockRestore();
  return { database, sql: async (text: string) => (await client.query(text)).rows };
}

test('plans for a small table read few rows after growth', async () => {
  const { database, sql } = await open(server.url, 'shop');
  let version: string | undefined;
  const calls = Object.entries({
    append: () => database.appendLog('a', ITEM),
    write: async () => (version = await database.write('locks', version, 'held')),
    read: () => database.read('locks', version),
    register: () => database.register({ id: 'a', address: 'here' }, 60_000),
    registered: () => database.registered(),
    trim: () => database.trimLog('a', { number: 1, id: 'unknown' }),
    publish: () => database.publish([[newName(), ITEM]]),
  });
  for (const [, call] of calls) await call();
  await server.sql(`alter table ${TABLE} set (autovacuum_enabled = off)`);
  await server.sql(`vacuum analyze ${TABLE}`);
  for (const [, call] of calls) for (let i = 0; i < 8; i++) await call();
  expect(await sql('select from pg_prepared_statements where generic_plans > 0')).toHaveLength(4);

  await server.sql(`insert into ${TABLE} select 'shop', 'log/a', lpad(i::text, 16, '0'), repeat('v', 300), 'id'
    from generate_series(10, 20000) i`);
  const counts = `select (pg_stat_get_xact_tuples_returned('${TABLE}'::regclass)
    + pg_stat_get_xact_tuples_returned('${TABLE}_pkey'::regclass))::int as rows`;
  for (const state of ['grown', 'analyzed']) {
    if (state === 'analyzed') await server.sql(`analyze ${TABLE}`);
    for (const [name, call] of calls) {
      await sql('begin');
      const [before] = await sql(counts);
      await call();
      const [after] = await sql(counts);
      await sql('commit');
      expect(after.rows - before.rows, `${name}, ${state}`).toBeLessThan(50);
    }
  }
});

test("PgBouncer's sessions get no statement and no setting", async () => {
  const pooler = await startPgBouncer(server);
  onTestFinished(() => pooler.close());
  const { database, sql } = await open(pooler.url);
  await database.appendLog('a', ITEM);
  expect(await sql('select name from pg_prepared_statements')).toEqual([]);
  expect(await sql('show enable_seqscan')).toEqual([{ enable_seqscan: 'on' }]);
});

test.each(['missing', 'taken'])('a statement whose name is %s runs once, unnamed', async (fault) => {
  const [first, second] = [await open(server.url), await open(server.url)];
  await first.database.appendLog('other', ITEM);
  const [{ name }] = await first.sql('select name from pg_prepared_statements');
  const { database, sql } = fault === 'missing' ? first : second;
  await sql(fault === 'missing' ? 'discard all' : `prepare ${name} as select`);
  for (let i = 0; i < 2; i++) await database.appendLog('a', ITEM);
  expect((await database.readLog('a', undefined)).items).toHaveLength(2);
  await database.read('locks', undefined);
  expect(await sql('select from pg_prepared_statements where not from_sql')).toEqual([]);
});

test('a proxy that closes on prepared statements costs one reconnect', async () => {
  const proxy = createServer((client) => {
    const upstream = createConnection(server.port, '127.0.0.1');
    upstream.on('error', () => {}).pipe(client);
    client.on('error', () => {}).on('close', () => upstream.destroy());
    client.on('data', (bytes) =>
      /isogossip_\w+\0with/.test(String(bytes)) ? client.destroy() : upstream.write(bytes),
    );
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void proxy.close());
  await once(proxy, 'listening');
  const url = server.url.replace(`:${server.port}/`, `:${(proxy.address() as AddressInfo).port}/`);
  const connection = new BackendConnection(await readBackend(url, 'option backend'), newName(), systemClock());
  onTestFinished(() => connection.close());
  await expect(connection.appendLog('a', ITEM)).rejects.toThrow(/terminated|ECONNRESET/);
  await connection.appendLog('a', ITEM);
  expect((await connection.readLog('a', undefined)).items).toHaveLength(1);
});
