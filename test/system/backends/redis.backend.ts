/** What is particular to Redis: rights, replicas, Redis Cluster, database numbers and TLS. */
import { expect, onTestFinished, test } from 'vitest';
import { RefusedError } from '../../../src/backend/backend.js';
import { createStore } from '../../../src/modules/store/store.js';
import { CERTIFICATE, PASSWORD, startRedis } from '../../support/io/databases.js';
import { commandsOf } from '../../support/io/docs.js';
import { freePort } from '../../support/io/free-port.js';
import { Site } from './cli-site.js';
import { connect, failure, useAll } from './kinds.js';
import { echo, log, reasons, SOON, start as startMember, startPair } from './members.js';

async function start(options?: Parameters<typeof startRedis>[0]) {
  const server = await startRedis(options);
  onTestFinished(() => server.close());
  return server;
}

test.each(['-@all', '+@all', '+@all ~*', '+@all ~* &* -time'])('the command in the error fixes %s', async (rights) => {
  const server = await start();
  await server.call('acl', 'setuser', 'shop', 'on', `>${PASSWORD}`, 'resetchannels', ...rights.split(' '));
  const url = `${server.url.replace('//', '//shop')}/2`;
  const message = await failure(useAll(url));
  const words = (/: ACL (SETUSER.*)/.exec(message)?.[1] ?? expect.unreachable(message)).split(' ');
  await server.call('acl', ...words.filter((word) => !rights.includes(`${word[0]}*`)));
  await useAll(url);
  expect(await (await connect(url)).hasRoom?.(1e9)).toBe(true);
});

test('Redis Cluster is refused, also with all slots on one server', async () => {
  const server = await start({ args: ['--cluster-enabled', 'yes', '--cluster-port', String(await freePort())] });
  expect(await failure(connect(server.url))).toMatch(/Redis Cluster is not supported/);
  await server.call('cluster', 'addslotsrange', '0', '16383');
  expect(await failure(connect(server.url))).toMatch(/Redis Cluster is not supported/);
  expect(await failure(connect(`${server.url}/1`))).toMatch(/Redis Cluster is not supported/);
});

test('a replica is refused, also after a failover', async () => {
  const server = await start();
  const database = await connect(server.url);
  await server.call('replicaof', '127.0.0.1', String(await freePort()));
  expect(await failure(database.write('locks', undefined, 'x'))).toMatch(/is a replica/);
  expect(await failure(connect(server.url))).toMatch(/is a replica/);
});

test('database numbers separate data, and a wrong one fails', async () => {
  const server = await start();
  await (await connect(`${server.url}/3`, 'shop')).write('locks', undefined, 'x');
  expect(await server.call('keys', '*')).toEqual([]);
  const bySocket = await connect(
    `redis://${PASSWORD.replace(':', '%3A')}@?host=${server.folder}/redis.sock&db=3`,
    'shop',
  );
  expect((await bySocket.read('locks', undefined)).value).toBe('x');
  expect(await failure(connect(`${server.url}/99`))).toMatch(/Correct the database number/);
});

test('expired entries are deleted, and then their key', async () => {
  const server = await start();
  const database = await connect(server.url, 'shop');
  await database.register({ id: 'live', address: 'here' }, 60_000);
  await database.register({ id: 'dead', address: 'here' }, 1);
  await expect.poll(() => database.registered()).toHaveLength(1);
  await database.register({ id: 'live', address: 'here' }, 1000);
  expect(await server.call('hkeys', 'isogossip:shop:members')).toEqual(['live']);
  await expect.poll(() => server.call('keys', '*'), { timeout: 10_000 }).toEqual([]);
});

test('a certificate is verified unless sslmode=require', async () => {
  const server = await start({ tls: true });
  const url = server.url.replace('?sslmode=require', '');
  expect(await failure(connect(url))).toMatch(/self.signed.*sslmode=no-verify.*skips verification/);
  await useAll(`${url}?sslrootcert=${CERTIFICATE}`);
  expect(await failure(connect(url.replace('rediss', 'redis')))).toMatch(/needs rediss:/);
});

test('valkey URLs work, and valkeys verifies the certificate', async () => {
  const [plain, secure] = await Promise.all([start(), start({ tls: true })]);
  await useAll(plain.url.replace('redis', 'valkey'));
  const url = secure.url.replace('redis', 'valkey');
  await useAll(url);
  expect(await failure(connect(url.replace('?sslmode=require', '')))).toMatch(/self.signed/);
});

