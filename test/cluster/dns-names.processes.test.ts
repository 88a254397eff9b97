/** DNS names with several members behind them, as in Kubernetes, over each transport. */
import { afterEach, assert, beforeEach, describe, test, vi } from 'vitest';
import type { Cluster } from '../../src/cluster/cluster.js';
import { createCluster } from '../../src/cluster/create-cluster.js';
import { httpTransport } from '../../src/transport/http/http.node.js';
import { httpListener } from '../../src/transport/http/listener.node.js';
import type { Resolver } from '../../src/transport/resolver.js';
import { socketTransport } from '../../src/transport/socket/socket.node.js';
import type { Transport } from '../../src/transport/transport.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.node.js';
import { freePort } from '../support/io/free-port.js';
import { needsLoopbackRange } from '../support/io/loopback.js';

beforeEach(needsLoopbackRange);

const open: Cluster[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map((one) => one.close()));
});

/** With this timing, a join that waits for a retry or for its timeout outlasts the test. */
const FIRST_TRY = { joinTimeoutMs: 600_000 };

async function start(transport: Transport, timing = {}): Promise<Cluster> {
  const member = await createCluster({ transport, preset: 'local', timing, allowUnencrypted: true });
  open.push(member);
  return member;
}

const ip = (pod: number) => `127.0.0.${20 + pod}`;

/** Answers `peers.test` with these pods, and each `pod-N.test` with its own address. */
function names(port: number, pods: readonly number[]): Resolver {
  return {
    lookupIp: async (host) => (host === 'peers.test' ? pods.map(ip) : [ip(Number(/\d+/.exec(host)?.[0]))]),
    lookupSrv: async () => pods.map((pod) => ({ host: `pod-${pod}.test`, port, priority: 0, weight: 0 })),
  };
}

const carriers = {
  sockets: {
    make: (bind: string, resolver: Resolver) => socketTransport({ bind, resolver }),
    url: (host: string) => host,
  },
  HTTP: {
    make: (bind: string, resolver: Resolver) => httpTransport({ listen: httpListener({ bind }), resolver }),
    url: (host: string) => `http://${host}/`,
  },
  WebSocket: {
    make: (bind: string, resolver: Resolver) => webSocketTransport({ listen: webSocketListener({ bind }), resolver }),
    url: (host: string) => `ws://${host}/`,
  },
};

describe.each(Object.entries(carriers))('by %s', (_name, { make, url }) => {
  test.each(['A', 'SRV'])('joins all other pods behind %s records', async (records) => {
    const port = await freePort();
    const name = records === 'A' ? url(`peers.test:${port}`) : `srv+${url('_gossip._tcp.peers.test')}`;
    const alone = await start(make(`${ip(9)}:${port}`, names(port, [9])), FIRST_TRY);
    assert.equal(await alone.join(name), 0);
    // Each pod resolves a different one first.
    const orders = [
      [2, 1, 3, 4],
      [1, 2, 4, 3],
      [4, 3, 1, 2],
      [3, 4, 2, 1],
    ];
    const pods = await Promise.all(orders.map((order, i) => start(make(`${ip(i + 1)}:${port}`, names(port, order)))));
    assert.deepEqual(await Promise.all(pods.map((pod) => pod.join(name))), [1, 1, 1, 1]);
    await vi.waitFor(
      () =>
        assert.deepEqual(
          pods.map((pod) => pod.members().length),
          [4, 4, 4, 4],
        ),
      10_000,
    );
  });
});

describe.each(Object.entries(carriers))('by %s', (_name, { make }) => {
  test('finds an unlisted member that restarts without seeds', { timeout: 40_000 }, async () => {
    const port = await freePort();
    const begin = (pod: number) => start(make(`${ip(pod)}:${port}`, names(port, [])));
    const stayed = [await begin(1), await begin(2)];
    const first = await begin(3);
    for (const member of [stayed[1] as Cluster, first]) await member.join((stayed[0] as Cluster).address);
    const seen = (id: string, state: string) => stayed.every((member) => member.member(id)?.state === state);
    await vi.waitFor(() => assert.isTrue(seen(first.id, 'alive')), 5000);
    await first.close();
    await vi.waitFor(() => assert.isTrue(seen(first.id, 'dead')), 15_000);
    const again = await begin(3);
    await vi.waitFor(() => assert.isTrue(seen(again.id, 'alive')), 10_000);
  });
});

test('recognizes itself under any name', async () => {
  const port = await freePort();
  const member = await start(socketTransport({ bind: `0.0.0.0:${port}`, advertise: `127.0.0.1:${port}` }), FIRST_TRY);
  for (const own of [`localhost:${port}`, `:${port}`, `127.0.0.77:${port}`])
    assert.equal(await member.join(own), 0, own);
});

test('reaches a pod whose name has a new address', async () => {
  const port = await freePort();
  let at = ip(3);
  const resolver: Resolver = { lookupIp: async () => [at], lookupSrv: async () => [] };
  const make = () => socketTransport({ bind: `${at}:${port}`, advertise: `pod.test:${port}`, resolver });
  const stayed = await start(socketTransport({ bind: `${ip(1)}:${port}`, resolver }));
  const old = await start(make());
  await old.join(stayed.address);
  await old.leave();
  at = ip(4);
  const moved = await start(make(), FIRST_TRY);
  assert.equal(await moved.join(stayed.address), 1);
  await vi.waitFor(() => assert.equal(stayed.member(moved.id)?.state, 'alive'), 5000);
});
