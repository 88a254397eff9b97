/** Replicas whose only seed is a TCP load balancer in front of themselves. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import { type Cluster, createCluster, type Transport } from '../../src/index.js';
import { httpTransport } from '../../src/transport/http/http.node.js';
import { httpListener } from '../../src/transport/http/listener.node.js';
import { socketTransport } from '../../src/transport/socket/socket.node.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { freePort } from '../support/io/free-port.js';

const KINDS: [name: string, scheme: string, (bind: string) => Transport][] = [
  ['TCP', '', (bind) => socketTransport({ bind })],
  ['WebSocket', 'ws://', (bind) => webSocketTransport({ listen: webSocketListener({ bind }) })],
  ['HTTP', 'http://', (bind) => httpTransport({ listen: httpListener({ bind }) })],
];

describe.each(KINDS)('%s', (_, scheme, transport) => {
  /** Starts replicas one by one. Until all run, the balancer leads each to `firstTarget`; then it takes turns. */
  async function replicas(count: number, firstTarget: (replica: number) => number): Promise<Cluster[]> {
    const ports: number[] = [];
    let target: number | undefined;
    let turn = 0;
    const balancer = createServer((socket) => {
      const upstream = connect(ports[target ?? turn++ % count] as number, '127.0.0.1');
      socket.on('error', () => upstream.destroy()).pipe(upstream);
      upstream.on('error', () => socket.destroy()).pipe(socket);
    }).listen(0, '127.0.0.1');
    await once(balancer, 'listening');
    const seed = `${scheme}127.0.0.1:${(balancer.address() as AddressInfo).port}`;
    const all: Cluster[] = [];
    onTestFinished(async () => {
      await Promise.all(all.map((one) => one.close()));
      balancer.close();
    });
    for (let i = 0; i < count; i++) {
      ports.push(await freePort());
      all.push(await createCluster({ transport: transport(`127.0.0.1:${ports[i]}`), timing: { seedRetryMs: 100 } }));
      target = firstTarget(i);
      await all[i]?.join(seed);
    }
    target = undefined;
    return all;
  }

  const meet = (all: Cluster[]) => Promise.all(all.map((one) => one.waitFor({ members: all.length, timeoutMs: 8000 })));

  test.each([2, 3, 5])(
    '%i replicas that were led to themselves meet',
    async (count) => {
      expect(await meet(await replicas(count, (i) => i))).toHaveLength(count);
    },
    15_000,
  );

  test('a connection to a hung replica is replaced', async () => {
    const port = await freePort();
    const server = await createCluster({ transport: transport(`127.0.0.1:${port}`) });
    let connections = 0;
    const balancer = createServer((socket) => {
      socket.on('error', () => {});
      if (connections++ === 0) return void socket.resume();
      const upstream = connect(port, '127.0.0.1').on('error', () => socket.destroy());
      socket.pipe(upstream).pipe(socket);
    }).listen(0, '127.0.0.1');
    await once(balancer, 'listening');
    const joiner = await createCluster({
      transport: transport(`127.0.0.1:${await freePort()}`),
      join: `${scheme}127.0.0.1:${(balancer.address() as AddressInfo).port}`,
      timing: { seedRetryMs: 100, joinTimeoutMs: 500 },
    });
    onTestFinished(async () => {
      await Promise.all([server.close(), joiner.close()]);
      balancer.close();
    });
    expect(await joiner.waitFor({ members: 2, timeoutMs: 14_000 })).toHaveLength(2);
  });

  test('two pairs that formed separately meet', async () => {
    expect(await meet(await replicas(4, (i) => i - (i % 2)))).toHaveLength(4);
  }, 15_000);
});
