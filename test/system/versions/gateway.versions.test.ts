/** Names, `expose`, `disconnect` and `expiresAt` beside members and leaves of each release. */
import { afterEach, expect, test, vi } from 'vitest';
import type { GatewayOptions } from '../../../src/gateway/gateway.js';
import { type Cluster, defineMessage, defineRequest, RequestError } from '../../../src/index.js';
import { code } from '../../support/cluster-harness.js';
import { describeReleases, isEarly, today, type Version } from './versions.js';

const open: Cluster[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map((cluster) => cluster.close()));
});

const [numbered, hidden, named] = [
  defineMessage<string>(129),
  defineMessage<string>(131),
  defineMessage<string>('chat'),
];
const work = defineRequest<null, string>(130);
const soon = (check: () => void) => vi.waitFor(check, 10_000);

async function server(version: Version, seed?: Cluster): Promise<Cluster> {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, metadata: { dsn: 'private' } });
  open.push(cluster);
  if (seed) await cluster.join(seed.address);
  await soon(() => expect((seed ?? cluster).member(cluster.id)).toBeDefined());
  return cluster;
}

function gatewayAt(version: Version, member: Cluster, options: GatewayOptions = {}) {
  const listen = version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
  return version['./gateway'].createGateway(member, { listen, ...options });
}

async function leafOf(version: Version, url: string): Promise<Cluster> {
  const transport = version['./transport/websocket'].webSocketTransport({ gateways: [url] });
  const leaf = await version['.'].createCluster({ transport, tags: ['worker'] });
  open.push(leaf);
  await leaf.join();
  return leaf;
}

function heardBy(member: Cluster): unknown[] {
  const heard: unknown[] = [];
  // Version 0.1.0 (6565b9f) also emits the messages of modules.
  member.on('message', ({ type, data }) => type >= 120 && heard.push(data));
  return heard;
}

await describeReleases('gateways and names', (released) => {
  test.runIf(isEarly(released))('a released member relays names but cannot be addressed by them', async () => {
    const a = await server(today);
    const old = await server(released, a);
    const leaf = await leafOf(today, (await gatewayAt(released, old)).url);
    const [atOld, atLeaf] = [heardBy(old), heardBy(leaf)];
    await a.broadcast(named, 'named');
    await a.broadcast(numbered, 'numbered');
    await soon(() => expect([atOld, atLeaf]).toEqual([['numbered'], ['named', 'numbered']]));
    const error = code('ERR_NO_HANDLER', /older version.*"chat".*number/);
    await expect(a.send(old.id, named, '')).rejects.toEqual(error);
    await expect(a.request(old.id, defineRequest('chat'), '')).rejects.toEqual(error);
    a.handle(work, () => Promise.reject(new RequestError('NOT_FOUND')));
    await expect(old.request(a.id, work, null)).rejects.toEqual(code('ERR_HANDLER'));
  });

  test('expose holds for a released leaf and a released server', async () => {
    const a = await server(today);
    const old = await server(released, a);
    const store = await released['./store'].createStore(old);
    store.set('key', 'server');
    old.handle(work, () => 'done');
    const { url } = await gatewayAt(today, a, { expose: [numbered, work, { store: 'default' }] });
    const leaf = await leafOf(released, url);
    expect(leaf.self.tags).not.toContain('worker');
    expect(JSON.stringify(leaf.members())).not.toMatch(/127\.0\.0\.1|private/);
    const copy = await released['./store'].createStore(leaf);
    await soon(() => expect(copy.get('key')).toBe('server'));
    await expect(copy.set('key', 'leaf', { acks: 1, timeoutMs: 300 })).rejects.toEqual(code('ERR_TIMEOUT'));
    await expect(leaf.request(old.id, defineRequest(132), null)).rejects.toEqual(code('ERR_REFUSED'));
    expect(await leaf.request(old.id, work, null)).toBe('done');
    const heard = heardBy(leaf);
    old.broadcast(hidden, 'hidden');
    old.broadcast(numbered, 'listed');
    await soon(() => expect(heard).toEqual(['listed']));
    expect(store.get('key')).toBe('server');
  });

  test('a released leaf renews, and disconnect names a gateway before 0.2.0', async () => {
    const a = await server(today);
    const old = await server(released, a);
    let admissions = 0;
    const authorize = () => admissions < 2 && { user: 'ada', expiresAt: Date.now() + (admissions++ ? 60_000 : 1500) };
    const gateway = await gatewayAt(today, a, { expose: [], authorize });
    const leaf = await leafOf(released, gateway.url);
    const other = await leafOf(today, (await gatewayAt(released, old)).url);
    await soon(() => expect([admissions, a.member(other.id)?.state]).toEqual([2, 'alive']));
    const disconnected = gateway.disconnect({ user: 'ada' });
    if (isEarly(released)) await expect(disconnected).rejects.toEqual(code('ERR_UNREACHABLE', new RegExp(old.id)));
    else await disconnected;
    await soon(() => expect(a.member(leaf.id)?.state).toBe('leaving'));
  });
});
