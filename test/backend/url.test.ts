/** URLs as people type them, and as providers hand them out. */
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { inspect } from 'node:util';
import { afterEach, expect, test, vi } from 'vitest';
import { postgresBackend } from '../../src/adapters/backend/postgres.node.js';
import { redisBackend } from '../../src/adapters/backend/redis.node.js';
import { readBackend } from '../../src/backend/open.node.js';
import { readServerUrl } from '../../src/backend/url.node.js';
import { readArgs } from '../../src/cli/args.js';
import { connect } from '../../src/cli/connect.js';
import { startCluster, startServer } from '../../src/server/server.node.js';
// `startServer` loads it on demand, which would count toward a test's timeout.
import '../../src/server/start-server.node.js';

const parse = (url: string) => readServerUrl(url, 'the URL', /redis|valkey/i.test(url) ? 'redis' : 'postgres');
const everything = (value: unknown) => inspect(value, { depth: 10, showHidden: true });

afterEach(() => void vi.unstubAllEnvs());

test.each([
  ['postgres://app:hunter2@db/shop', 'postgres://db:5432/shop'],
  [' "PostgreSQL://app:hunter2@db:6543/shop/"\r\n', 'postgres://db:6543/shop'],
  ['postgres://app:hunter2@[::1]:5433', 'postgres://[::1]:5433'],
  ['postgres://db/shop?user=app&password=hunter2', 'postgres://db:5432/shop'],
  ['postgres://app:hunter2@/shop?host=/cloudsql/a:b:c', 'postgres://%2Fcloudsql%2Fa%3Ab%3Ac:5432/shop'],
  ['postgres://app:hunter2@%2Frun%2Fpg/shop', 'postgres://%2Frun%2Fpg:5432/shop'],
  ['redis://:hunter2@cache', 'redis://cache:6379'],
  ['valkey://:hunter2@cache', 'valkey://cache:6379'],
  ['Valkeys://app:hunter2@cache/1', 'valkeys://cache:6379/1'],
  ['redis://hunter2@cache/', 'redis://cache:6379'],
  ['REDISS://app:hunter2@cache:6380/2?family=6', 'rediss://cache:6380/2'],
])('%j has a label without its password', async (url, label) => {
  const backend = await readBackend(url, 'option backend');
  expect(backend.label).toBe(label);
  expect(parse(url).password).toBe('hunter2');
  expect(everything(backend)).not.toContain('hunter2');
});

test.each(['a@b', 'a/b', '12/b', 'a#b', 'a?b', 'a:b', 'a b', '100%', 'a+b=', '$a', '[ä]'])(
  'the password %j works with and without escapes',
  (password) => {
    for (const written of [password, encodeURIComponent(password)]) {
      expect(parse(`postgres://app:${written}@db/shop?a=b`)).toMatchObject({ user: 'app', password, host: 'db' });
    }
  },
);

test.each([
  ['postgres://db', 'prefer'],
  ['postgres://db?SSLMODE=Require', 'require'],
  ['postgres://db?ssl=true', 'require'],
  ['redis://db?ssl=true', 'verify-full'],
  ['postgres://db?sslmode=no-verify', 'no-verify'],
  ['postgres://db?sslrootcert=system', 'verify-full'],
  ['postgres://db?sslmode=require&sslaccept=strict', 'verify-full'],
  ['redis://db', 'disable'],
  ['rediss://db', 'verify-full'],
])('%s has the TLS mode %s', (url, sslmode) => {
  vi.stubEnv('PGSSLMODE', '');
  expect(parse(url).sslmode).toBe(sslmode);
});

test.each([
  ['postgres://db?sslmode=require', '', 'name'],
  ['postgres://db?ssl=true', '', 'name'],
  ['postgres://db?ssl=1', 'no-verify', 'name'],
  ['postgres://db?ssl=require', '', 'name'],
  ['postgres://db?ssl=verify-full', '', 'name'],
  ['postgres://db', 'require', 'name'],
  ['postgres://db?sslmode=require&sslrootcert=', '', 'name'],
  ['postgres://db?sslmode=require&sslrootcert=system', '', 'name'],
  ['postgres://db?sslmode=require&sslrootcert=package.json', '', 'issuer'],
  ['postgres://db?sslmode=require&sslmode=no-verify', 'require', 'nothing'],
  ['postgres://db?ssl=no-verify', '', 'nothing'],
  ['postgres://db', 'no-verify', 'nothing'],
  ['postgres://db?sslmode=require&uselibpqcompat=true', '', 'nothing'],
  ['postgres://db?sslmode=require&sslaccept=accept_invalid_certs', '', 'nothing'],
  ['postgres://db', '', 'nothing'],
  ['rediss://db?sslmode=require&require_auth=password', '', 'nothing'],
])('%s with PGSSLMODE=%s verifies: %s', (url, variable, expected) => {
  vi.stubEnv('PGSSLMODE', variable);
  const { rejectUnauthorized, checkServerIdentity } = parse(url).tls();
  expect(rejectUnauthorized ? (checkServerIdentity ? 'issuer' : 'name') : 'nothing').toBe(expected);
});

test('PGREQUIREAUTH is refused, unless the URL overrides it', () => {
  vi.stubEnv('PGREQUIREAUTH', 'scram-sha-256');
  expect(() => parse('postgres://db')).toThrow(/PGREQUIREAUTH, which a replica cannot enforce. Unset it/);
  for (const url of ['postgres://db?require_auth=', 'redis://db']) expect(parse(url).host).toBe('db');
});

