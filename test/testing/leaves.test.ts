import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { json } from '../../src/codec/json.js';
import { createGateway, type GatewayOptions } from '../../src/gateway/gateway.js';
import { type Cluster, defineRequest } from '../../src/index.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { createTestCluster, type TestLeafOptions, type TestMemberOptions } from '../../src/testing/index.js';

const double = defineRequest<number, number>('double');
const logger = { debug() {}, info() {}, warn() {}, error() {} };

async function start(size = 1, options: TestMemberOptions = {}, rules: GatewayOptions = {}) {
  const cluster = await createTestCluster(size, options);
  onTestFinished(() => cluster.close());
  const expose = [double, { store: 'default', write: true }, { locks: 'locks' }];
  const gateways = await Promise.all(
    cluster.members.map((member) => {
      member.handle(double, ({ data }) => 2 * data);
      return createGateway(member, { authorize: () => true, url: 'ws://localhost/', expose, ...rules });
    }),
  );
  const open = async (own: TestLeafOptions = {}) => {
    const leaf = await cluster.addLeaf(gateways, { logger, ...own });
    await cluster.advance(1000);
    return leaf;
  };
  return { ...cluster, server: cluster.members[0] as Cluster, gateways, open };
}

afterEach(() => void vi.useRealTimers());

test('a leaf takes member options, a ticket and headers', async () => {
  const { server, members, open } = await start(
    1,
    {},
    { authorize: ({ ticket, cookie }) => ({ user: cookie('session'), tags: [String(ticket)] }) },
  );
  const leaf = await open({ metadata: { seat: 3 }, ticket: async () => 'red', headers: { cookie: 'session=ada' } });
  expect(server.member(leaf.id)).toMatchObject({ user: 'ada', tags: ['red', 'user=ada'], metadata: { seat: 3 } });
  expect(members).toEqual([server]);
});

test('a leaf inherits the codec, unless it has its own', async () => {
  const { server, open, add } = await start(1, { clusterName: 'shop', codec: json(), tags: ['api'] });
  await add({ codec: json() });
  const leaf = await open();
  expect(await leaf.request(server.id, double, 21)).toBe(42);
  expect(leaf.shell.options).toMatchObject({ clusterName: '', codec: server.shell.options.codec, tags: [] });
  const codec = json();
  const stranger = await open({ clusterName: 'bank', codec });
  expect(stranger.shell.options.codec).toBe(codec);
  expect(server.member(stranger.id)).toBeUndefined();
});

test('a partitioned leaf is offline until the heal', async () => {
  const { server, open, partition, heal, advance } = await start();
  const leaves = [await open(), await open()];
  const states = () => leaves.map(({ id }) => server.member(id)?.state);
  partition(leaves.slice(0, 1));
  await advance(30_000);
  expect(states()).toEqual(['dead', 'alive']);
  heal();
  await advance(30_000);
  expect(states()).toEqual(['alive', 'alive']);
});

test('a crashed leaf is dead, unlike one that leaves', async () => {
  const { server, open, crash, heal, advance } = await start();
  const [crashed, leaving] = [await open(), await open()];
  await crash(crashed);
  expect(crashed.closed.aborted).toBe(true);
  heal();
  await Promise.all([leaving.leave(), advance(20_000)]);
  expect([crashed, leaving].map(({ id }) => server.member(id)?.state)).toEqual(['dead', 'leaving']);
});

test('the gateway of a crashed leaf sees a broken connection', async () => {
  const { gateways, addLeaf, crash, advance } = await start();
  const codes: unknown[] = [];
  const leaf = await addLeaf({
    accept(socket, info) {
      socket.addEventListener('close', ({ code }) => codes.push(code));
      gateways[0]?.accept(socket, info);
    },
  });
  await leaf.join();
  await Promise.all([crash(leaf), advance(0)]);
  expect(codes).toEqual([1006]);
});

test.each(['crashes', 'leaves'])('a leaf moves on when its gateway %s', async (how) => {
  const { members, open, crash, advance } = await start(3);
  const leaf = await open();
  const last = members[2] as Cluster;
  for (const member of members.slice(0, 2))
    await Promise.all([how === 'crashes' ? crash(member) : member.leave(), advance(30_000)]);
  expect(await leaf.request(last.id, double, 2)).toBe(4);
});

test("advance expires the keys in a leaf's store", async () => {
  const { server, open, partition, advance } = await start();
  const replica = await createStore(server);
  const leaf = await open();
  const store = await createStore(leaf);
  await Promise.all([store.set('vote', 5, { ttlMs: 60_000 }), advance(5000)]);
  partition(leaf);
  expect([store.get('vote'), replica.get('vote')]).toEqual([5, 5]);
  await advance(60_000);
  expect([store.get('vote'), replica.get('vote')]).toEqual([undefined, undefined]);
});

test("advance renews a leaf's lock, and ends it offline", async () => {
  const { server, open, partition, advance } = await start();
  const voters = [server.id];
  await createLocks(server, { voters });
  const leaf = await open();
  const locks = await createLocks(leaf, { voters });
  await advance(10_000);
  const [lock] = await Promise.all([locks.acquire('seat'), advance(60_000)]);
  expect(lock.signal.aborted).toBe(false);
  partition(leaf);
  await advance(16_000);
  expect(lock.signal.aborted).toBe(true);
});

test('a leaf joins under paused fake timers in 1970', async () => {
  vi.useFakeTimers({ now: 0 });
  const { server, gateways, addLeaf, close } = await start();
  const leaf = await addLeaf(gateways);
  await leaf.join();
  expect(await leaf.request(server.id, double, 1)).toBe(2);
  await createStore(server);
  await (await createStore(leaf)).set('vote', 5);
  await close();
  expect(vi.getTimerCount()).toBe(0);
});

test('close ends all leaves, also one that is starting', async () => {
  const { gateways, open, addLeaf, close } = await start();
  const leaves = [open(), addLeaf(gateways)];
  await leaves[0];
  leaves.push(addLeaf(gateways));
  await close();
  expect((await Promise.all(leaves)).map(({ closed }) => closed.aborted)).toEqual([true, true, true]);
  await expect(addLeaf(gateways)).rejects.toMatchObject({ code: 'ERR_CLOSED' });
});

test('wrong arguments reject with their cause', async () => {
  const { server, gateways, addLeaf, connect, crash } = await start();
  await expect(addLeaf(server as never)).rejects.toThrow(/gateway\.accept/);
  await expect(addLeaf([])).rejects.toThrow(/gateways must be a non-empty/);
  await expect(addLeaf(gateways, { tikket: 'red' } as never)).rejects.toThrow(/tikket/);
  await expect(crash(connect(gateways) as never)).rejects.toThrow(/not a member/);
});
