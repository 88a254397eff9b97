/** `expose`, `disconnect` and `expiresAt` beside members and leaves of the release. */
import { afterEach, expect, test, vi } from 'vitest';
import type { GatewayOptions } from '../../../src/gateway/gateway.js';
import { type Cluster, defineMessage, defineRequest } from '../../../src/index.js';
import type { StoredChange } from '../../../src/modules/store/store.js';
import { code } from '../../support/cluster-harness.js';
import { TRUSTING } from '../../support/trusting.js';
import { bothWays, describeReleases, today, type Version } from './versions.js';

const open: Cluster[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map((cluster) => cluster.close()));
});

const [numbered, hidden] = [defineMessage<string>(129), defineMessage<string>(131)];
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
  return version['./gateway'].createGateway(member, { ...TRUSTING, listen, ...options });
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
  member.on('message', ({ data }) => heard.push(data));
  return heard;
}

await describeReleases('gateways', (released) => {
  test("a leaf's copies of two users survive a rollback", async () => {
    const { url } = await gatewayAt(today, await server(today), { authorize: ({ ticket }) => ({ user: ticket }) });
    const saved: StoredChange[] = [];
    const save = async (change: StoredChange) => void saved.push(change);
    const storage = { open: async () => [...saved], save, close: async () => {} };
    /** @returns the keys that the user sees, before adding this one. */
    const visit = async (version: Version, user: string, key: string) => {
      const transport = version['./transport/websocket'].webSocketTransport({
        gateways: [url],
        ticket: async () => user,
      });
      const leaf = await version['.'].createCluster({ transport });
      open.push(leaf);
      await leaf.join();
      const store = await version['./store'].createStore(leaf, { storage });
      const keys = store.keys().sort();
      await store.set(key, 1);
      await leaf.leave();
      return keys;
    };
    await visit(released, 'ada', 'a1');
    expect([await visit(today, 'ada', 'a2'), await visit(today, 'ben', 'b1')]).toEqual([['a1'], []]);
    expect([await visit(released, 'ada', 'a3'), await visit(released, 'ben', 'b2')]).toEqual([['a1', 'a2'], ['b1']]);
    expect([await visit(today, 'ben', 'b3'), await visit(today, 'ada', 'a4')]).toEqual([
      ['b1', 'b2'],
      ['a1', 'a2', 'a3'],
    ]);
  });

  test.each(bothWays(released))('expose holds for a $name leaf and server', async (own, ofGateway) => {
    const a = await server(ofGateway);
    const peer = await server(own, a);
    const store = await own['./store'].createStore(peer);
    store.set('key', 'server');
    peer.handle(work, () => 'done');
    const { url } = await gatewayAt(ofGateway, a, { expose: [numbered, work, { store: 'default' }] });
    const leaf = await leafOf(own, url);
    expect(leaf.self.tags).not.toContain('worker');
    expect(JSON.stringify(leaf.members())).not.toMatch(/127\.0\.0\.1|private/);
    const copy = await own['./store'].createStore(leaf);
    await soon(() => expect(copy.get('key')).toBe('server'));
    await expect(async () => copy.set('key', 'leaf', { acks: 1 })).rejects.toEqual(code('ERR_REFUSED'));
    await expect(leaf.request(peer.id, defineRequest(132), null)).rejects.toEqual(code('ERR_REFUSED'));
    expect(await leaf.request(peer.id, work, null)).toBe('done');
    const heard = heardBy(leaf);
    peer.broadcast(hidden, 'hidden');
    peer.broadcast(numbered, 'listed');
    await soon(() => expect(heard).toEqual(['listed']));
    expect(store.get('key')).toBe('server');
  });

  test.each(bothWays(released))(
    'a $name leaf renews, and is disconnected beside another gateway',
    async (own, ofGateway) => {
      const a = await server(ofGateway);
      const peer = await server(own, a);
      let admissions = 0;
      const authorize = () => admissions < 2 && { user: 'ada', expiresAt: Date.now() + (admissions++ ? 60_000 : 1500) };
      const gateway = await gatewayAt(ofGateway, a, { expose: [{ leaves: 'none' }], authorize });
      const leaf = await leafOf(own, gateway.url);
      const other = await leafOf(ofGateway, (await gatewayAt(own, peer)).url);
      await soon(() => expect([admissions, a.member(other.id)?.state]).toEqual([2, 'alive']));
      await gateway.disconnect({ user: 'ada' });
      await soon(() => expect(a.member(leaf.id)?.state).toBe('leaving'));
    },
  );
});
