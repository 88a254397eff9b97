/**
 * The table, keys and files that the first release with backends wrote. They are stored data, so later releases must
 * open them. Never change these fixtures: add new ones for a new format.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createLocks } from '../../../src/modules/lock/index.js';
import { startCluster } from '../../../src/server/server.node.js';
import { startPostgres, startRedis } from '../../support/io/databases.js';
import { connect } from './kinds.js';

/** A held lock with a waiter, and one firing. */
const FILE = readFileSync(new URL('record-format-1.txt', import.meta.url), 'utf8');
const [VERSION = '', VALUE = ''] = FILE.split('\n');
const TOKEN = 1798402550729003;
const FIRED_MS = 1798402554000;
const CLUSTER = 'My_Shop~75e4b1edbc9de363255adcdae17a0b01';
const ENTRY = { id: '01a2b925-23a9-75b6-9e5f-d8e5f2cdf2ec', address: 'relay://00112233445566778899aabbccddeeff' };
const YEAR_2100_MS = 4102444800000;

async function postgres(): Promise<string> {
  const server = await startPostgres();
  onTestFinished(server.close);
  await server.sql(`
    create table public.isogossip (cluster text, kind text, name text, value text not null, version text,
      expires timestamptz, primary key (cluster, kind, name));
    alter table public.isogossip enable row level security;
    insert into public.isogossip values
      ('${CLUSTER}', 'record', 'locks/locks', '${VALUE}', '${VERSION}', null),
      ('${CLUSTER}', 'member', '${ENTRY.id}', '${ENTRY.address}', null, '2100-01-01')`);
  return server.url;
}

async function redis(): Promise<string> {
  const server = await startRedis();
  onTestFinished(server.close);
  await server.call('hset', `isogossip:${CLUSTER}:record:locks/locks`, 'version', VERSION, 'value', VALUE);
  await server.call('hset', `isogossip:${CLUSTER}:members`, ENTRY.id, `${YEAR_2100_MS} ${ENTRY.address}`);
  return server.url;
}

async function files(): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'isogossip-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const root = join(folder, `cluster-${CLUSTER}`);
  for (const name of ['record-locks+locks', 'members']) mkdirSync(join(root, name), { recursive: true });
  writeFileSync(join(root, 'record-locks+locks/14'), FILE);
  writeFileSync(join(root, `members/${ENTRY.id}.json`), JSON.stringify({ ...ENTRY, expiresMs: YEAR_2100_MS }));
  return `file:${folder}`;
}

test.each(Object.entries({ postgres, redis, files }))('stored data of format 1 opens: %s', async (_name, fill) => {
  const backend = await fill();
  expect(await (await connect(backend, 'My Shop')).registered()).toEqual([ENTRY]);
  const cluster = await startCluster({ backend, clusterName: 'My Shop', key: 'ab'.repeat(32), env: {}, logger: {} });
  onTestFinished(() => cluster.close());
  const locks = await createLocks(cluster);
  expect(await locks.list()).toEqual([{ name: 'invoices', holder: ENTRY.id, token: TOKEN, waiting: 1 }]);
  expect(await locks.lastFiring('once/report')).toMatchObject({ atMs: FIRED_MS });
  expect((await locks.acquire('invoices')).token).toBeGreaterThan(TOKEN);
});
