import { expect, onTestFinished, test } from 'vitest';
import { createGateway, type Exposed } from '../../src/gateway/gateway.js';
import { defineMessage, defineRequest, defineStream } from '../../src/index.js';
import { createTestCluster } from '../../src/testing/index.js';

async function start(...expose: Exposed[]) {
  const cluster = await createTestCluster(1);
  onTestFinished(() => cluster.close());
  return createGateway(await cluster.add(), { authorize: () => true, url: 'ws://localhost/', expose });
}

test.each<[string, Exposed]>([
  ['store', { store: 'room:*' }],
  ['set of locks', { locks: 'room:*' }],
  ['election', { election: 'room:*' }],
  ['metadata key', { serverMetadata: ['zone', 'room:*'] }],
  ['message', defineMessage('room:*')],
  ['request', defineRequest('room:*')],
  ['stream', defineStream('room:*')],
  ['voter', { locks: 'locks', voters: ['room:*'] }],
])('rejects a wildcard in an exposed %s', async (_, entry) => {
  const message = 'option expose contains "room:*", but names have no wildcards; list each name';
  await expect(start(entry)).rejects.toMatchObject({ code: 'ERR_OPTION', message });
});

test.each(['*', 'room*', '*.created', 'room:*:chat'])('the name %s counts as a wildcard', async (store) => {
  await expect(start({ store })).rejects.toThrow('names have no wildcards');
});

test('a star inside a word is no wildcard', async () => {
  await expect(start({ store: 'a*b' }, defineMessage(200))).resolves.toMatchObject({ url: 'ws://localhost/' });
});