test('a full Redis refuses records, and replicas still meet', async () => {
  const server = await start();
  await server.call('config', 'set', 'maxmemory', '1');
  const [a, b] = await startPair(server.url);
  expect(await a.request(b.id, echo, 'hello')).toBe('hello');
  expect(reasons(a)).toMatch(/OOM.*raise its maxmemory/);
  const database = await connect(server.url);
  const refusal = await database.register({ id: 'a', address: 'here' }, 60_000);
  // Each change of the text would be logged.
  await expect(database.write('locks', undefined, 'x')).rejects.toStrictEqual(new RefusedError(refusal));
  await server.call('config', 'set', 'maxmemory', '0');
  await expect.poll(() => reasons(a), SOON).toBe('');
});

test('the relay returns while Redis refuses all writes', async () => {
  const server = await start();
  const [a, b] = await startPair(server.url);
  await server.call('config', 'set', 'min-replicas-to-write', '1');
  await expect.poll(() => reasons(a), SOON).toMatch(/NOREPLICAS/);
  await server.call('client', 'kill', 'type', 'pubsub');
  const isListening = async () => String(await server.call('client', 'list', 'type', 'pubsub')).match(/^id=/gm)?.length;
  await expect.poll(isListening, SOON).toBe(2);
  await expect.poll(() => a.request(b.id, echo, 'hello', { timeoutMs: 1000 }), SOON).toBe('hello');
  await server.call('config', 'set', 'min-replicas-to-write', '0');
  await expect.poll(() => reasons(a), SOON).not.toMatch(/NOREPLICAS/);
});

test('Redis must report room for a large copy', async () => {
  const server = await start();
  const database = await connect(server.url);
  await server.call('setrange', 'filler', '10000000', 'x');
  const roomAt = async (maxmemory: string) => {
    await server.call('config', 'set', 'maxmemory', maxmemory);
    return [await database.hasRoom?.(1e6), await database.hasRoom?.(1e9)];
  };
  expect(await roomAt('0')).toEqual([true, true]);
  expect(await roomAt('30mb')).toEqual([true, true]);
  expect(await roomAt('16mb')).toEqual([true, false]);
  await server.call('acl', 'setuser', 'default', '-info');
  expect(await roomAt('0')).toEqual([true, false]);
});

test('a member reconnects with the password from its function', async () => {
  const server = await start();
  let password = 'first';
  const rotate = () => server.call('acl', 'setuser', 'shop', 'on', 'resetpass', `>${password}`, '+@all', '~*', '&*');
  await rotate();
  const [a, b] = await startPair('', { backend: async () => `redis://shop:${password}@127.0.0.1:${server.port}` });
  password = 'second';
  await rotate();
  expect(await server.call('client', 'kill', 'user', 'shop')).toBe(4);
  await expect.poll(() => a.request(b.id, echo, 'again'), SOON).toBe('again');
});

test('an error that repeats the login omits the password', async () => {
  const server = await start({ args: ['--rename-command', 'AUTH', ''] });
  expect(await failure(connect(server.url))).toMatch(/unknown command|NOAUTH/);
});

test.each([
  ['no', '+@all', true],
  ['no', '-info', false],
  ['yes', '+@all', false],
])('after a restart with appendonly %s and %s, a record is outdated: %s', async (appendonly, rights, isOutdated) => {
  const server = await start({ args: ['--appendonly', appendonly] });
  const open = async () => {
    await server.call('acl', 'setuser', 'default', rights);
    return connect(server.url, 'shop');
  };
  const version = await (await open()).write('locks', undefined, 'saved');
  await server.call('save');
  await server.stop();
  await server.start();
  const database = await open();
  const stored = await database.read('locks', version);
  expect([stored.isOutdated, stored.value]).toEqual(isOutdated ? [true, 'saved'] : [undefined, undefined]);
  if (isOutdated) expect(await database.write('locks', version, 'prepared earlier')).toBeUndefined();
  await database.write('locks', stored.version, 'new');
  const { nowMs: _, ...next } = await database.read('locks', undefined);
  expect(next).toEqual({ version: expect.any(String), value: 'new' });
});

const SAVES = '--appendonly yes --appendfsync always';

test.each([
  ['allkeys-lru', SAVES, '+@all'],
  ['allkeys-lfu', SAVES, '-info'],
  ['allkeys-random', SAVES, '-config'],
  ['allkeys-lru', '--appendonly no', '+@all'],
])('the policy %s is reported with %s and %s', async (policy, args, rights) => {
  const server = await start({ args: `${args} --maxmemory 9mb --maxmemory-policy ${policy}`.split(' ') });
  await server.call('acl', 'setuser', 'default', rights);
  const { cause, isLossy } = (await (await connect(server.url)).checkSaving(4000)) ?? {};
  expect(isLossy).toBe(true);
  expect(cause).toMatch(new RegExp(`maxmemory-policy ${policy}.*noeviction`));
  expect(cause?.includes('appendonly no')).toBe(args !== SAVES);
});

