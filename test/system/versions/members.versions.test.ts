/** Members of the release and of today's version in one cluster. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { type Cluster, type ClusterOptions, defineMessage, defineRequest } from '../../../src/index.js';
import type { Election } from '../../../src/modules/election/index.js';
import type { Locks } from '../../../src/modules/lock/index.js';
import type { Store } from '../../../src/modules/store/store.js';
import { untilEvent } from '../../support/contract/until.js';
import { freePort } from '../../support/io/free-port.js';
import { TRUSTING } from '../../support/trusting.js';
import { bothWays, describeReleases, today, type Version } from './versions.js';

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
});

const chat = defineMessage<string>(129);
const double = defineRequest<number, number>(130);

/** A member that handles requests and records messages. */
interface Talker {
  version: Version;
  cluster: Cluster;
  heard: string[];
}

function talker(version: Version, cluster: Cluster): Talker {
  closing.push(() => cluster.close());
  const heard: string[] = [];
  cluster.on(chat, ({ data }) => heard.push(data));
  cluster.handle(double, ({ data }) => data * 2);
  return { version, cluster, heard };
}

async function start(version: Version, options: Partial<ClusterOptions> & { bind?: string } = {}): Promise<Talker> {
  const { bind = '127.0.0.1:0', ...others } = options;
  const transport = version['./transport/socket'].socketTransport({ bind });
  const metadata = { version: version.name };
  const cluster = await version['.'].createCluster({ transport, preset: 'local', metadata, ...others });
  return talker(version, cluster);
}

/** A leaf at the gateway of another version. */
async function startLeaf(version: Version, gateway: string): Promise<Talker> {
  const transport = version['./transport/websocket'].webSocketTransport({ gateways: [gateway] });
  const metadata = { version: version.name };
  const leaf = talker(version, await version['.'].createCluster({ transport, preset: 'local', metadata }));
  await leaf.cluster.join();
  return leaf;
}

async function openGateway({ version, cluster }: Talker): Promise<string> {
  const listen = version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
  return (await version['./gateway'].createGateway(cluster, { ...TRUSTING, listen })).url;
}

const clustersOf = (all: readonly Talker[]) => all.map(({ cluster }) => cluster);

/** Waits until each knows all of them alive, with their metadata. */
function together(all: readonly Talker[]): Promise<void> {
  return untilEvent(clustersOf(all), 'all know all', () =>
    all.every(({ cluster }) =>
      all.every((other) => {
        const seen = cluster.member(other.cluster.id);
        return seen?.state === 'alive' && seen.metadata.version === other.version.name;
      }),
    ),
  );
}

/** Each broadcasts, changes its metadata, and sends a message and a request to every other. */
async function everybodyTalks(all: readonly Talker[]): Promise<void> {
  const work = all.map(async ({ cluster }) => {
    await cluster.broadcast(chat, `all ${cluster.id}`);
    cluster.setMetadata({ said: cluster.id });
    for (const { cluster: other } of all) {
      if (other === cluster) continue;
      await cluster.send(other.id, chat, `one ${cluster.id}`, { reliable: true });
      expect(await cluster.request(other.id, double, 21)).toBe(42);
    }
  });
  await Promise.all(work);
  await untilEvent(clustersOf(all), 'all have heard all', () =>
    all.every(({ cluster, heard }) =>
      all.every(({ cluster: { id } }) => {
        if (id === cluster.id) return true;
        const saidOnce = ['all', 'one'].every((kind) => heard.filter((text) => text === `${kind} ${id}`).length === 1);
        return saidOnce && cluster.member(id)?.metadata.said === id;
      }),
    ),
  );
}

