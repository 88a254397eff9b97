/** The log of a durable store, written and compacted by the previous release and by today's code, on each real backend. */
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Store } from '../../../src/modules/store/store.js';
import { bothWays, describeReleases, today, type Version } from '../versions/versions.js';
import { connect, KINDS, type Kind, newName } from './kinds.js';
import { formed, optionsFor, SOON } from './members.js';

const VALUE = { text: 'é', bytes: Uint8Array.of(1, 2), list: [1.5, null] };

async function deploy(kind: Kind) {
  const database = await kind.start();
  onTestFinished(() => database.close());
  const clusterName = newName();
  const reader = await connect(database.url, clusterName);
  const firstItem = async () => (await reader.readLog('default', undefined)).items[0]?.number ?? 0;
  return {
    async open(version: Version) {
      const cluster = await version['./server'].startCluster(optionsFor(database.url, clusterName));
      onTestFinished(() => cluster.close());
      return { cluster, store: await version['./store'].createStore(cluster, { durable: true }) };
    },
    /** Fills the log with overwritten values, and waits until it is trimmed. */
    async compact(store: Store) {
      const before = await firstItem();
      for (let n = 0; n < 40; n++) await store.set('filler', String(n).padEnd(50_000));
      await store.delete('filler');
      await expect.poll(firstItem, SOON).toBeGreaterThan(before);
    },
  };
}

/** Writes, overwrites and deletes in each kind of data. */
async function write(store: Store, round: number): Promise<void> {
  await store.set(`kept/${round}`, VALUE, round % 2 ? { ttlMs: 3_600_000 } : {});
  await store.set(`latest/${round}`, round);
  await store.delete(`latest/${round - 1}`);
  await store.map('map').set('round', round);
  await store.setOf<number>('set').add(round);
  await store.setOf<number>('set').delete(round - 1);
  await store.counter('rounds').increment(1);
}

const read = (store: Store) => ({
  registers: Object.fromEntries(store.entries()),
  field: store.map('map').get('round'),
  set: [...store.setOf('set').values()],
  count: store.counter('rounds').value,
});

const stateAfter = (rounds: number) => ({
  registers: {
    ...Object.fromEntries(Array.from({ length: rounds }, (_, n) => [`kept/${n + 1}`, VALUE])),
    [`latest/${rounds}`]: rounds,
  },
  field: rounds,
  set: [rounds],
  count: rounds,
});

function declare(released: Version): void {
  describe.each(KINDS)('on $name', (kind) => {
    test.each(bothWays(released))('a log of $name opens whole in the other', async (writer, other) => {
      const { open, compact } = await deploy(kind);
      const { cluster, store } = await open(writer);
      for (const round of [1, 2]) await write(store, round);
      await compact(store);
      await write(store, 3);
      await cluster.close();
      expect(read((await open(other)).store)).toEqual(stateAfter(3));
    });

    test('both versions append to one log through a compaction', async () => {
      const { open, compact } = await deploy(kind);
      const versions = [released, today];
      const replicas = await Promise.all(versions.map(open));
      await formed(replicas.map(({ cluster }) => cluster));
      for (const [index, { store }] of [...replicas, ...replicas].entries()) {
        await write(store, index + 1);
        if (index === 1) await compact(store);
        for (const replica of replicas)
          await expect.poll(() => read(replica.store), SOON).toEqual(stateAfter(index + 1));
      }
      await Promise.all(replicas.map(({ cluster }) => cluster.close()));
      for (const version of versions) {
        const { cluster, store } = await open(version);
        expect(read(store)).toEqual(stateAfter(4));
        await cluster.close();
      }
    });
  });
}

await describeReleases('a durable log', declare);
