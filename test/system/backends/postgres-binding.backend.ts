/** `channel_binding=require`, against a real Postgres and against servers that leave the SCRAM exchange. */
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { TLSSocket } from 'node:tls';
import pg from 'pg';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { createPostgresBackend } from '../../../src/backend/postgres.node.js';
import { readServerUrl } from '../../../src/backend/url.node.js';
import { CERTIFICATE, PASSWORD, type Postgres, SECRET, startPostgres } from '../../support/io/databases.js';
import { connect, failure, newName, useAll } from './kinds.js';
import { log, SOON, start } from './members.js';

const REFUSED = /requires channel binding.*scram-sha-256 in its pg_hba.conf/;

let server: Postgres;
const urlOf = (role: string, sslmode = 'require') =>
  `${server.urlOf(role, 'postgres')}?sslmode=${sslmode}&channel_binding=require`;

beforeAll(async () => {
  server = await startPostgres({ tls: true });
  await server.sql(`create role by_password login superuser password '${PASSWORD}'; create role by_trust login superuser;
    create role changing login password '${PASSWORD}';
    set password_encryption = md5; create role by_md5 login superuser password '${PASSWORD}'`);
  const rules = ['password', 'md5', 'trust'].map((method) => `host all by_${method} all ${method}`);
  rules.push('host all +by_password all password', 'host all all all scram-sha-256', 'local all all scram-sha-256');
  writeFileSync(join(server.folder, 'hba.conf'), rules.join('\n'));
  await server.stop();
  await server.start();
});
afterAll(() => server.close());

test.each(['password', 'md5', 'trust'])('a login by %s is refused in each sslmode', async (method) => {
  for (const mode of ['disable', 'allow', 'prefer', 'require']) {
    expect(await failure(connect(urlOf(`by_${method}`, mode)))).toMatch(REFUSED);
  }
  await connect(server.urlOf(`by_${method}`, 'postgres'));
});

test('SCRAM is accepted only over TLS', async () => {
  await useAll(urlOf('postgres'));
  for (const mode of ['allow', 'prefer']) await connect(urlOf('postgres', mode));
  expect(await failure(connect(urlOf('postgres', 'disable')))).toMatch(/the connection has no TLS/);
});

test("the relay's second connection is checked too", async () => {
  const database = await connect(urlOf('changing'));
  await server.sql('grant by_password to changing');
  expect(await failure(database.listen(newName(), 100, () => {}))).toMatch(REFUSED);
});

function request(code: number, text = ''): Buffer {
  const bytes = Buffer.concat([Buffer.from('R'), Buffer.alloc(8), Buffer.from(text)]);
  bytes.writeInt32BE(bytes.length - 1, 1);
  bytes.writeInt32BE(code, 5);
  return bytes;
}
const OFFER = request(10, 'SCRAM-SHA-256-PLUS\0SCRAM-SHA-256\0\0');
const READY = Buffer.from('Z\0\0\0\x05I');

test.each([
  ['asks for clear text', [request(3)]],
  ['offers only unbound SCRAM', [request(10, 'SCRAM-SHA-256\0\0')]],
  ['offers binding, then asks for clear text', [OFFER, request(3)]],
  ['offers binding, then skips its proof', [OFFER, request(0), READY]],
  ['skips the login', [READY]],
])('a server that %s gets no password', async (_name, messages) => {
  const identity = { cert: readFileSync(CERTIFICATE), key: readFileSync(CERTIFICATE.replace('test-cert', 'test-key')) };
  let received = '';
  let closed: Promise<unknown> | undefined;
  const mock = createServer((socket) => {
    socket.once('data', () => {
      socket.write('S');
      const secure = new TLSSocket(socket, { isServer: true, ...identity }).on('error', () => {});
      closed = new Promise((resolve) => secure.on('close', resolve));
      secure.once('data', () => secure.write(Buffer.concat(messages)));
      secure.on('data', (bytes) => {
        received += bytes;
      });
    });
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void mock.close());
  await once(mock, 'listening');
  const url = urlOf('postgres').replace(`:${server.port}/`, `:${(mock.address() as AddressInfo).port}/`);
  expect(await failure(connect(url))).toMatch(REFUSED);
  await closed;
  expect(received).toContain('application_name');
  expect(received).not.toContain(SECRET);
});

test('a driver that cannot bind warns, and verifies the certificate', async () => {
  class Client extends pg.Client {
    constructor(config: pg.ClientConfig) {
      super({ ...config, enableChannelBinding: false });
    }
  }
  const startWith = (url: string) =>
    start('', 'shop', { backend: createPostgresBackend(readServerUrl(url, 'the URL', 'postgres'), { Client }) });
  const member = await startWith(`${urlOf('postgres')}&sslrootcert=${CERTIFICATE}`);
  await expect.poll(() => member.health().ready, SOON).toBe(true);
  expect(log.match(/channel_binding=require is ignored.*Install pg 8.14/g)).toHaveLength(1);
  await startWith(urlOf('postgres'));
  await expect.poll(() => log, SOON).toMatch(/self.signed.*sslmode=no-verify/);
});
