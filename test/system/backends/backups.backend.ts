/** Runs the guide's recipes for backups, restores and deleted data, as they are printed. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import {
  chownSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import { createCluster } from '../../../src/index.node.js';
import { createStore } from '../../../src/modules/store/store.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { PASSWORD, type Postgres, startPgBouncer, startPostgres, startRedis } from '../../support/io/databases.js';
import { blocksOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { connect, newName } from './kinds.js';
import { optionsFor, SOON, start } from './members.js';

const block = (text: string) =>
  blocksOf('docs/operate/database.md').find(({ code }) => code.includes(text))?.code ?? expect.unreachable(text);
const [DUMP_POSTGRES = '', DUMP_REDIS = '', DUMP_FILES = ''] = block('pg_dump --table').split('\n');
const RESTORE_POSTGRES = block('-f isogossip.sql');

let postgres: Postgres;
beforeAll(async () => {
  postgres = await startPostgres();
});
afterAll(() => postgres.close());

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'isogossip-'));
  return () => rmSync(folder, { recursive: true });
});

const bash = (script: string, env: NodeJS.ProcessEnv) =>
  promisify(execFile)('bash', ['-ec', script], {
    cwd: folder,
    env: { PATH: process.env.PATH, ...env },
    timeout: 45_000,
  });

/** A new database, whose owner has the same name and is no superuser. */
async function createDatabase() {
  const name = `app_${newName()}`;
  await postgres.sql(`create role ${name} login password '${PASSWORD}'`);
  await postgres.sql(`create database ${name} owner ${name}`);
  return { name, url: postgres.urlOf(name, name) };
}

test.each(['isogossip', 'public'])('a table in %s is restored in place and elsewhere', async (schema) => {
  const [old, fresh] = [await createDatabase(), await createDatabase()];
  const database = await connect(old.url, 'shop');
  await database.appendLog('plans', Uint8Array.of(1));
  await database.write('locks', undefined, 'held');
  const move = 'alter table isogossip.isogossip set schema public; alter table isogossip enable row level security';
  if (schema === 'public') await postgres.sql(move, old.name);
  await bash(DUMP_POSTGRES, { DATABASE_URL: old.url });
  await database.appendLog('plans', Uint8Array.of(2));
  await postgres.sql(`revoke create on database ${old.name} from ${old.name}`);
  for (const { url } of [old, fresh]) {
    await bash(RESTORE_POSTGRES.replace('schema=isogossip', `schema=${schema}`), { DATABASE_URL: url });
    const restored = await connect(url, 'shop');
    await restored.appendLog('plans', Uint8Array.of(3));
    expect((await restored.readLog('plans', undefined)).items.map(({ bytes }) => bytes[0])).toEqual([1, 3]);
    expect((await restored.read('locks', undefined)).value).toBeUndefined();
  }
});

test('backup and restore accept a URL with sslmode=no-verify', async () => {
  const secure = await startPostgres({ tls: true });
  onTestFinished(secure.close);
  const env = { DATABASE_URL: `${secure.url}?sslmode=no-verify` };
  const database = await connect(env.DATABASE_URL, 'shop');
  await database.appendLog('plans', Uint8Array.of(1));
  for (const command of [DUMP_POSTGRES, block('pg_dump --exclude')]) await bash(command, env);
  await database.appendLog('plans', Uint8Array.of(2));
  await bash(RESTORE_POSTGRES, env);
  expect((await database.readLog('plans', undefined)).items).toHaveLength(1);
});

test.each([
  ['isogossip.sql', DUMP_POSTGRES],
  ['isogossip.rdb', DUMP_REDIS],
  ['isogossip.tgz', DUMP_FILES],
  ['shop.sql', block('pg_dump --exclude')],
])('a failed backup keeps the previous %s', async (file, command) => {
  writeFileSync(join(folder, file), 'previous');
  const env = { DATABASE_URL: `${postgres.url}?schema=public`, REDIS_URL: `redis://127.0.0.1:${await freePort()}` };
  await expect(bash(`${command}\necho the script continues`, env)).rejects.toThrow();
  expect(readFileSync(join(folder, file), 'utf8')).toBe('previous');
});

test('an empty or truncated backup is not restored', async () => {
  const { url } = await createDatabase();
  const database = await connect(url, 'shop');
  await database.appendLog('plans', Uint8Array.of(1));
  await bash(DUMP_POSTGRES, { DATABASE_URL: url });
  expect(statSync(join(folder, 'isogossip.sql')).mode & 0o777).toBe(0o600);
  const whole = readFileSync(join(folder, 'isogossip.sql'), 'utf8');
  for (const text of ['', whole.slice(0, whole.indexOf('COPY '))]) {
    writeFileSync(join(folder, 'isogossip.sql'), text);
    await expect(bash(RESTORE_POSTGRES, { DATABASE_URL: url })).rejects.toMatchObject({
      stderr: expect.stringContaining('empty or incomplete'),
    });
  }
  expect((await database.readLog('plans', undefined)).items).toHaveLength(1);
});