test.each([
  ['--appendonly no', '+@all', 'appendonly no'],
  ['--appendonly no', '-config', 'appendonly no'],
  ['--appendonly no', '-info', 'appendonly no'],
  ['--appendonly no', '-@dangerous', undefined],
  ['--appendonly yes', '+@all', 'appendfsync everysec'],
  ['--appendonly yes', '-config', undefined],
  [`${SAVES} --no-appendfsync-on-rewrite yes`, '+@all', 'no-appendfsync-on-rewrite yes'],
  [`${SAVES} --maxmemory-policy allkeys-lru`, '+@all', undefined],
  [`${SAVES} --maxmemory 9mb --maxmemory-policy volatile-lru`, '+@all', undefined],
])('saving is checked with %s and %s', async (args, rights, setting) => {
  const server = await start({ args: args.split(' ') });
  await server.call('acl', 'setuser', 'default', rights);
  const database = await connect(server.url);
  expect(await database.checkSaving(4000)).toEqual(
    setting && { cause: expect.stringContaining(`Redis has ${setting}.`), isLossy: setting === 'appendonly no' },
  );
  await database.appendLog('log', Uint8Array.of(1));
  expect(database.losses).toEqual([]);
});

test('a Redis that forbids CONFIG gets other advice', async () => {
  const server = await start({ args: ['--appendonly', 'no', '--rename-command', 'CONFIG', ''] });
  const { cause } = (await (await connect(server.url)).checkSaving(4000)) ?? {};
  expect(cause).toMatch(/provider's settings.*Postgres/);
  expect(cause).not.toContain('CONFIG');
});

test('a Redis that forbids only CONFIG SET gets that advice too', async () => {
  const server = await start({ args: ['--appendonly', 'no'] });
  await server.call('acl', 'setuser', 'default', '-config|set');
  const { cause } = (await (await connect(server.url)).checkSaving(4000)) ?? {};
  expect(cause).toMatch(/provider's settings.*Postgres/);
});

test("the guide's settings cause no warning, and survive a kill", async () => {
  const command = commandsOf('docs/guide/backend.md').find((line) => line.startsWith('redis-server')) ?? '';
  const server = await start({ args: command.split(' ').slice(1) });
  const database = await connect(server.url, 'shop');
  expect(await database.checkSaving(4000)).toBeUndefined();
  await expect.poll(() => server.call('info', 'clients')).toContain('connected_clients:2\r');
  for (let i = 0; i < 50; i++) await database.appendLog('log', Uint8Array.of(i));
  await server.stop();
  await server.start();
  expect((await (await connect(server.url, 'shop')).readLog('log', undefined)).items).toHaveLength(50);
});

test('a Redis without a free connection is still checked', async () => {
  const server = await start({ args: ['--appendonly', 'no', '--maxclients', '1'] });
  expect(await (await connect(server.url)).checkSaving(4000)).toMatchObject({ isLossy: true });
});

test('default settings need the option or its variable', async () => {
  const { url } = await start({ args: ['--appendonly', 'no'] });
  const open = async (ISOGOSSIP_ALLOW_LOSSY_BACKEND: string, options = {}) =>
    createStore(await startMember(url, 'shop', { env: { ISOGOSSIP_ALLOW_LOSSY_BACKEND } }), {
      durable: true,
      ...options,
    });
  const refusal = /appendonly no.*CONFIG SET appendonly yes.*allowLossyBackend: true.*ISOGOSSIP_ALLOW_LOSSY_BACKEND=1/;
  for (const value of ['', '0', 'false']) expect(await failure(open(value))).toMatch(refusal);
  expect(await failure(open('1', { allowLossyBackend: false }))).toMatch(refusal);
  expect(await failure(open('maybe'))).toMatch(/ISOGOSSIP_ALLOW_LOSSY_BACKEND must be/);
  await Promise.all([open('1'), open('"true"'), open('', { allowLossyBackend: true })]);
});

test('unsaved writes cause a warning, and doctor still passes', async () => {
  const { url } = await start();
  const site = new Site(url);
  const member = await startMember(url, 'shop', { key: site.variables.ISOGOSSIP_KEY });
  await createStore(member, { durable: true });
  await expect.poll(() => log, SOON).toMatch(/does not save every write.*appendfsync everysec/);
  expect(await site.cli('doctor', { ISOGOSSIP_CLUSTER_NAME: 'shop' })).toEqual({
    status: 0,
    output: expect.stringMatching(/note: .*does not save every write/),
  });
  expect(reasons(member)).toBe('');
});

test('rediss:// at a port without TLS names the fix', async () => {
  const { url } = await start();
  await startMember(url.replace('redis:', 'rediss:'), 'shop');
  await expect.poll(() => log, SOON).toMatch(/cannot use the backend.*no TLS, use the TLS port, or redis:\/\//);
});
