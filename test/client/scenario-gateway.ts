/** The server's half of `scenario.ts`. */
import { createGateway, type Gateway, type GatewayOptions } from '../../src/gateway/gateway.js';
import { type Cluster, createCluster } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';
import { chat, whoami } from './scenario.js';

export async function startScenarioGateway(options: GatewayOptions): Promise<{ cluster: Cluster; gateway: Gateway }> {
  const cluster = await createCluster({ transport: createMemoryNetwork().transport(), preset: 'local' });
  cluster.handle(whoami, ({ from }) => from.user);
  const gateway = await createGateway(cluster, {
    channels: createChannels(cluster),
    expose: [chat, whoami],
    authorize: ({ ticket }) => ({ user: ticket }),
    authorizeChannel: (_, name) => name === 'room',
    ...options,
  });
  return { cluster, gateway };
}
