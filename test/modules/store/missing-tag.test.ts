/** What `createStore` advises when the member lacks the store's tag. */

import { expect, onTestFinished, test } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import { createStore } from '../../../src/modules/store/store.js';
import { createTestCluster } from '../../../src/testing/index.js';
import { savedCopy } from '../../support/saved-copy.js';

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const advice = (text: string) => ({ code: 'ERR_OPTION', message: expect.stringContaining(text) });

/** A gateway that admits its leaves with the tag `red`, once the test calls `admit`. */
async function start() {
  const cluster = await createTestCluster(1);
  onTestFinished(() => cluster.close());
  const server = await cluster.add();
  let admit = () => {};
  const admission = new Promise<{ tags: string[] }>((resolve) => {
    admit = () => resolve({ tags: ['red'] });
  });
  const expose = [{ store: 'default' }];
  const gateway = await createGateway(server, { url: 'ws://localhost/', authorize: () => admission, expose });
  return { cluster, server, admit, open: (tags: string[] = []) => cluster.addLeaf(gateway, { tags, logger }) };
}

test('a server is told to set its tags', async () => {
  const { server } = await start();
  await expect(createStore(server, { tag: 'red' })).rejects.toMatchObject(advice('tags option of createCluster'));
});

test('before its admission, a leaf is told to wait', async () => {
  const { open, admit } = await start();
  const leaf = await open();
  const wait = advice('await cluster.waitFor({ members: 1, tag: "red" })');
  await expect(createStore(leaf, { tag: 'red' })).rejects.toMatchObject(wait);
  admit();
  await leaf.waitFor({ members: 1, tag: 'red' });
  await expect(createStore(leaf, { tag: 'red' })).resolves.toBeDefined();
});

test('after its admission, the advice names authorize, also offline', async () => {
  const { cluster, open, admit } = await start();
  const leaf = await open(['blue']);
  admit();
  await leaf.join();
  await expect(createStore(leaf, { tag: 'blue' })).rejects.toMatchObject(advice('authorize must return it'));
  cluster.partition(leaf);
  await cluster.advance(30_000);
  await expect(createStore(leaf, { tag: 'blue' })).rejects.toMatchObject(advice('authorize must return it'));
});

test('a leaf that requests the tag need not wait', async () => {
  const { open, admit } = await start();
  await expect(createStore(await open(['red']), { tag: 'red', storage: savedCopy() })).resolves.toBeDefined();
  admit();
});
