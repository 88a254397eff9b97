/** Reads and writes that leave out the unchanged end of a record. */
import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { encodeRecord } from '../../../src/modules/lock/record.js';
import { LockTable } from '../../../src/modules/lock/table.js';
import { startPostgres } from '../../support/io/databases.js';
import { connect, KINDS, newName, type Running, VARIANTS } from './kinds.js';

function record(term: number, key = 'a', schedules = 1000): string {
  const table = new LockTable();
  for (let i = 0; i < schedules; i++) table.firings.fire({ type: 'fire', schedule: `锁 ${i}`, atMs: 1, key });
  return encodeRecord({ term, longestMs: 1000, table: { ...table.snapshot(), last: term } });
}

async function countingProxy(target: string) {
  const url = new URL(target);
  const port = Number(url.port);
  let bytes = 0;
  const proxy = createServer((client) => {
    const server = createConnection(port, '127.0.0.1');
    for (const socket of [client, server]) socket.on('data', ({ length }) => (bytes += length));
    pipeline(client, server, client, () => {});
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  onTestFinished(() => void proxy.close());
  url.port = String((proxy.address() as AddressInfo).port);
  return { url: url.href, bytes: () => bytes };
}

describe.each([...KINDS, ...VARIANTS].filter(({ isServer, name }) => isServer && !/TLS/.test(name)))(
  '$name',
  (kind) => {
    let server: Running;
    beforeAll(async () => {
      server = await kind.start();
    });
    afterAll(() => server.close());

    async function pair(url = server.url) {
      const cluster = newName();
      const [a, b] = [await connect(url, cluster), await connect(url, cluster)];
      const version = await a.write('locks', undefined, record(1));
      await b.read('locks', undefined);
      const stored = async () => (await (await connect(server.url, cluster)).read('locks', undefined)).value;
      return { a, b, version, stored };
    }

    test('unchanged firings are stored but not transferred', async () => {
      const proxy = await countingProxy(server.url);
      const { a, b, version, stored } = await pair(proxy.url);
      const before = proxy.bytes();
      await a.write('locks', version, record(20));
      expect(await b.write('locks', version, record(300))).toBeUndefined();
      expect((await b.read('locks', version)).value).toBe(record(20));
      expect(proxy.bytes() - before).toBeLessThan(5000);
      expect(await stored()).toBe(record(20));
    });

    test('each value is read as it was written', async () => {
      const { a, b } = await pair();
      const long = 'x'.repeat(2000);
      const records = [record(1, 'b'), record(1, 'b', 20), record(1, 'b', 1001)];
      for (const value of [...records, long, long, `😀${long}`, `😀${long}`, long, '']) {
        const version = await a.write('locks', (await a.read('locks', undefined)).version, value);
        expect(await b.read('locks', undefined)).toMatchObject({ version, value });
      }
    });

    test('a write never reuses firings that have changed', async () => {
      const { a, b, version, stored } = await pair();
      const changed = await a.write('locks', version, record(1, 'b'));
      expect(await b.write('locks', changed, record(2))).toBeUndefined();
      await b.read('locks', undefined);
      await b.write('locks', changed, record(2));
      expect(await stored()).toBe(record(2));
    });

    test('a deleted record is created with its firings', async () => {
      const { a, version, stored } = await pair();
      await server.empty();
      expect(await a.read('locks', version)).toEqual({ nowMs: expect.any(Number) });
      await a.write('locks', undefined, record(2));
      expect(await stored()).toBe(record(2));
    });
  },
);

test('records work without SHA-256, as on Postgres 10', async () => {
  const server = await startPostgres();
  onTestFinished(() => server.close());
  await server.sql('alter function pg_catalog.sha256(bytea) rename to hidden');
  const database = await connect(server.url);
  await database.write('locks', await database.write('locks', undefined, record(1)), record(2));
  expect((await database.read('locks', undefined)).value).toBe(record(2));
});
