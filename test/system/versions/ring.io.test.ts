/** A released member with a ring's tag owns keys, and gets ordinary requests. */
import { expect, onTestFinished, test } from 'vitest';
import { type Cluster, defineRequest } from '../../../src/index.js';
import { createRing } from '../../../src/modules/ring/index.js';
import { describeReleases, today, type Version } from './versions.js';

const whoami = defineRequest<null, string>(130);

async function start(version: Version): Promise<Cluster> {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local', tags: ['api'] });
  onTestFinished(() => cluster.close());
  cluster.handle(whoami, () => cluster.id);
  return cluster;
}

await describeReleases('ring', (released) => {
  test('requests reach a released owner', async () => {
    const [old, fresh] = [await start(released), await start(today)];
    const ring = createRing(fresh, { tag: 'api' });
    await fresh.join(old.address);
    await expect.poll(() => ring.size).toBe(2);
    const keys = Array.from({ length: 50 }, (_, at) => at);
    const responses = await Promise.all(keys.map((key) => ring.request(key, whoami, null)));
    expect(responses).toEqual(keys.map((key) => ring.owner(key)?.id));
    expect(new Set(responses)).toEqual(new Set([old.id, fresh.id]));
  });
});
