import { expect, onTestFinished, test } from 'vitest';
import { createGateway, type Exposed } from '../../src/gateway/gateway.js';
import { defineMessage, defineRequest, defineStream } from '../../src/index.js';
import { createTestCluster } from '../../src/testing/index.js';

async function warningsOf(...expose: Exposed[]): Promise<string[]> {
  const warnings: string[] = [];
  const logger = { debug() {}, info() {}, warn: (text: string) => void warnings.push(text), error() {} };
  const cluster = await createTestCluster(1);
  onTestFinished(() => cluster.close());
  await createGateway(await cluster.add({ logger }), { authorize: () => true, url: 'ws://localhost/', expose });
  return warnings;
}

test.each<[string, Exposed]>([
  ['store', { store: 'room:*' }],
  ['set of locks', { locks: 'room:*' }],
  ['election', { election: 'room:*' }],
  ['metadata key', { serverMetadata: ['zone', 'room:*'] }],
  ['message', defineMessage('room:*')],
  ['request', defineRequest('room:*')],
  ['stream', defineStream('room:*')],
])('warns that an exposed %s is no wildcard', async (_, entry) => {
  expect(await warningsOf(entry)).toEqual([expect.stringContaining('"room:*" is no wildcard')]);
});

test('warns once for each name that ends in a star', async () => {
  const rooms = [{ store: 'room:*' }, { store: 'room:*', write: true }, { locks: 'room:*' }];
  const warnings = await warningsOf(...rooms, { store: '*' }, { store: 'a*b' }, { store: 'plain' }, defineMessage(200));
  expect(warnings.map((text) => /"(.*)"/.exec(text)?.[1])).toEqual(['room:*', '*']);
});
