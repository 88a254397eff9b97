/** Rings whose members run both versions. */
import { expect, onTestFinished, test } from 'vitest';
import { type Cluster, defineRequest } from '../../../src/index.js';
import { bothWays, describeReleases, type Version } from './versions.js';

const whoami = defineRequest<null, string>(130);

async function start(version: Version): Promise<Cluster> {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local', tags: ['api'] });
  onTestFinished(() => cluster.close());
  cluster.handle(whoami, () => cluster.id);
  return cluster;
}

await describeReleases('rings in both versions', (released) => {
  test.each(bothWays(released))('agree on owners, and lose no request when $name leaves', async (first, second) => {
    const [leaver, stayer] = [await start(first), await start(second)];
    const leaving = first['./ring'].createRing(leaver, { tag: 'api' });
    const staying = second['./ring'].createRing(stayer, { tag: 'api' });
    await stayer.join(leaver.address);
    await expect.poll(() => [leaving.size, staying.size]).toEqual([2, 2]);
    const keys = Array.from({ length: 50 }, (_, at) => (at % 2 ? at : `key ${at}`));
    const requestAll = (ring: typeof staying) => Promise.all(keys.map((key) => ring.request(key, whoami, null)));
    const owners = keys.map((key) => staying.owner(key)?.id);
    expect(new Set(owners)).toEqual(new Set([leaver.id, stayer.id]));
    expect([await requestAll(leaving), await requestAll(staying)]).toEqual([owners, owners]);
    const left = leaver.leave();
    while (staying.size > 1) await requestAll(staying);
    await left;
    expect(await requestAll(staying)).toEqual(keys.map(() => stayer.id));
  });
});
