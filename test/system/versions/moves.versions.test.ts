/** Leaves that move between gateways of the release and of today get every broadcast, and no false gap. */
import { expect, test, vi } from 'vitest';
import { type Cluster, defineMessage } from '../../../src/index.js';
import { TRUSTING } from '../../support/trusting.js';
import { bothWays, describeReleases, today, type Version } from './versions.js';

const note = defineMessage<string>(129);
const SOON = { timeout: 15_000 };

await describeReleases('a moving leaf', (released) => {
  test.concurrent.for(bothWays(released))(
    'leaves a gateway of $name after 1.2 MB',
    async ([from, to], { onTestFinished }) => {
      const clusters: Cluster[] = [];
      onTestFinished(async () => void (await Promise.all(clusters.map((cluster) => cluster.close()))));
      const serve = async (version: Version) => {
        const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
        const cluster = await version['.'].createCluster({ transport });
        clusters.push(cluster);
        const listen = version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
        return {
          cluster,
          gateway: await version['./gateway'].createGateway(cluster, { ...TRUSTING, listen }),
        };
      };
      const [first, next] = [await serve(from), await serve(to)];
      await next.cluster.join(first.cluster.address);
      const attach = async (version: Version) => {
        const transport = version['./transport/websocket'].webSocketTransport({ gateways: [first.gateway.url] });
        const leaf = { cluster: await version['.'].createCluster({ transport }), received: 0 };
        clusters.push(leaf.cluster);
        leaf.cluster.on(note, () => leaf.received++);
        await leaf.cluster.join();
        await leaf.cluster.join(next.gateway.url);
        return leaf;
      };
      const leaves = [await attach(today), await attach(released)] as const;
      let gaps = 0;
      for (const { cluster } of leaves) cluster.on('gap', () => gaps++);
      const until = (check: () => void) => vi.waitFor(check, SOON);
      for (let i = 0; i < 20; i++) await next.cluster.broadcast(note, 'x'.repeat(60_000));
      await until(() => expect(leaves.map(({ received }) => received)).toEqual([20, 20]));
      await first.cluster.leave();
      await until(() =>
        expect(leaves.map(({ cluster }) => cluster.self.via)).toEqual([next.cluster.id, next.cluster.id]),
      );
      await next.cluster.broadcast(note, 'moved');
      await until(() => expect(leaves.map(({ received }) => received)).toEqual([21, 21]));
      expect(gaps).toBe(0);
    },
  );
});
