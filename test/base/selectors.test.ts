/** A tag or prefix from a lookup that found nothing must not select everybody. */
import { expect, onTestFinished, test } from 'vitest';
import { type Cluster, defineMessage } from '../../src/index.js';
import { createDataGroup, createGroup } from '../../src/modules/group/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { createTestCluster } from '../../src/testing/index.js';
import { code } from '../support/cluster-harness.js';

const note = defineMessage<number>('note');

async function start() {
  const net = await createTestCluster(1, { logger: {} });
  onTestFinished(() => net.close());
  return { net, member: net.members[0] as Cluster };
}

test.each([undefined, null, ''])('the tag %j is refused by every call', async (missing) => {
  const { member } = await start();
  const tag = missing as string;
  const calls = [
    () => member.broadcast(note, 1, { tag }),
    () => member.waitFor({ members: 1, tag }),
    () => createGroup(member, { tag }),
    () => createDataGroup(member, { tag, create: () => 0 }),
    () => createStore(member, { tag }),
  ];
  const refusal = code('ERR_OPTION', /^option tag is (undefined|null|empty); omit it to select all members$/);
  for (const call of calls) await expect(Promise.try<unknown, []>(call)).rejects.toEqual(refusal);
});

test.each([undefined, null])('the prefix %j lists no keys of a store', async (missing) => {
  const store = await createStore((await start()).member);
  const prefix = missing as unknown as string;
  await store.set('acme/plan', 1);
  expect(() => store.keys({ prefix })).toThrow(`option prefix is ${missing}; omit it to select all keys`);
  expect(() => store.entries({ prefix })).toThrow('omit it to select all keys');
  expect([store.keys(), store.keys({}), store.keys({ prefix: '' })]).toEqual(Array(3).fill(['acme/plan']));
});

test("a leaf's group without a tag still broadcasts", async () => {
  const { net, member } = await start();
  const expose = [{ message: note, broadcast: true }];
  const leaf = await net.addLeaf(await net.addGateway(member, { authorize: () => true, expose }));
  const heard: number[] = [];
  member.on(note, ({ data }) => heard.push(data));
  await Promise.all([createGroup(leaf).broadcast(note, 1), net.advance(1000)]);
  expect(heard).toEqual([1]);
});
