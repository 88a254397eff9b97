/** A rolling update between the release and today's code keeps a store that is only in memory. */
import { setTimeout } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { bothWays, describeReleases, type Version } from './versions.js';

const NOTES = 900;

async function start(version: Version, seed?: string) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport });
  onTestFinished(() => cluster.close());
  const store = await version['./store'].createStore(cluster);
  if (seed) await cluster.join(seed);
  else {
    for (let n = 0; n < NOTES; n++) store.set(`note ${n}`, 'x'.repeat(4000));
    // A member that joins within the batching delay would get the writes by broadcast.
    await setTimeout(20);
  }
  return { cluster, store };
}

await describeReleases('a store in a rolling update', (released) => {
  test.each(bothWays(released))('is downloaded from a $name replica before the next is ready', async (from, to) => {
    const old = await start(from);
    const fresh = await start(to, old.cluster.address);
    await expect.poll(() => fresh.cluster.health().ready, { interval: 1, timeout: 20_000 }).toBe(true);
    expect(fresh.store.keys()).toHaveLength(NOTES);
  });

  test.each(bothWays(released))('is handed over by a $name replica that leaves', async (from, to) => {
    const old = await start(from);
    const fresh = await start(to, old.cluster.address);
    await old.cluster.waitFor({ members: 2 });
    await old.cluster.leave();
    expect(fresh.store.keys()).toHaveLength(NOTES);
  });
});
