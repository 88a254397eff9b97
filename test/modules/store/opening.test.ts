/** When `createStore` resolves, and what a storage that fails does to `flush()`, `close()` and `leave()`. */
import { describe, expect, test } from 'vitest';
import { STARTING_MS } from '../../../src/cluster/starting.js';
import { createGateway, type Gateway, type GatewayOptions } from '../../../src/gateway/gateway.js';
import type { Cluster, Member } from '../../../src/index.js';
import { isTemporaryFailure } from '../../../src/messages/request-error.js';
import type { StoredChange } from '../../../src/modules/store/persistence.js';
import { createStore } from '../../../src/modules/store/store.js';
import { createTestCluster } from '../../../src/testing/test-cluster.js';
import { code, Harness, recorder } from '../../support/cluster-harness.js';
import { BrowserDatabase } from './browser-database.js';

const URL = 'wss://a/';

/** A server whose store has a list, and an offline leaf. */
async function site(expose: GatewayOptions['expose'] = [{ store: 'default', write: true }]) {
  const h = new Harness();
  const member = await h.member();
  const server = await createStore(member);
  await server.set('list', ['milk']);
  const gateway = await createGateway(member, { url: URL, authorize: () => true, expose });
  const gateways = new Map([[URL, undefined as unknown as Gateway]]);
  const leaf = await h.leaf(gateways);
  const connect = () => gateways.set(URL, gateway);
  return { h, member, server, leaf, gateways, connect, database: new BrowserDatabase() };
}

/** A storage that keeps its data. */
function fileOf() {
  const log: StoredChange[] = [];
  return { open: async () => [...log], save: async (one: StoredChange) => void log.push(one), close: async () => {} };
}

function diskOf() {
  const disk = {
    isFull: false,
    open: async (): Promise<StoredChange[]> => [],
    async save() {
      if (disk.isFull) throw new Error('ENOSPC');
    },
    close: async () => {},
  };
  return disk;
}

async function isPending(h: Harness, promise: Promise<unknown>, ms: number): Promise<boolean> {
  return Promise.race([promise.then(() => false), h.clock.advance(ms).then(() => true)]);
}