await describeReleases('a released member and one of today', (released) => {
  const O = 'released';
  const N = 'today';
  const orders = [
    [O, O, N, N],
    [O, N, O, N],
    [O, N, N, O],
    [N, O, O, N],
    [N, O, N, O],
    [N, N, O, O],
  ] as const;
  const versionOf = (name: Version['name']) => (name === N ? today : released);

  test.each(orders)('talk to each other when they join as %s, %s, %s, %s', async (...names) => {
    const all: Talker[] = [];
    for (const name of names) {
      const one = await start(versionOf(name));
      // Joins through the previous member, so that each version is both joiner and seed.
      if (all.length > 0) await one.cluster.join((all.at(-1) as Talker).cluster.address);
      all.push(one);
    }
    await together(all);
    await everybodyTalks(all);
    const [first, ...others] = all as [Talker, ...Talker[]];
    await first.cluster.leave();
    await untilEvent(clustersOf(others), 'the first has left', () =>
      others.every(({ cluster }) => cluster.member(first.cluster.id)?.state === 'leaving'),
    );
  });

  test('report an invalid request in both directions', async () => {
    const validate = () => ({ issues: [{ message: 'never valid' }] });
    const strict = defineRequest(131, { request: { '~standard': { version: 1, vendor: 'test', validate } } });
    const all = [await start(released), await start(today)] as const;
    const [old, now] = clustersOf(all) as [Cluster, Cluster];
    await now.join(old.address);
    await together(all);
    for (const [from, to] of [
      [old, now],
      [now, old],
    ] as const) {
      to.handle(strict, () => 1);
      await expect(from.request(to.id, defineRequest(131), 1)).rejects.toMatchObject({ code: 'ERR_INVALID_DATA' });
    }
  });

  test('report an invalid response and a temporary failure in both directions', async () => {
    const validate = () => ({ issues: [{ message: 'never valid' }] });
    const strict = defineRequest(131, { response: { '~standard': { version: 1, vendor: 'test', validate } } });
    const failing = defineRequest(132);
    const all = [await start(released), await start(today)] as const;
    const [old, now] = clustersOf(all) as [Cluster, Cluster];
    await now.join(old.address);
    await together(all);
    for (const [from, to] of [
      [old, now],
      [now, old],
    ] as const) {
      to.handle(strict, () => 1);
      to.handle(failing, () => Promise.reject(new today['.'].GossipError('ERR_TIMEOUT', 'late')));
      await expect(from.request(to.id, strict, 1)).rejects.toMatchObject({ code: 'ERR_INVALID_DATA' });
      await expect(from.request(to.id, failing, 1)).rejects.toMatchObject({ code: 'ERR_HANDLER', temporary: false });
    }
  });

  test('have leaves at each other’s gateways, groups and stores', async () => {
    const old = await start(released, { tags: ['worker'] });
    const now = await start(today, { tags: ['worker'] });
    await now.cluster.join(old.cluster.address);
    const leaves = [await startLeaf(today, await openGateway(old)), await startLeaf(released, await openGateway(now))];
    const all = [old, now, ...leaves];
    await together(all);
    await everybodyTalks(all);

    for (const { version, cluster } of all) {
      const group = version['./group'].createGroup(cluster, { tag: 'worker' });
      expect(new Set([...group].map(({ id }) => id))).toEqual(new Set([old.cluster.id, now.cluster.id]));
    }

    const stores: Store[] = [];
    for (const { version, cluster } of all) stores.push(await version['./store'].createStore(cluster));
    await Promise.all(stores.map((store) => store.whenReady()));
    stores.forEach((store, i) => {
      store.set(`key ${i}`, i);
      store.counter('all').increment(i + 1);
    });
    await expect
      .poll(() => stores.map((store) => [stores.map((_, i) => store.get(`key ${i}`)), store.counter('all').value]))
      .toEqual(stores.map(() => [[0, 1, 2, 3], 10]));
  });

  test.each(bothWays(released))('take over pages from a $name gateway without a gap', async (from, to) => {
    const leaving = await start(from);
    const staying = await start(to);
    await staying.cluster.join(leaving.cluster.address);
    const listen = from['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' });
    const first = await from['./gateway'].createGateway(leaving.cluster, { ...TRUSTING, listen });
    const gateways = [first.url, await openGateway(staying)];
    const leaves: Talker[] = [];
    for (const version of [to, from]) {
      const transport = version['./transport/websocket'].webSocketTransport({ gateways });
      const metadata = { version: version.name };
      leaves.push(talker(version, await version['.'].createCluster({ transport, preset: 'local', metadata })));
      await leaves.at(-1)?.cluster.join();
    }
    const all = [leaving, staying, ...leaves];
    await together(all);
    let hasGap = false;
    for (const { cluster } of leaves) cluster.on('resumed', ({ missedMs }) => (hasGap ||= missedMs > 0));
    await first.close();
    await untilEvent(clustersOf(all), 'both are at the other gateway', () =>
      all.every(({ cluster }) => leaves.every((leaf) => cluster.member(leaf.cluster.id)?.via === staying.cluster.id)),
    );
    await together(all);
    await everybodyTalks(all);
    expect(hasGap).toBe(false);
  });

  test('form one cluster only under the same name', async () => {
    const all = [await start(released, { clusterName: 'shop' }), await start(today, { clusterName: 'shop' })] as const;
    await all[1].cluster.join(all[0].cluster.address);
    await together(all);
    for (const { version, cluster } of all) {
      const other = await start(version === today ? released : today, { clusterName: 'blog' });
      await expect(other.cluster.join(cluster.address)).rejects.toMatchObject({ code: 'ERR_JOIN_REJECTED' });
    }
  });

  test('mix named and unnamed members only with acceptUnnamed', async () => {
    const old = await start(released);
    const named = { clusterName: 'shop' };
    const strict = await start(today, named);
    const refused = {
      code: 'ERR_JOIN_REJECTED',
      message: expect.stringMatching(/^cluster "shop" .* members without a clusterName$/),
    };
    await expect(old.cluster.join(strict.cluster.address)).rejects.toMatchObject(refused);
    await expect(strict.cluster.join(old.cluster.address)).rejects.toMatchObject(refused);
    expect(strict.cluster.members()).toHaveLength(1);
    const transport = today['./transport/websocket'].webSocketTransport({ gateways: [await openGateway(old)] });
    const leaf = talker(today, await today['.'].createCluster({ transport, preset: 'local', ...named }));
    await expect(leaf.cluster.join()).rejects.toMatchObject(refused);
    expect(leaf.cluster.members()).toHaveLength(1);

    const some = [await start(today, { ...named, acceptUnnamed: true }), old, await start(released)];
    await some[0]?.cluster.join(old.cluster.address);
    await some[2]?.cluster.join((some[0] as Talker).cluster.address);
    await together(some);
    await everybodyTalks(some);
    // A released member preserves the name in what it relays.
    const second = await start(today, { ...named, acceptUnnamed: true });
    await second.cluster.join(old.cluster.address);
    await together([...some, second]);
    await expect(strict.cluster.join(second.cluster.address)).resolves.toBe(1);
    await untilEvent([strict.cluster], 'those with a name', () => strict.cluster.members().length === 3);
  });

  test.each(bothWays(released))(
    'replace $name servers one by one, with their files',
    { timeout: 60_000 },
    async (before, after) => {
      const folder = await mkdtemp(join(tmpdir(), 'isogossip-'));
      closing.push(() => rm(folder, { recursive: true, force: true }));
      const places = await Promise.all(
        [0, 1, 2].map(async () => ({ id: crypto.randomUUID(), port: await freePort() })),
      );
      const voters = places.map(({ port }) => `127.0.0.1:${port}`);

      interface Server extends Talker {
        store: Store;
        locks: Locks;
        election: Election;
      }
      const serve = async (version: Version, place: number): Promise<Server> => {
        const one = await start(version, { bind: voters[place] as string, id: places[place]?.id as string });
        await one.cluster.join(voters.filter((address) => address !== one.cluster.address)).catch(() => {});
        const path = (name: string) => join(folder, `${name}-${place}`);
        const { voterFile } = version['./quorum/file'];
        const storage = version['./store/file'].storeFile({ path: path('store') });
        return {
          ...one,
          store: await version['./store'].createStore(one.cluster, { storage }),
          locks: await version['./lock'].createLocks(one.cluster, {
            voters,
            leaseMs: 300,
            storage: voterFile({ path: path('locks') }),
          }),
          election: await version['./election'].createElection(one.cluster, {
            name: 'first',
            voters,
            leaseMs: 300,
            storage: voterFile({ path: path('election') }),
          }),
        };
      };
      const stop = async ({ store, locks, election, cluster }: Server) => {
        await Promise.all([store.close(), locks.close(), election.close()]);
        await cluster.leave();
      };

      const servers = await Promise.all(places.map((_, place) => serve(before, place)));
      let lockToken = 0;
      let leaderToken = 0;
      for (let replaced = 0; replaced <= places.length; replaced++) {
        await together(servers);
        await Promise.all(servers.map(({ store }) => store.whenReady()));
        for (const [place, { locks, store }] of servers.entries()) {
          const lock = await locks.acquire('job', { timeoutMs: 20_000 });
          expect(lock.token).toBeGreaterThan(lockToken);
          lockToken = lock.token;
          store.counter('jobs').increment();
          store.set('latest', `${replaced} ${place}`);
          await lock.release();
        }
        const jobs = (replaced + 1) * servers.length;
        await expect.poll(() => servers.map(({ store }) => store.counter('jobs').value)).toEqual([jobs, jobs, jobs]);
        // All name the same leader.
        await expect
          .poll(() => [...new Set(servers.map(({ election }) => election.leader?.token))], { timeout: 10_000 })
          .toEqual([expect.any(Number)]);
        const token = servers[0]?.election.leader?.token as number;
        expect(token).toBeGreaterThanOrEqual(leaderToken);
        leaderToken = token;
        if (replaced === places.length) break;
        await stop(servers[replaced] as Server);
        servers[replaced] = await serve(after, replaced);
      }
      await Promise.all(servers.map(stop));
    },
  );
});
