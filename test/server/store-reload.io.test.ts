/** Stores that are opened again, as by a hot reload. Each named function stands for a module of an application. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import type { Cluster } from '../../src/index.js';
import { createStore, type Store, type StoreOptions } from '../../src/modules/store/store.js';
import { type StartServerOptions, startCluster, startServer } from '../../src/server/server.node.js';
// These are loaded on demand, which would count toward a test's timeout.
import '../../src/index.node.js';
import '../../src/server/start-server.node.js';

beforeEach(() => void vi.stubEnv('NODE_ENV', 'development'));
afterEach(() => void vi.unstubAllEnvs());

async function reload(options: StartServerOptions = {}): Promise<Cluster> {
  const { cluster } = await startServer({ env: {}, logger: {}, tags: ['a'], ...options });
  onTestFinished(() => cluster.close());
  return cluster;
}

async function open(options: StoreOptions = {}, server: StartServerOptions = {}): Promise<Store> {
  return await createStore(await reload(server), options);
}

test.each([
  ['startServer', reload],
  ['startCluster', () => startCluster({ env: {} })],
])('edits after %s keep the data and one set of watchers', async (_, start) => {
  const seen: number[] = [];
  async function board(edit: number) {
    const cluster = await start();
    onTestFinished(() => cluster.close());
    const store = await createStore(cluster);
    store.watch(`renamed ${edit}`, () => {});
    for (const handle of [store.register('k'), store.map('k'), store.setOf('k'), store.counter('k')])
      handle.watch(() => seen.push(edit));
    return { store, changes: store.changes('other') };
  }
  const { store, changes } = await board(0);
  await store.set('note', 'ship');
  for (let edit = 1; edit <= 5; edit++) expect((await board(edit)).store).toBe(store);
  await store.set('k', 1);
  expect([seen, store.get('note'), store.stats().watchers]).toEqual([[5], 'ship', 6]);
  expect(await changes.next()).toMatchObject({ done: true });
});

test('other code replaces only its own watchers of a key', async () => {
  const store = await open();
  const seen: string[] = [];
  const importer = (label: string, prefix = 'k', options = {}) =>
    store.watch({ prefix }, () => seen.push(label), options);
  store.watch({ prefix: 'k' }, () => seen.push('not reloaded'));
  importer('old');
  importer('other keys', '');
  importer('request', 'k', { signal: new AbortController().signal });
  await open();
  importer('new');
  importer('second');
  await store.set('k', 1);
  expect(seen).toEqual(['not reloaded', 'other keys', 'request', 'new', 'second']);
});

test("a reload keeps the watchers of browsers' shared state", async () => {
  const store = await open();
  const gateway = () =>
    Reflect.get(
      store.map('room').watch(() => {}),
      'onStoreClosed',
    )(() => {});
  gateway();
  await open();
  gateway();
  expect(store.stats().watchers).toBe(2);
});

test('a call without options never removes a watcher', async () => {
  async function route() {
    (await createStore((await startServer()).cluster)).watch('k', () => {});
  }
  const store = await open();
  await Promise.all([route(), route()]);
  await reload();
  await route();
  await open();
  await route();
  expect(store.stats().watchers).toBe(4);
});

test('routes that open the store first share it and keep their watchers', async () => {
  async function route() {
    const store = await createStore((await startServer()).cluster);
    store.watch('k', () => {});
    return store;
  }
  await reload();
  await Promise.all([route(), route(), route()]);
  await reload();
  expect((await route()).stats().watchers).toBe(4);
});

/** As under Deno's `--allow-env=LIST`. */
const restricted = Object.defineProperty({}, 'NODE_ENV', {
  get() {
    throw new Error('Requires env access');
  },
});

test.each([
  { name: 'in production', env: { NODE_ENV: 'production' }, options: {} },
  { name: 'if NODE_ENV is unreadable', env: restricted, options: {} },
  { name: 'that have a signal', env: {}, options: { signal: new AbortController().signal } },
])('a route with options keeps watchers $name', async ({ env, options }) => {
  async function route() {
    const store = await createStore(await reload({ env }));
    store.watch('k', () => {}, options);
    return store;
  }
  await route();
  expect((await route()).stats().watchers).toBe(2);
});