test("the guide's rights back up a named schema", async () => {
  const { name, url } = await createDatabase();
  await postgres.sql(`create schema app authorization ${name}; create role backup login password '${PASSWORD}'`, name);
  await (await connect(`${url}?schema=app`, 'shop')).appendLog('plans', Uint8Array.of(1));
  const env = { DATABASE_URL: postgres.urlOf('backup', name), ADMIN_URL: postgres.url };
  await bash(block('pg_dump --exclude'), { DATABASE_URL: url });
  expect(readFileSync(join(folder, 'shop.sql'), 'utf8')).not.toContain('log/plans');
  await bash(block('bypassrls'), env);
  await bash(DUMP_POSTGRES, env);
  expect(readFileSync(join(folder, 'isogossip.sql'), 'utf8')).toContain('log/plans');
});

/** Backs up a database, and restores it to a new one. @returns the URL of that. */
async function copyPostgres(url: string): Promise<string> {
  const copy = await createDatabase();
  await bash(DUMP_POSTGRES, { DATABASE_URL: url });
  await bash(RESTORE_POSTGRES, { DATABASE_URL: copy.url });
  return copy.url;
}

async function redis(appendonly = 'yes') {
  const server = await startRedis({ args: ['--repl-diskless-sync-delay', '0', '--appendonly', appendonly] });
  onTestFinished(() => server.close());
  return { ...server, url: server.url.replace('//', '//default') };
}

async function copyRedis(url: string): Promise<string> {
  const copy = await redis('no');
  await bash(DUMP_REDIS, { REDIS_URL: url });
  await copy.stop();
  copyFileSync(join(folder, 'isogossip.rdb'), join(copy.folder, 'dump.rdb'));
  const { uid, gid } = statSync(copy.folder);
  chownSync(join(copy.folder, 'dump.rdb'), uid, gid);
  await copy.start();
  await bash(block('config set appendonly'), { REDIS_URL: copy.url });
  return copy.url;
}

async function pgBouncer() {
  const pooler = await startPgBouncer(postgres);
  onTestFinished(() => pooler.close());
  return pooler;
}

test.each([
  { name: 'Postgres', create: createDatabase, copy: copyPostgres, env: {} },
  { name: 'PgBouncer', create: pgBouncer, copy: copyPostgres, env: { ISOGOSSIP_BIND: '127.0.0.1:0' } },
  { name: 'Redis', create: redis, copy: copyRedis, env: {} },
])("an open leaf's deletes are undone on $name", async ({ create, copy, env }) => {
  const { url } = await create();
  const replica = await start(url, 'shop', { env });
  const options = { name: 'plans', durable: true };
  const store = await createStore(replica, options);
  await Promise.all([store.set('week/1', 'ship'), store.set('week/2', 'old'), store.map('owners').set('ada', 1)]);
  const COPY_URL = await copy(url);

  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const listen = webSocketListener({ server, path: '/gossip' });
  await createGateway(replica, {
    listen,
    authorize: () => ({ user: 'ada' }),
    expose: [{ store: 'plans', write: true }],
  });
  const gateways = `ws://127.0.0.1:${(server.address() as AddressInfo).port}/gossip`;
  const leaf = await createCluster({ clusterName: 'shop', transport: webSocketTransport({ gateways }) });
  onTestFinished(() => leaf.close());
  const tab = await createStore(leaf, { name: 'plans' });
  const contents = (of: typeof store) => Object.fromEntries([...of.entries(), ...of.map('owners').entries()]);
  await expect.poll(() => contents(tab), SOON).toEqual(contents(store));
  await Promise.all([tab.delete('week/1'), tab.set('week/2', 'new'), tab.map('owners').clear()]);
  await expect.poll(() => contents(store), SOON).toEqual({ 'week/2': 'new' });
  await store.flush();

  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(process.cwd(), join(folder, 'node_modules/isogossip'));
  writeFileSync(join(folder, 'recover.mjs'), block('process.env.BACKUP_URL'));
  const ISOGOSSIP_KEY = String(optionsFor(url, 'shop').key);
  await bash(block('node recover.mjs'), {
    ...env,
    COPY_URL,
    ISOGOSSIP_BACKEND: url,
    ISOGOSSIP_CLUSTER_NAME: 'shop',
    ISOGOSSIP_KEY,
  });
  const recovered = { 'week/1': 'ship', 'week/2': 'new', ada: 1 };
  await expect.poll(() => [contents(store), contents(tab)], SOON).toEqual([recovered, recovered]);
  await leaf.close();
  await replica.leave();
  expect(contents(await createStore(await start(url, 'shop', { env }), options))).toEqual(recovered);
});
