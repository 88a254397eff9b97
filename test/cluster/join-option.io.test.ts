/** The option `join`: a member listens at once, and finds its seeds whenever they come. */
import { afterEach, assert, test, vi } from 'vitest';
import type { Cluster } from '../../src/cluster/cluster.js';
import { createCluster } from '../../src/cluster/create-cluster.js';
import type { ClusterOptions } from '../../src/cluster/options.js';
import { httpTransport } from '../../src/transport/http/http.js';
import { httpListener } from '../../src/transport/http/listener.node.js';
import { socketTransport } from '../../src/transport/socket/socket.node.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { freePort } from '../support/io/free-port.js';

const open: Cluster[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map((one) => one.close()));
});

async function start(options: ClusterOptions): Promise<Cluster> {
  const member = await createCluster({ preset: 'local', ...options });
  open.push(member);
  return member;
}

const carriers = [
  ['sockets', (port: number) => socketTransport({ bind: `127.0.0.1:${port}` }), ''],
  ['HTTP', (port: number) => httpTransport({ listen: httpListener({ bind: `127.0.0.1:${port}` }) }), 'http://'],
  [
    'WebSocket',
    (port: number) => webSocketTransport({ listen: webSocketListener({ bind: `127.0.0.1:${port}` }) }),
    'ws://',
  ],
] as const;

test.each(carriers)('a member that starts before its seed finds it later, by %s', async (_name, transport, scheme) => {
  const port = await freePort();
  const early = await start({ transport: transport(0), join: [`${scheme}127.0.0.1:${port}`] });
  assert.lengthOf(early.members(), 1);
  const seed = await start({ transport: transport(port) });
  await vi.waitFor(() => assert.equal(seed.member(early.id)?.state, 'alive'), 10_000);
});

test.each(carriers)('rejects an invalid address and names the option, by %s', async (_name, transport) => {
  const port = await freePort();
  const error = await start({ transport: transport(port), join: ['what:ever'] }).catch((reason) => reason);
  assert.equal(error.code, 'ERR_ADDRESS');
  assert.match(error.message, /^option join: .*what/);
  // Nothing was left open.
  await start({ transport: transport(port) });
});
