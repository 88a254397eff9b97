/** Clients and channels of leaves at the gateways of releases that know neither. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { createCluster } from '../../../src/index.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { startScenarioGateway } from '../../client/scenario-gateway.js';
import { code } from '../../support/cluster-harness.js';
import { describeReleases } from './versions.js';

await describeReleases('channels at a released gateway', (released) => {
  async function releasedGateway(): Promise<string> {
    const transport = released['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
    const cluster = await released['.'].createCluster({ transport, preset: 'local' });
    onTestFinished(() => cluster.close());
    const listen = released['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
    return (await released['./gateway'].createGateway(cluster, { listen })).url;
  }

  test('a client and a leaf ask for an upgrade', async () => {
    const gateways = [await releasedGateway()];
    const client = connect({ gateways, logger: {} });
    const leaf = await createCluster({ transport: webSocketTransport({ gateways }) });
    onTestFinished(async () => void (await Promise.all([client.close(), leaf.close()])));
    for (const one of [createChannels(leaf), client]) {
      await expect(one.subscribe('room')).rejects.toEqual(code('ERR_REFUSED', /upgrade isogossip on the server/));
    }
  });

  test('a client goes on to an upgraded gateway', async () => {
    const { cluster, gateway } = await startScenarioGateway({ listen: webSocketListener({ bind: '127.0.0.1:0' }) });
    onTestFinished(() => cluster.close());
    const client = connect({ gateways: [await releasedGateway(), gateway.url], ticket: 'ada' });
    onTestFinished(() => client.close());
    expect((await client.subscribe('room')).name).toBe('room');
  });
});
