/** Browsers whose only URL leads back to a closing gateway of another version. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { TRUSTING } from '../../support/trusting.js';
import { bothWays, describeReleases, type Version } from './versions.js';

/** Below the 5 s for which a gateway waits for browsers that stay. */
const PROMPT_MS = 4000;

async function startGateway(version: Version) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, logger: {} });
  onTestFinished(() => cluster.close());
  const listen = version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
  return { cluster, gateway: await version['./gateway'].createGateway(cluster, { ...TRUSTING, listen }) };
}

await describeReleases('handovers', (released) => {
  test.each(bothWays(released))('$name browsers delay no gateway of the other version', async (browsers, servers) => {
    const [old, next] = [await startGateway(servers), await startGateway(browsers)];
    await next.cluster.join(old.cluster.address);
    const gateways = [old.gateway.url];
    const transport = browsers['./transport/websocket'].webSocketTransport({ gateways });
    const leaf = await browsers['.'].createCluster({ transport, logger: {} });
    onTestFinished(() => leaf.close());
    await vi.waitFor(() => expect(leaf.members({ state: 'alive' })).toHaveLength(3), 10_000);
    const client = browsers['./client'].connect({ gateways, logger: {} });
    onTestFinished(() => client.close());
    await client.whenReady();
    const startMs = performance.now();
    await old.cluster.leave();
    expect(performance.now() - startMs).toBeLessThan(PROMPT_MS);
  });
});