describe('createStore', () => {
  test('waits at an offline leaf until it has the data', async () => {
    const { h, leaf, connect } = await site();
    const list = createStore(leaf).then((store) => store.get('list'));
    expect(await isPending(h, list, 20_000)).toBe(true);
    connect();
    expect(await h.within(list, 30_000)).toEqual(['milk']);
  });

  test.each(['leaves', 'crashes'])('waits at a leaf when the only server with the store %s', async (how) => {
    const h = new Harness();
    const [front, keeper] = await h.pair();
    const saved = await h.within(createStore(keeper, { storage: diskOf() }), 5000);
    await h.within(saved.set('list', ['milk']), 5000);
    await h.clock.advance(STARTING_MS);
    await h.within(how === 'leaves' ? keeper.leave() : keeper.close(), 30_000);
    const leaf = await h.leafAt(front, { expose: [{ store: 'default', write: true }] });
    const opening = createStore(leaf);
    expect(await isPending(h, opening, 30_000)).toBe(true);
    await h.within(createStore(await h.member({ join: 'm0' })), 30_000);
    await h.within(opening, 10_000);
  });

  test('opens at a leaf after a store in memory has left', async () => {
    const h = new Harness();
    const [front, script] = await h.pair();
    await (await h.within(createStore(script), 5000)).set('own', 1);
    await h.clock.advance(STARTING_MS);
    await h.within(script.leave(), 30_000);
    const leaf = await h.leafAt(front, { expose: [{ store: 'default', write: true }] });
    expect((await h.within(createStore(leaf), 5000)).keys()).toEqual([]);
  });

  test('rejects only its own promise if the leaf closes', async () => {
    for (const end of ['close', 'leave'] as const)
      for (const afterMs of [undefined, 0, 3000]) {
        const { h, leaf, database } = await site();
        const opening = createStore(leaf, { name: 'other', storage: database.storage() }).catch((error) => error);
        if (afterMs !== undefined) await h.clock.advance(afterMs);
        await h.within(leaf[end](), 30_000);
        expect(await h.within(opening, 1000)).toEqual(code('ERR_CLOSED'));
      }
  });

  test('opens without future entries, and leave() reports them', async () => {
    const h = new Harness();
    const storage = fileOf();
    let aheadMs = 0;
    const clock = {
      now: () => h.clock.now(),
      schedule: h.clock.schedule.bind(h.clock),
      get epochMs() {
        return h.clock.epochMs + aheadMs;
      },
    };
    const wrong = await h.member({ clock });
    const first = await createStore(wrong, { storage });
    await first.set('list', ['milk']);
    aheadMs = 3_600_000;
    await first.set('beat', 1);
    await wrong.close();
    const [logger, theirs] = [recorder(), recorder()];
    const member = await h.member({ logger });
    await createStore(member, { storage });
    const leaf = await h.leafAt(member, { expose: [{ store: 'default' }] });
    for (const other of [leaf, await h.member({ join: member.address, logger: theirs })])
      expect((await h.within(createStore(other), 10_000)).get('list')).toEqual(['milk']);
    expect(theirs.lines.join()).toMatch(/some entries of \S+ are dated in the future/);
    await h.within(member.leave(), 5000);
    expect(logger.lines.join()).toMatch(/error: .*could not hand over .* 1 entries are dated in the future/);
  });

  test('has the data at a new replica', async () => {
    const { h } = await site();
    const list = createStore(await h.member({ join: 'm0' })).then((store) => store.get('list'));
    expect(await h.within(list, 5000)).toEqual(['milk']);
  });

  test('takes no data from a server that has none yet', async () => {
    const h = new Harness();
    const [old, fresh] = await h.pair();
    const saved = await createStore(await h.member());
    await saved.set('list', ['milk']);
    const disk = Promise.withResolvers<StoredChange[]>();
    void createStore(old, { storage: { ...diskOf(), open: () => disk.promise } });
    const opening = createStore(fresh);
    const list = createStore(await h.leafAt(fresh)).then((store) => store.get('list'));
    expect(await isPending(h, Promise.race([opening, list]), 10_000)).toBe(true);
    expect(fresh.health().reasons.join()).toMatch(/downloading its data from/);
    disk.resolve([{ put: new Map(saved.snapshot().cells.map((cell, n) => [String(n), cell])), drop: [], floor: 0 }]);
    expect(await h.within(list, 20_000)).toEqual(['milk']);
  });

  test.each(['starts', 'opens another store'])('waits at a leaf while its server %s', async (state) => {
    const h = new Harness();
    const member = await h.member();
    const disk = Promise.withResolvers<StoredChange[]>();
    if (state !== 'starts') {
      void createStore(member, { name: 'first', storage: { ...diskOf(), open: () => disk.promise } });
      await h.clock.advance(2 * STARTING_MS);
    }
    const list = createStore(await h.leafAt(member)).then((store) => store.get('list'));
    expect(await isPending(h, list, 3000)).toBe(true);
    disk.resolve([]);
    await (await createStore(member)).set('list', ['milk']);
    expect(await h.within(list, 5000)).toEqual(['milk']);
  });

  test('opens a store that no server keeps after their start', async () => {
    const h = new Harness();
    const store = await h.within(createStore(await h.leafAt(await h.member())), STARTING_MS + 2000);
    expect(store.keys()).toEqual([]);
  });

  test.each(['servers', 'tabs'])('gives empty %s the data of a tab', async (kind) => {
    const h = new Harness();
    const servers = await h.pair();
    const expose: GatewayOptions['expose'] = [{ store: 'default', write: true }, { leaves: true }];
    const gateways = new Map([[URL, await createGateway(servers[0], { url: URL, authorize: () => true, expose })]]);
    const tab = await h.within(createStore(await h.leaf(gateways)), 10_000);
    await tab.set('list', ['milk']);
    const empty = kind === 'servers' ? servers : await Promise.all([1, 2, 3, 4].map(() => h.leaf(gateways)));
    await h.clock.advance(3000);
    const lists = empty.map((one) => createStore(one).then((store) => store.get('list')));
    expect(await h.within(Promise.all(lists), 5000)).toEqual(empty.map(() => ['milk']));
  });

  test('awaits a replica that has just been declared dead', async () => {
    await using cluster = await createTestCluster(2, { logger: {} });
    const [old, fresh] = cluster.members as [Cluster, Cluster];
    await (await createStore(old)).set('list', ['milk']);
    await cluster.advance(STARTING_MS);
    cluster.partition([old], [fresh]);
    const opened: unknown[] = [];
    void createStore(fresh).then((store) => opened.push(store.get('list')));
    await cluster.advance(10_000);
    expect([fresh.member(old.id)?.state, opened]).toEqual(['dead', []]);
    cluster.heal();
    await cluster.advance(10_000);
    expect(opened).toEqual([['milk']]);
  });

  test.each([
    ['serverOnly', { serverOnly: true }],
    ['tag', { tag: 'api' }],
    ['members', { members: ({ tags }: Member) => tags.includes('api') }],
  ])('rejects where the option %s excludes the member', async (option, options) => {
    const h = new Harness();
    const [api, worker] = await h.pair({ tags: ['api'] }, {});
    await createStore(api, options);
    for (const member of [await h.leafAt(api), ...(option === 'serverOnly' ? [] : [worker])])
      await expect(h.within(createStore(member), 8000)).rejects.toEqual(
        code('ERR_REFUSED', RegExp(`option ${option} `)),
      );
  });

  test('rejects if the gateway refuses a store among leaves', async () => {
    const { h, leaf, gateways, connect } = await site([{ leaves: true }]);
    connect();
    const options = { members: ({ via }: Member) => !!via };
    await h.within(createStore(leaf, options), 10_000);
    const second = createStore(await h.leaf(gateways), options);
    await expect(h.within(second, 5000)).rejects.toEqual(code('ERR_REFUSED', /option expose/));
  });

  test('stays pending if the shutdown of the process closes it', async () => {
    const { h, leaf } = await site();
    const opening = createStore(leaf);
    leaf.shell.isExiting = true;
    await h.within(leaf.leave(), 5000);
    expect(await isPending(h, opening, 1000)).toBe(true);
  });

  test('does not open a copy that never had the data', async () => {
    const { h, leaf, gateways, database } = await site();
    const first = createStore(leaf, { storage: database.storage() }).catch((error) => error);
    await h.within(leaf.leave(), 5000);
    expect(await first).toEqual(code('ERR_CLOSED'));
    expect(database.cells.size).toBeGreaterThan(0);
    const second = createStore(await h.leaf(gateways), { storage: database.storage() });
    expect(await isPending(h, second, 10_000)).toBe(true);
  });

  test('rejects and frees the name if the gateway refuses', async () => {
    const { h, leaf, connect } = await site([{ store: 'other' }]);
    connect();
    const refused = code('ERR_REFUSED', /add { store: "default" } to its option expose/);
    for (let n = 0; n < 2; n++) await expect(h.within(createStore(leaf), 10_000)).rejects.toEqual(refused);
  });
});

