import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/index.js';
import { startServer } from '../../src/server/server.node.js';
// Loaded now, so that compiling it does not count toward the test's timeout.
import '../../src/server/start-server.node.js';

test('serverOnly applies at the start and after a reload', async () => {
  const options = { env: {}, logger: { warn() {}, error() {} }, authorize: () => true, authorizeChannel: () => true };
  const server = await startServer({ ...options, serverOnly: ['jobs'] });
  onTestFinished(() => server.cluster.close());
  await startServer({ ...options, serverOnly: ['audit'] });
  const http = createServer();
  server.attach(http);
  await once(http.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => http.close().closeAllConnections());
  const client = connect({ gateways: `ws://127.0.0.1:${(http.address() as AddressInfo).port}/gossip`, logger: {} });
  onTestFinished(() => client.close());

  await client.subscribe('lobby');
  await expect(client.subscribe('jobs')).rejects.toMatchObject({ code: 'ERR_REFUSED' });
  await expect(client.subscribe('audit')).rejects.toMatchObject({ code: 'ERR_REFUSED' });
});
