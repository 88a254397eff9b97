import { inspect } from 'node:util';
import { expect, test } from 'vitest';
import { postgresBackend } from '../../src/adapters/backend/postgres.node.js';
import { redisBackend } from '../../src/adapters/backend/redis.node.js';
import type { Backend, BackendUrlProvider, Database } from '../../src/backend/backend.js';
import { rotatingBackend } from '../../src/backend/rotating.node.js';

const FIRST = 'postgres://app:hunter2@db/shop';
const connect = (backend: Backend) => backend.connect({ clusterName: '', signal: AbortSignal.abort(), lost() {} });

function open(provide: BackendUrlProvider) {
  const passwords: string[] = [];
  const backend = rotatingBackend(provide, ({ label, password }) => {
    passwords.push(password);
    return { label, hasRelay: true, connect: async () => ({}) as Database };
  });
  return { backend, passwords };
}

test.each([
  [FIRST, ' "postgresql://other:new@DB:5432/shop?schema=public"\n'],
  ['redis://:hunter2@db', 'valkey://other:new@db/0'],
])('each connect gets new credentials for %s', async (...urls) => {
  const { backend, passwords } = open(async () => urls.shift());
  await connect(backend);
  await connect(backend);
  expect([passwords, backend.label]).toEqual([['hunter2', 'new'], expect.stringContaining('://db:')]);
});

test.each([
  [FIRST, 'postgres://app:hunter2@other/shop', 'another server'],
  [FIRST, 'postgres://app:hunter2@db:6543/shop', 'another server'],
  [FIRST, 'redis://app:hunter2@db:5432', 'another server'],
  [FIRST, `${FIRST}?options=endpoint%3Dother`, 'another server'],
  [FIRST, `${FIRST}2`, 'another database'],
  ['postgres://app:hunter2@db', 'postgres://other:hunter2@db', 'another database'],
  ['redis://:hunter2@db', 'redis://:hunter2@db/1', 'another database'],
  [FIRST, `${FIRST}?schema=other`, 'another schema'],
  ['rediss://:hunter2@db', 'redis://:hunter2@db', 'another sslmode'],
  [FIRST, 'hunter2', 'must be a string of the form'],
  [FIRST, undefined, 'must be a string of the form'],
  [FIRST, 'file:cluster', 'Pass file: as a string'],
])('after %s, %s is refused', async (first, second, message) => {
  const urls = [first, second, first];
  const { backend, passwords } = open(() => urls.shift());
  await connect(backend);
  const error = inspect(await connect(backend).catch((thrown) => thrown));
  expect(error).toContain(message);
  expect(error).not.toContain('hunter2');
  await connect(backend);
  expect(passwords).toHaveLength(2);
});

test.each([postgresBackend, redisBackend])('an exception is reported without its URL', async (create) => {
  const backend = create(() => {
    throw new Error(`cannot sign ${FIRST}`);
  });
  await expect(connect(backend)).rejects.toThrow(/^its function failed: cannot sign postgres:\/\/…$/);
});
