/** The contract of `Database`, for every adapter. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { REGISTERED_MAX } from '../../../src/backend/backend.js';
import { readBackend } from '../../../src/backend/open.node.js';
import { SECRET } from '../../support/io/databases.js';
import { connect, failure, KINDS, newName, type Running, VARIANTS } from './kinds.js';
import { testLogs } from './log-contract.js';

const SOON = { timeout: 10_000 };
const ODD_NAMES = [
  '',
  '.',
  '..',
  '../a',
  '/../../a',
  'a/b',
  'a+b',
  'a',
  'A',
  'a.',
  'con',
  'a:record:b',
  "'; --",
  '\0',
  '\ud800',
  '\ud801',
  '锁',
];
const times = <T>(length: number, make: (i: number) => Promise<T>) =>
  Promise.all(Array.from({ length }, (_, i) => make(i)));

describe.each([...KINDS, ...VARIANTS])('$name', (kind) => {
  let server: Running;
  beforeAll(async () => {
    server = await kind.start();
  });
  afterAll(() => server.close());

  if (!kind.name.endsWith('TLS')) testLogs(() => server, ODD_NAMES);

  test('ten clients create one record in an empty backend', async () => {
    await server.empty();
    const clients = await times(10, () => connect(server.url, 'ten'));
    const versions = await Promise.all(clients.map((client, i) => client.write('locks', undefined, `by ${i}`)));
    expect(versions.filter(Boolean)).toHaveLength(1);
    const winner = versions.findIndex(Boolean);
    expect(await clients[0]?.read('locks', undefined)).toMatchObject({
      version: versions[winner],
      value: `by ${winner}`,
    });
  });

  test('entries are listed, renewed, removed and expire', async () => {
    const database = await connect(server.url);
    expect(await database.registered()).toEqual([]);
    await database.register({ id: 'a', address: 'old' }, 1000);
    await database.register({ id: 'a', address: 'ws://[::1]:80/a b' }, 60_000);
    await database.register({ id: 'b', address: 'removed' }, 60_000);
    await database.register({ id: 'c', address: 'expires' }, 1000);
    await database.register({ id: 'b', address: 'removed' }, 0);
    expect((await database.registered()).map(({ id }) => id).sort()).toEqual(['a', 'c']);
    await expect.poll(() => database.registered(), SOON).toEqual([{ id: 'a', address: 'ws://[::1]:80/a b' }]);
  });

  test('a write needs the current version', async () => {
    const database = await connect(server.url);
    const missing = await database.read('locks', undefined);
    expect(missing).toEqual({ nowMs: expect.any(Number) });
    expect(Math.abs(missing.nowMs - Date.now())).toBeLessThan(10_000);
    const first = await database.write('locks', undefined, '');
    expect(await database.read('locks', undefined)).toMatchObject({ version: first, value: '' });
    const value = 'é"\\\n😀'.repeat(100_000);
    const second = await database.write('locks', first, value);
    expect(await database.write('locks', first, 'stale')).toBeUndefined();
    expect(await database.write('locks', undefined, 'stale')).toBeUndefined();
    expect(await database.read('locks', first)).toMatchObject({ version: second, value });
    expect(await database.read('locks', second)).toEqual({ nowMs: expect.any(Number), version: second });
  });

  test('no version is valid after the backend is emptied', async () => {
    const database = await connect(server.url);
    const old = await database.write('locks', undefined, 'old');
    await server.empty();
    expect(await database.registered()).toEqual([]);
    expect(await database.write('locks', old, 'from memory')).toBeUndefined();
    expect((await database.read('locks', old)).version).toBeUndefined();
    expect(await database.write('locks', undefined, 'new')).toEqual(expect.any(String));
    expect(await database.write('locks', old, 'from memory')).toBeUndefined();
    expect((await database.read('locks', old)).value).toBe('new');
  });

  test('racing writers lose no acknowledged write', async () => {
    const cluster = newName();
    const acknowledged = await times(5, async (writer) => {
      const database = await connect(server.url, cluster);
      const own: string[] = [];
      for (let attempt = 0; own.length < 10; attempt++) {
        const { version, value = '' } = await database.read('log', undefined);
        if (await database.write('log', version, `${value} ${writer}.${attempt}`)) own.push(`${writer}.${attempt}`);
      }
      return own;
    });
    const { value } = await (await connect(server.url, cluster)).read('log', undefined);
    expect(value?.split(' ')).toEqual(expect.arrayContaining(acknowledged.flat()));
  });

  if (KINDS.includes(kind)) {
    test('any two names are kept apart', async () => {
      const names = [...ODD_NAMES, ...['a', 'b'].map((end) => randomBytes(5000).toString('hex') + end)];
      const records = await connect(server.url);
      for (const name of names) {
        expect(await records.write(name, undefined, 'x'), name).toBeDefined();
        const cluster = await connect(server.url, name);
        expect(await cluster.registered(), name).toEqual([]);
        await cluster.register({ id: 'a', address: 'here' }, 60_000);
        expect(await cluster.write('locks', undefined, 'x'), name).toBeDefined();
      }
    });

    test('the list of entries has a limit', async () => {
      const database = await connect(server.url);
      await times(REGISTERED_MAX + 1, (i) => database.register({ id: `m${i}`, address: 'here' }, 60_000));
      expect(await database.registered()).toHaveLength(REGISTERED_MAX);
    });
  }

  if (kind.hasRelay) {
    test('messages arrive whole and in order, also equal ones', async () => {
      const [sender, receiver, name] = [await connect(server.url), await connect(server.url), newName()];
      const received: string[] = [];
      await receiver.listen(name, 300_000, (bytes) => received.push(Buffer.from(bytes).toString('hex')));
      const sent = [1, 1, 0, 5969, 5970, 5971, 11_940, 300_000].map((length) => Buffer.alloc(length));
      sent.push(randomBytes(100_000).subarray(7));
      await sender.publish([
        [name, new Uint8Array(300_001)],
        [newName(), new Uint8Array(9)],
        ...sent.map((bytes) => [name, bytes] as const),
      ]);
      await expect.poll(() => received.length, SOON).toBe(sent.length);
      expect(received).toEqual(sent.map((bytes) => bytes.toString('hex')));
    });

    test('an abort closes both connections and reports no loss', async () => {
      await expect.poll(() => server.connections(), SOON).toBe(0);
      const database = await connect(server.url);
      await database.listen(newName(), 100, () => {});
      expect(await server.connections()).toBe(2);
      database.abort();
      await failure(database.registered());
      await expect.poll(() => server.connections(), SOON).toBe(0);
      expect(database.losses).toEqual([]);
    });
  }

  if (kind.isServer) {
    test('a wrong or missing password names the fix', async () => {
      expect(await failure(connect(server.url.replace(SECRET, `${SECRET}x`)))).toMatch(/Check the user and password/);
      expect(await failure(connect(server.url.replace(/:[^:]*@/, ':@')))).toMatch(/Check the user and password/);
    });

    test('an abort closes a connection that gets no response', async () => {
      const silent = createServer().listen(0, '127.0.0.1');
      onTestFinished(() => void silent.close());
      await once(silent, 'listening');
      const url = server.url.replace(/(?<=127\.0\.0\.1:)\d+/, String((silent.address() as AddressInfo).port));
      const ended = new AbortController();
      const backend = await readBackend(url, 'option backend');
      const failed = failure(backend.connect({ clusterName: '', signal: ended.signal, lost() {} }));
      const [socket] = (await once(silent, 'connection')) as [Socket];
      await once(socket, 'data');
      ended.abort();
      await Promise.all([failed, once(socket, 'close')]);
    });

    test('a crash is reported, and the connection stays closed', async () => {
      const database = await connect(server.url);
      await server.stop();
      await expect.poll(() => database.losses, SOON).not.toEqual([]);
      expect(await failure(connect(server.url))).toMatch(/ECONNREFUSED/);
      await server.start();
      await failure(database.registered());
      expect(await (await connect(server.url)).registered()).toEqual([]);
    });
  }
});
