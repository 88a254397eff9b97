/** Runs the gateway contract with leaves in Node.js, over real WebSockets. */
import { afterAll, assert, test } from 'vitest';
import { createCluster } from '../../src/index.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { gatewayContract } from '../support/contract/gateway.js';
import { startNodeStage } from '../support/contract/gateway-stage.node.js';

const stage = await startNodeStage();
afterAll(() => stage.close());

gatewayContract(
  { test, assert },
  {
    name: 'websocket',
    gateways: stage.gateways,
    start: (dial, options) => createCluster({ transport: webSocketTransport(dial), ...options }),
  },
);