test.each([
  { mode: undefined, flags: [], heard: ['bans', 'flags'] },
  { mode: 'staging', flags: [], heard: ['bans', 'flags'] },
  { mode: 'production', flags: [], heard: ['bans', 'flags'] },
  { mode: 'production', flags: ['--hot'], heard: ['bans', 'flags'] },
  { mode: undefined, flags: ['--hot'], heard: ['flags'] },
  { mode: 'development', flags: [], heard: ['flags'] },
])('with NODE_ENV $mode and $flags, one file keeps $heard', async ({ mode, flags, heard }) => {
  vi.stubEnv('NODE_ENV', mode);
  const { execArgv } = process;
  onTestFinished(() => void Object.assign(process, { execArgv }));
  process.execArgv = flags;
  const seen: string[] = [];
  async function bundle(key: string) {
    const store = await createStore(await reload());
    store.watch(key, () => seen.push(key));
    return store;
  }
  await bundle('bans');
  const store = await bundle('flags');
  await Promise.all([store.set('bans', 1), store.set('flags', 1)]);
  expect(seen).toEqual(heard);
});

test('a reload keeps watchers whose caller is unknown', async () => {
  const { stackTraceLimit } = Error;
  onTestFinished(() => void Object.assign(Error, { stackTraceLimit }));
  Error.stackTraceLimit = 0;
  (await open()).watch('k', () => {});
  expect((await open()).stats().watchers).toBe(1);
});

test('opening a store twice without a reload throws', async () => {
  for (let run = 0; run < 2; run++) {
    const cluster = await reload();
    await createStore(cluster);
    await expect(createStore(cluster)).rejects.toThrow('already has the store "default" open');
    await startServer();
  }
});

test.each<StoreOptions>([
  { serverOnly: true },
  { tag: 'a' },
  { durable: true },
  { members: () => false },
  { storage: { open: async () => [], save: async () => {}, close: async () => {} } },
])('a reload cannot add or remove %o', async (options) => {
  const folder = mkdtempSync(join(tmpdir(), 'isogossip-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const server = options.durable ? { backend: `file:${folder}` } : {};
  const error = `another value of option ${Object.keys(options)}; restart`;
  const store = await open(options, server);
  await expect(open({ durable: false }, server)).rejects.toThrow(error);
  expect(await open(options, server)).toBe(store);
  await store.close();
  await open({ durable: false }, server);
  await expect(open(options, server)).rejects.toThrow(error);
});

test('an edited members function applies at once', async () => {
  const store = await open({ members: () => true });
  const { cluster } = await startServer();
  const other = await startCluster({ env: {}, logger: {}, bind: '127.0.0.1:0', join: cluster.address });
  onTestFinished(() => other.close());
  const replica = await createStore(other);
  await store.set('before', 1);
  await expect.poll(() => replica.get('before'), { timeout: 15_000 }).toBe(1);
  await open({ members: () => false });
  await expect(store.set('after', 1, { acks: 1, timeoutMs: 200 })).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  expect(replica.get('after')).toBeUndefined();
});

test('other code cannot change the members function', async () => {
  await open({ members: () => false });
  const { cluster } = await startServer();
  await expect(createStore(cluster, { members: () => true })).rejects.toThrow('option members');
});

test('a reload warns that it ignores new limits', async () => {
  const warnings: string[] = [];
  await open({}, { logger: { warn: (line) => void warnings.push(line) } });
  await open({ limits: { cellsMax: 5 } });
  expect(warnings.filter((line) => line.includes('store'))).toEqual([expect.stringContaining('option limits')]);
});

test('a setup that closes its store gets a new one', async () => {
  const stores = new Set<Store>();
  for (const serverOnly of [false, true])
    await reload({
      async setup(cluster) {
        const store = await createStore(cluster, { serverOnly });
        stores.add(store);
        return () => store.close();
      },
    });
  expect(stores.size).toBe(2);
});