describe('with a full storage', () => {
  async function full() {
    const world = await site();
    world.connect();
    const store = await world.h.within(createStore(world.leaf, { storage: world.database.storage() }), 10_000);
    await store.flush();
    world.database.isFull = true;
    return { ...world, store };
  }

  test('flush() times out, and it and health() name the cause', async () => {
    const { h, leaf, store, database } = await full();
    await store.set('draft', 1);
    const error = await h.within(store.flush(), 11_000).catch((one) => one);
    expect([error, isTemporaryFailure(error)]).toEqual([code('ERR_TIMEOUT', /quota/), false]);
    expect(leaf.health().reasons.join()).toMatch(/quota/);
    database.isFull = false;
    await h.within(store.flush(), 2000);
    expect(leaf.health().reasons).toEqual([]);
  });

  test.each(['close', 'leave'])('%s() rejects only if a write is lost', async (end) => {
    const outcome = async (isOnline: boolean, writes: boolean) => {
      const { h, member, server, leaf, store } = await full();
      await server.set('remote', 1);
      await h.clock.advance(100);
      if (!isOnline) await member.close();
      await h.clock.advance(100);
      if (writes) await store.set('draft', 1);
      const result = await h.within(end === 'close' ? store.close() : leaf.leave(), 30_000).catch((error) => error);
      expect(leaf.status === 'closed').toBe(end === 'leave');
      return [result, server.get('draft')];
    };
    expect(await outcome(false, true)).toEqual([code('ERR_STORAGE', /1 writes .*quota/), undefined]);
    expect(await outcome(true, true)).toEqual([undefined, 1]);
    expect(await outcome(false, false)).toEqual([undefined, undefined]);
  });
});

describe('with a full disk at a server', () => {
  const lost = code('ERR_STORAGE', /1 writes .*ENOSPC/);

  test.each([
    ['can save', undefined],
    ['cannot save', lost],
    ['leaves', lost],
  ])('leave() depends on a replica that %s', async (state, outcome) => {
    const h = new Harness();
    const [a, b] = await h.pair();
    const [ours, theirs] = [diskOf(), diskOf()];
    const store = await createStore(a, { storage: ours });
    await h.within(createStore(b, state === 'leaves' ? {} : { storage: theirs }), 5000);
    ours.isFull = true;
    theirs.isFull = state === 'cannot save';
    store.set('order', 1).catch(() => {});
    await h.clock.advance(30_000);
    if (state === 'leaves') void b.leave();
    expect(await h.within(a.leave(), 30_000).catch((error) => error)).toEqual(outcome);
  });

  test("leave() rejects for a tab's write", async () => {
    const h = new Harness();
    const [member, storage] = [await h.member(), diskOf()];
    await createStore(member, { storage });
    const leaf = await h.leafAt(member);
    const tab = await h.within(createStore(leaf), 5000);
    storage.isFull = true;
    await tab.set('order', 1);
    await h.within(leaf.leave(), 5000);
    await expect(h.within(member.leave(), 30_000)).rejects.toEqual(lost);
  });
});
