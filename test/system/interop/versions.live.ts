/**
 * Tests the differences between versions of the Go library, with a peer of each: reply validation, TCP-only peers, compression over HTTP,
 * times in hashicorp's codec, and requests without a handler.
 */
import { afterEach, expect, test } from 'vitest';
import { msgpackRaw } from '../../../src/codec/msgpack-raw.js';
import { snappy } from '../../../src/compressor/snappy.js';
import { type Cluster, type ClusterOptions, createCluster, defineMessage, defineRequest } from '../../../src/index.js';
import { followGoLeader } from '../../../src/modules/election/go.js';
import { httpTransport } from '../../../src/transport/http/http.js';
import { httpListener } from '../../../src/transport/http/listener.node.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { gossipV1 } from '../../../src/v1.js';
import { createHarness, describeVersions, type Peer } from './harness.js';

const BEARER = 'a token';
const news = defineMessage<number>(140);
const echo = defineRequest<string, string>(130);
/** Long enough to exceed a datagram, and to be compressed. */
const LONG = 'the same words again '.repeat(200);

describeVersions('a Go peer of', (version) => {
  const harness = createHarness();
  const open: Cluster[] = [];
  afterEach(async () => {
    await Promise.all(open.splice(0).map((cluster) => cluster.close()));
    await harness.endAll();
  });

  const ours = async (options: Partial<ClusterOptions> = {}) => {
    const transport = socketTransport({ bind: '127.0.0.1:0' });
    const cluster = await createCluster({ transport, v1: gossipV1(), ...options });
    open.push(cluster);
    return cluster;
  };
  const startGo = (args: readonly string[], join: readonly string[] = []) =>
    harness.startPeer({ kind: 'go', version, args: ['--echo', '130', ...args], join });
  const heard = (peer: Peer, type: number) =>
    peer.events.filter((event) => event.event === 'message' && event.type === type).map(({ data }) => data);

  test('joins with or without UDP, and is refused without delay', async () => {
    const seed = await startGo(['--tcp-only']);
    const cluster = await ours();
    await cluster.join(seed.address);
    // From the start, without any option.
    const numbers = Array.from({ length: 21 }, (_, index) => index);
    for (const number of numbers) cluster.broadcast(news, number);
    await seed.waitUntil('21 broadcasts', () => heard(seed, 140).length === 21);
    expect(heard(seed, 140).sort((a, b) => Number(a) - Number(b))).toEqual(numbers);

    const joiner = await startGo([], [cluster.address]);
    await joiner.waitForMembers([cluster, seed], 'alive');
    await expect.poll(() => cluster.member(joiner.id)?.state, { timeout: 10_000 }).toBe('alive');
    for (const { id } of [seed, joiner]) expect(await cluster.request(id, echo, 'x')).toBe('x');
    const ask = (type: number) =>
      joiner.call({ cmd: 'request', to: cluster.id, type, data: {}, timeoutMs: 20_000 }, 30_000);
    expect(await ask(78)).toMatchObject({ event: 'response', data: { a: false } });
    // The connection is closed, so the peer does not wait for its timeout.
    expect(await ask(200)).toMatchObject({ event: 'error', message: expect.stringMatching(/EOF|closed|reset/) });
  });

  test('works over HTTP with and without compression', async () => {
    const metadata = ['--meta', `about=${LONG.slice(0, 800)}`];
    const http = ['--transport', 'http', '--path', '/gossip', '--bearer', BEARER, '--compressor', 'snappy'];
    const go = await startGo([...http, ...metadata]);
    const transport = httpTransport({
      path: '/gossip',
      bearerToken: BEARER,
      listen: httpListener({ bind: '127.0.0.1:0' }),
    });
    const cluster = await ours({ transport, compressor: snappy() });
    await cluster.join(go.address);
    expect(cluster.member(go.id)?.metadata.about).toHaveLength(800);
    const arrived = new Promise((resolve) => cluster.on(defineMessage<string>(141), ({ data }) => resolve(data)));
    go.send({ cmd: 'send', to: cluster.id, type: 141, data: LONG });
    expect(await arrived).toBe(LONG);
    expect(await cluster.request(go.id, echo, LONG)).toBe(LONG);
  });

  test("decodes hashicorp's times and sees the Go leader", async () => {
    const go = await startGo(['--codec', 'msgpack-raw']);
    const cluster = await ours({ codec: msgpackRaw() });
    await cluster.join(go.address);
    using seen = followGoLeader(cluster);
    const ts = { $time: new Date().toISOString().replace('Z', '123Z') };
    go.send({ cmd: 'broadcast', type: 65, data: { ts, term: 3 } });
    await expect.poll(() => seen.leader, { timeout: 10_000 }).toMatchObject({ member: { id: go.id }, term: 3 });
  });
});
