/** Large metadata in a cluster of the release and today's version. */
import { afterEach, expect, test } from 'vitest';
import { type Cluster, defineRequest } from '../../../src/index.js';
import { untilEvent } from '../../support/contract/until.js';
import { TRUSTING } from '../../support/trusting.js';
import { bothWays, describeReleases, today, type Version } from './versions.js';

const open: Cluster[] = [];
afterEach(async () => {
  for (const cluster of open.splice(0).reverse()) await cluster.close();
});

const echo = defineRequest<number, number>(130);
const metadata = { key: 'k'.repeat(20_000) };

await describeReleases('large metadata', (released) => {
  test.each(bothWays(released))('all members see it whole through a $name seed', async (first, second) => {
    const bare: string[] = [];
    const start = async (version: Version, gateway?: string) => {
      const transport = gateway
        ? version['./transport/websocket'].webSocketTransport({ gateways: [gateway] })
        : version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
      // A gateway allows its leaves less.
      const own = gateway ? { key: metadata.key.slice(0, 900) } : metadata;
      const cluster = await version['.'].createCluster({ transport, preset: 'local', metadata: own });
      open.push(cluster);
      cluster.handle(echo, ({ data }) => data);
      cluster.on('joined', ({ member }) => !member.metadata.key && bare.push(member.address));
      return cluster;
    };
    const seed = await start(first);
    for (const version of [first, second]) {
      const server = await start(version);
      await server.join(seed.address);
      const listen = version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
      const { url } = await version['./gateway'].createGateway(server, { ...TRUSTING, listen });
      await (await start(version === today ? released : today, url)).join();
    }
    const last = await start(today);
    await last.join(seed.address);
    const hasAll = (one: Cluster) => open.every(({ id }) => one.member(id)?.metadata.key);
    await untilEvent(open, 'all have all metadata', () => open.every(hasAll));
    for (const { id } of open) expect(await last.request(id, echo, 1)).toBe(1);
    expect(bare).toEqual([]);
  });
});