test.each([
  ['file:data', resolve('data')],
  ['FILE: ./my data ', resolve('my data')],
  ['file://./data', resolve('data')],
  ['file:/srv/100%25', resolve('/srv/100%25')],
  ['file:///srv/my%20data', resolve('/srv/my data')],
  ['file://localhost/srv', resolve('/srv')],
  ['file:~/data', join(homedir(), 'data')],
])('%j names a directory', async (url, path) => {
  expect(await readBackend(url, 'option backend')).toMatchObject({ label: `file:${path}`, hasRelay: false });
});

test.each(['file:C:\\data', 'file:///C:/data', 'file://C:\\data'])('%s works only on Windows', async (url) => {
  const result = await readBackend(url, 'option backend').then(({ label }) => label, String);
  expect(result).toMatch(process.platform === 'win32' ? 'file:C:\\data' : 'is a Windows path');
});

test.each<[unknown, string]>([
  ['$DATABASE_URL', 'not expanded'],
  [`$\{{Postgres.DATABASE_URL}}`, 'not expanded'],
  ['%DATABASE_URL%', 'not expanded'],
  ['postgres://app:hunter2@$HOST/shop', 'not expanded'],
  ['file:$HOME/data', 'not expanded'],
  ['', 'of the form'],
  [null, 'of the form'],
  [{ password: 'hunter2', connect() {} }, 'of the form'],
  ['mysql://app:hunter2@db', 'of the form'],
  ['host=db password=hunter2', 'of the form'],
  ['prisma+postgres://db/?api_key=hunter2', 'TCP URL'],
  ['postgres://app:hunter2', 'cut the URL short'],
  ['postgres://app:hunter2@', 'one host'],
  ['postgres://app:hunter2@a,b/shop', 'one host'],
  ['postgres://app:hunter2@::1/shop', 'brackets'],
  ['postgres://app:hunter2@db:70000', 'valid port'],
  ['postgres://app:1?a=hunter2@db', '%3F'],
  ['postgres://db?password=a@hunter2', '%40'],
  ['postgres://db/shop&password=hunter2', 'needs a ?'],
  ['postgres://app:hunter2@db?schema=a"b', 'schema'],
  ['postgres://app:hunter2@db?sslmode=on', 'verify-full'],
  ['postgres://app:hunter2@db?sslmode=verify-ca', 'needs sslrootcert'],
  ['postgres://app:hunter2@db?sslrootcert=missing.pem', 'ENOENT'],
  ['postgres://app:hunter2@db?require_auth=scram-sha-256', 'Remove it, and add channel_binding=require'],
  ['rediss://:hunter2@db?sslmode=disable', 'invalid sslmode'],
  ['redis://:hunter2@db/shop', 'database number'],
  ['file:', 'needs a directory'],
  ['file://data/x', 'file:///absolute'],
])('%j is refused with a fix', async (value, fix) => {
  const error = await readBackend(value as string, 'ISOGOSSIP_BACKEND').catch((thrown) => thrown);
  expect(error).toMatchObject({ code: 'ERR_OPTION', message: expect.stringMatching(/^ISOGOSSIP_BACKEND /) });
  expect(error.message).toContain(fix);
  expect(everything(error)).not.toContain('hunter2');
});

// These are only parsed, because their comments name hosts.
test.each([
  'redis://:hunter2@127.0.0.1:26392/0 # was redis://:old@127.0.0.1:26395/0',
  'redis://:hunter2@db/0#was redis://:old@cache',
  'postgres://shop:hunter2@127.0.0.1/shop # ask ops@example.com',
  'postgres://shop:a #hunter2@db/shop\t#ops@example.com',
  'postgres://shop:hunter2@db# ops@example.com',
  'postgres://db/shop # ops@example.com',
  'redis://db:6379 # ops@example.com',
  'redis://[::1]:6379/0 # ops@example.com',
  'redis://db  # ops@example.com',
  'postgres://shop:hunter2@db/shop ; ask ops@example.com',
  'postgres://shop:hunter2@db/shop; ask ops@example.com',
  'postgres://shop:hunter2@db/shop //ops@example.com',
  'postgres://shop:hunter2@db/shop#old:postgres://shop:pw@example/shop',
])('the comment in %j never becomes the host', (url) => {
  expect(() => parse(url)).toThrow(/^the URL is ambiguous.*comment.*%23$/);
  expect(() => parse(url)).not.toThrow(/hunter2|example/);
});

test.each([
  ['app:a #b c /@', 'a #b c /@'],
  [':12 #b', '12 #b'],
  ['a#b', 'a#b'],
  [':p@ss#1', 'p@ss#1'],
  [':p@ss %231', 'p@ss #1'],
])('the credentials %j are no comment', (credentials, password) => {
  expect(parse(`redis://${credentials}@db/0`)).toMatchObject({ password, host: 'db' });
});

test('imported adapters check their URL and pass unchanged', async () => {
  for (const backend of [postgresBackend('postgres://db'), redisBackend('redis://db')]) {
    expect(await readBackend(backend, 'option backend')).toBe(backend);
  }
  expect(() => postgresBackend('redis://db')).toThrow('must start with postgres://');
  expect(() => redisBackend(undefined)).toThrow('the URL of redisBackend must be');
});

test.each(['postgres', 'rediss'])('a %s URL in the wrong setting is not quoted', async (scheme) => {
  const url = `${scheme}://app:hunter2@127.0.0.1:1`;
  const env = { ISOGOSSIP_JOIN: url };
  const fix = /^a database is not a seed to join; put its URL in ISOGOSSIP_BACKEND$/;
  await expect(startCluster({ env })).rejects.toThrow(fix);
  await expect(startServer({ env })).rejects.toThrow(fix);
  await expect(connect({ join: [url] }, {})).rejects.toThrow(fix);
  expect(() => readArgs(['member'], env)).toThrow(fix);
  expect(() => readArgs(['member', url])).toThrow(`"${scheme}://***@127.0.0.1:1"`);
});
