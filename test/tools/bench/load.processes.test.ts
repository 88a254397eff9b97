/** The benchmark's load generator has its own client, which must keep working with a real gateway. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { IsogossipClient } from '../../../bench/peers/capacity/isogossip-client.mjs';
import { createTraffic } from '../../../bench/peers/capacity/traffic.mjs';
import { createGateway } from '../../../src/gateway/gateway.js';
import { createCluster, defineMessage } from '../../../src/index.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { createMemoryNetwork } from '../../../src/transport/memory.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';

test.each([
  ['messages', { presence: false, count: 60 }],
  ['presence updates', { presence: true, count: 3 }],
])('counts each delivery of %s through a gateway once', async (_, { presence, count }) => {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const cluster = await createCluster({ transport: createMemoryNetwork().transport() });
  await createGateway(cluster, {
    listen: webSocketListener({ server }),
    channels: createChannels(cluster),
    expose: [defineMessage('chat')],
    authorize: ({ ticket }) => ({ user: ticket }),
    authorizeChannel: () => true,
  });
  const failures: string[] = [];
  const options = { room: 'room', presence, onFailure: (reason: string) => failures.push(reason) };
  const { port } = server.address() as AddressInfo;
  const clients = ['a', 'b', 'c'].map((user) => new IsogossipClient(port, { ...options, user }));
  onTestFinished(async () => {
    for (const { socket } of clients) socket.destroy();
    await cluster.leave();
    server.close();
  });
  await Promise.all(clients.map(({ ready }) => ready));

  const send = (roomSize: number, timeoutMs?: number) =>
    createTraffic(clients, { roomSize, bytes: 100, presence }, timeoutMs)({ count, atOnce: 3 });
  await expect(send(3)).resolves.toBeUndefined();
  await expect(send(4, 50)).rejects.toThrow('are missing');
  expect(failures).toEqual([]);
});
