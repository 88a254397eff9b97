/** The backends that the shared tests run against, and a connection that closes with its test. */
import { randomUUID } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import type { Database } from '../../../src/backend/backend.js';
import { readBackend } from '../../../src/backend/open.node.js';
import { SECRET, startPgBouncer, startPostgres, startRedis } from '../../support/io/databases.js';

export interface Running {
  readonly url: string;
  /** Deletes all data. */
  empty(): Promise<unknown>;
  stop(): Promise<void>;
  start(): Promise<void>;
  close(): Promise<void>;
  /** How many clients the server has, without the one that counts. */
  connections(): Promise<number>;
}

export interface Kind {
  readonly name: string;
  readonly isServer: boolean;
  readonly hasRelay: boolean;
  start(): Promise<Running>;
}

async function postgres(tls: boolean) {
  const server = await startPostgres({ tls });
  return {
    ...server,
    empty: () => server.sql('drop table if exists public.isogossip, isogossip.isogossip'),
    connections: async () =>
      (await server.sql("select from pg_stat_activity where application_name = 'isogossip'")).length,
  };
}

async function pooled(): Promise<Running> {
  const server = await postgres(false);
  const pooler = await startPgBouncer(server);
  return { ...server, ...pooler, close: () => pooler.close().then(server.close) };
}

async function redis(tls: boolean): Promise<Running> {
  const server = await startRedis({ tls });
  return {
    ...server,
    empty: () => server.call('flushall'),
    connections: async () => String(await server.call('client', 'list')).split(`laddr=127.0.0.1:`).length - 1,
  };
}

async function files(): Promise<Running> {
  const folder = await mkdtemp(join(tmpdir(), 'isogossip-'));
  const remove = () => rm(folder, { recursive: true, force: true, maxRetries: 5 });
  const nothing = async () => {};
  return {
    url: `file:${folder}`,
    empty: remove,
    close: remove,
    stop: nothing,
    start: nothing,
    connections: async () => 0,
  };
}

export const KINDS: readonly Kind[] = [
  { name: 'Postgres', isServer: true, hasRelay: true, start: () => postgres(false) },
  { name: 'Redis', isServer: true, hasRelay: true, start: () => redis(false) },
  { name: 'files', isServer: false, hasRelay: false, start: files },
];

export const VARIANTS: readonly Kind[] = [
  { name: 'Postgres with TLS', isServer: true, hasRelay: true, start: () => postgres(true) },
  { name: 'Redis with TLS', isServer: true, hasRelay: true, start: () => redis(true) },
  { name: 'PgBouncer', isServer: true, hasRelay: false, start: pooled },
];

export const newName = (): string => randomUUID().replaceAll('-', '');

export type Connected = Required<Database> & { readonly losses: Error[]; abort(): void };

export async function connect(url: string, clusterName = newName()): Promise<Connected> {
  const ended = new AbortController();
  onTestFinished(() => ended.abort());
  const losses: Error[] = [];
  const backend = await readBackend(url, 'option backend');
  const database = await backend.connect({ clusterName, signal: ended.signal, lost: (error) => losses.push(error) });
  return { ...(database as Required<Database>), losses, abort: () => ended.abort() };
}

/** Calls every command that needs a right. */
export async function useAll(url: string): Promise<void> {
  const database = await connect(url);
  await database.register({ id: 'a', address: 'here' }, 60_000);
  expect(await database.registered()).toHaveLength(1);
  await database.register({ id: 'a', address: 'here' }, 0);
  const version = await database.write('locks', await database.write('locks', undefined, 'first'), 'second');
  expect(await database.read('locks', undefined)).toMatchObject({ version, value: 'second' });
  for (const byte of [1, 2]) await database.appendLog('store', Uint8Array.of(byte));
  for (const item of (await database.readLog('store', undefined)).items) await database.trimLog('store', item);
  expect((await database.readLog('store', undefined)).items).toMatchObject([{ number: 2 }]);
  await database.listen(newName(), 100, () => {});
  await database.publish([[newName(), new Uint8Array(1)]]);
}

/** Returns the message of a rejection, and checks that the error contains no password. */
export async function failure(work: Promise<unknown>): Promise<string> {
  const error = await work.then(
    () => expect.unreachable('it did not fail'),
    (thrown: Error) => thrown,
  );
  expect(inspect(error, { depth: 10, showHidden: true })).not.toContain(SECRET);
  return error.message;
}
