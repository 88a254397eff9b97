/** Automatic voters, firings and lock queries beside voters of each release, over real sockets. */
import { expect, onTestFinished, test } from 'vitest';
import type { ClusterOptions } from '../../../src/index.js';
import { describeReleases, today, type Version } from './versions.js';

const leaseMs = 300;
const SOON = { timeout: 20_000 };

async function start(version: Version, options: Partial<ClusterOptions> = {}) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const cluster = await version['.'].createCluster({ transport, preset: 'local', logger, ...options });
  onTestFinished(() => cluster.close());
  return cluster;
}

await describeReleases('voters beside a release', (released) => {
  test('a released leader refuses firings and queries clearly', { timeout: 30_000 }, async () => {
    const old = await start(released);
    const options = { voters: [old.address], leaseMs };
    await released['./lock'].createLocks(old, options);
    const locks = await today['./lock'].createLocks(await start(today, { join: old.address }), options);
    await locks.acquire('a');
    const refused = { code: 'ERR_REFUSED', message: expect.stringContaining('older version') };
    await expect(locks.claimFiring('job', Date.now())).rejects.toMatchObject(refused);
    await expect(locks.holder('a')).rejects.toMatchObject(refused);
  });

  test('its other voters under the same name are reported', { timeout: 30_000 }, async () => {
    const old = await start(released);
    const cluster = await start(today, { tags: ['api'] });
    await old.join(cluster.address);
    for (const name of ['fixed', 'automatic'])
      await released['./election'].createElection(old, { name, voters: [old.address], leaseMs });
    const { createElection } = today['./election'];
    await createElection(cluster, { name: 'fixed', voters: [cluster.address], leaseMs });
    await expect
      .poll(() => cluster.health().reasons.join(), SOON)
      .toMatch(/"fixed": .* uses this name with the voters/);

    const joiner = await start(today, { tags: ['api'], join: old.address });
    await joiner.join(joiner.address);
    const blocked = await createElection(joiner, { name: 'automatic', voters: { tag: 'api', expect: 1 }, leaseMs });
    const free = await createElection(joiner, { name: 'free', voters: { tag: 'api', expect: 1 }, leaseMs });
    await expect.poll(() => joiner.health().reasons.join(), SOON).toMatch(/"automatic": .* a fixed list of voters/);
    await expect.poll(() => free.isLeader(), SOON).toBe(true);
    expect(blocked.leader).toBeUndefined();
  });
});
