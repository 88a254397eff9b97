/** Automatic voters behind a name with 127.0.0.1 and ::1, on real sockets. */

import { createServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { createCluster } from '../../../src/index.js';
import { createElection } from '../../../src/modules/election/index.js';
import { httpTransport } from '../../../src/transport/http/http.node.js';
import { httpListener } from '../../../src/transport/http/listener.node.js';
import { several } from '../../../src/transport/several.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import type { Transport } from '../../../src/transport/transport.js';
import { createIsVacant } from '../../../src/transport/vacant.node.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.node.js';
import { freePort } from '../../support/io/free-port.js';

const hasIpv6 = Object.values(networkInterfaces()).some((list) => list?.some(({ address }) => address === '::1'));
const resolver = { lookupIp: async () => ['127.0.0.1', '::1'], lookupSrv: async () => [] };

async function start(transport: Transport, join: string[]) {
  const cluster = await createCluster({ transport, join, tags: ['api'], logger: {} });
  onTestFinished(() => cluster.close());
  const election = await createElection(cluster, { name: 'e', voters: { tag: 'api', expect: join.length } });
  return { cluster, election };
}

/** A process that accepts connections and never responds. @returns a function that ends it. */
async function paused(host: string, port: number) {
  const server = createServer((socket) => socket.on('error', () => {}).resume());
  await new Promise<void>((resolve) => server.listen({ host, port, ipv6Only: true }, resolve));
  onTestFinished(() => void server.close());
  return () => void server.close();
}

describe.skipIf(!hasIpv6)('a dual-stack name', () => {
  const webSockets = (bind: string) => webSocketTransport({ listen: webSocketListener({ bind }), resolver });

  test.each([
    ['IPv4 sockets', '', (port: number) => socketTransport({ bind: `127.0.0.1:${port}`, resolver })],
    ['IPv6 sockets', '', (port: number) => socketTransport({ bind: `[::1]:${port}`, resolver })],
    ['WebSockets', 'ws://', (port: number) => several([webSockets(`127.0.0.1:${port}`)])],
    [
      'HTTP',
      'http://',
      (port: number) => httpTransport({ listen: httpListener({ bind: `127.0.0.1:${port}` }), resolver }),
    ],
  ])('elects one leader among %s', async (_, scheme, transport) => {
    const ports = [await freePort(), await freePort(), await freePort()];
    const join = ports.map((port) => `${scheme}localhost:${port}`);
    const replicas = await Promise.all(ports.map((port) => start(transport(port), join)));
    await vi.waitFor(() => expect(replicas.filter(({ election }) => election.isLeader())).toHaveLength(1), 15_000);
  });

  test('waits for a silent process in the other family', async () => {
    const port = await freePort();
    const end = await paused('::1', port);
    const { cluster, election } = await start(socketTransport({ bind: `127.0.0.1:${port}`, resolver }), [`h:${port}`]);
    await vi.waitFor(() => expect(cluster.health().reasons.join()).toContain(`[::1]:${port}, to which join`), 15_000);
    expect(election.leader).toBeUndefined();
    end();
    await vi.waitFor(() => expect(election.isLeader()).toBe(true), 15_000);
  });

  test('an address is vacant only without a listener', async () => {
    const isVacant = createIsVacant();
    const port = await freePort();
    const forms = [`[::1]:${port}`, `ws://[::1]:${port}/a`, `wss://shop.test:${port}/a#ip=::1`];
    for (const form of forms) expect(await Promise.all([isVacant(form), isVacant(form)])).toEqual([true, true]);
    await paused('::1', port);
    for (const form of [...forms, `localhost:${port}`, 'not an address']) expect(await isVacant(form)).toBe(false);
  });
});
