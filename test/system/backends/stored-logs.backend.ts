/** The rows, keys and files of logs are stored data. Never change these fixtures: add new ones for a new format. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'vitest';
import { BackendConnection } from '../../../src/backend/connection.js';
import { readBackend } from '../../../src/backend/open.node.js';
import { systemClock } from '../../../src/cluster/system-clock.js';
import { startPostgres, startRedis } from '../../support/io/databases.js';

const ID = '5d3c1f0e-7a41-4b8e-9c55-0f6f2b7d9a10';

async function postgres() {
  const server = await startPostgres();
  await server.sql(`
    create table isogossip (cluster text, kind text, name text, value text not null, version text,
      expires timestamptz, primary key (cluster, kind, name));
    insert into isogossip values
      ('shop', 'log/store', '', '9', null), ('shop', 'log/store', '0000000000000009', 'b2xk', '${ID}')`);
  return { ...server, damage: () => server.sql("delete from isogossip where name = '0000000000000010'") };
}

async function redis() {
  const server = await startRedis();
  await server.call('hset', 'isogossip:shop:log:store', 'first', '9', 'last', '9', '9', `${ID}b2xk`);
  return { ...server, damage: () => server.call('hdel', 'isogossip:shop:log:store', '10') };
}

async function files() {
  const root = mkdtempSync(join(tmpdir(), 'isogossip-'));
  const folder = join(root, 'cluster-shop/log-store');
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, '9'), `${ID}\nold`);
  return { url: `file:${root}`, close: () => rmSync(root, { recursive: true }), damage: () => rmSync(`${folder}/10`) };
}

test.concurrent.for(Object.entries({ postgres, redis, files }))(
  'a stored log opens, unless it has a gap: %s',
  async ([, fill], { expect, onTestFinished }) => {
    const { url, close, damage } = await fill();
    onTestFinished(() => close());
    const connection = new BackendConnection(await readBackend(url, 'option backend'), 'shop', systemClock());
    onTestFinished(() => connection.close());
    for (const text of 'ab') await connection.appendLog('store', Buffer.from(text));
    const { items } = await connection.readLog('store', undefined);
    expect(items.map(({ number, bytes }) => `${number} ${Buffer.from(bytes)}`)).toEqual(['9 old', '10 a', '11 b']);
    expect(items[0]?.id).toBe(ID);

    await damage();
    const refusal = { code: 'ERR_STORAGE', message: expect.stringContaining('item 10 of the log "store"') };
    await expect(connection.readLog('store', undefined)).rejects.toMatchObject(refusal);
    expect(connection.stats().connected).toBe(true);
  },
);

test.concurrent('a Postgres log continues after losing its counter', async ({ expect, onTestFinished }) => {
  const { url, close, sql } = await postgres();
  onTestFinished(() => close());
  const connection = new BackendConnection(await readBackend(url, 'option backend'), 'shop', systemClock());
  onTestFinished(() => connection.close());
  for (const damage of ['delete from isogossip', "update isogossip set value = '8'"]) {
    await sql(`${damage} where name = ''`);
    await connection.appendLog('store', Buffer.from('new'));
  }
  expect((await connection.readLog('store', undefined)).items.map(({ number }) => number)).toEqual([9, 10, 11]);
});
