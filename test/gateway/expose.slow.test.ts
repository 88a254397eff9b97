/** The option `expose`, with real leaves. */

import { describe, expect, test } from 'vitest';
import { createGateway, type Exposed, type GatewayOptions } from '../../src/gateway/gateway.js';
import { type Cluster, defineMessage, defineRequest } from '../../src/index.js';
import { createElection } from '../../src/modules/election/index.js';
import { createLocks } from '../../src/modules/lock/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { alone, code, recorder } from '../support/cluster-harness.js';
import { savedCopy } from '../support/saved-copy.js';
import { gatewayWorld } from './world.js';

const chat = defineMessage<string>('chat');
const secret = defineMessage<string>('secret');
const order = defineRequest<number, number>('order');
const REFUSED = code('ERR_REFUSED');

/** Two gateways. A leaf's ticket is its only tag. */
async function exposing(expose: Exposed[], options: GatewayOptions = {}) {
  const authorize = ({ ticket }: { ticket: string }) => (ticket ? { tags: [ticket] } : true);
  const world = await gatewayWorld(
    { expose: [...expose, { leaves: 'none' }], authorize, ...options },
    { metadata: { dsn: 'private' } },
  );
  const tab = async (ticket = '', leafOptions = {}) => {
    const { leaf, join } = await world.leaf(ticket, leafOptions);
    await join();
    await world.h.clock.advance(300);
    return leaf;
  };
  return { ...world, tab, run: <T>(call: Promise<T>) => world.h.within(call, 15_000) };
}

function heardBy(member: Cluster): unknown[] {
  const heard: unknown[] = [];
  member.on('message', ({ data }) => heard.push(data));
  return heard;
}

describe('types', () => {
  test('a leaf calls only the listed requests', async () => {
    const { b, tab, run } = await exposing([order]);
    const other = defineRequest<number, number>('other');
    for (const type of [order, other]) b.handle(type, ({ data }) => data + 1);
    const leaf = await tab();
    expect(await run(leaf.request(b.id, order, 1))).toBe(2);
    await expect(run(leaf.request(b.id, other, 1))).rejects.toEqual(REFUSED);
  });

  test('a leaf receives only the listed messages', async () => {
    const { h, b, tab, run } = await exposing([{ message: chat, receiveOnly: true }]);
    const leaf = await tab();
    const heard = heardBy(leaf);
    for (const type of [secret, chat]) {
      await run(b.broadcast(type, `${type.name} to all`));
      await run(b.send(leaf.id, type, `${type.name} to one`));
    }
    await h.clock.advance(500);
    expect(heard).toEqual(['chat to all', 'chat to one']);
  });

  test.each([
    [{}, []],
    [{ broadcast: true }, ['broadcast']],
    [{ direct: true }, ['direct']],
  ])('%j lets a leaf send %j', async (flags, wanted) => {
    const { b, tab, run } = await exposing([{ message: chat, ...flags }]);
    const leaf = await tab();
    const heard = heardBy(b);
    const results = await run(Promise.allSettled([leaf.broadcast(chat, 'broadcast'), leaf.send(b.id, chat, 'direct')]));
    expect(heard).toEqual(wanted);
    expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(wanted.length);
  });

  test('a server calls a leaf only with a receive-only request', async () => {
    const confirm = defineRequest<number, number>('confirm');
    const { b, tab, run } = await exposing([order, { request: confirm, receiveOnly: true }]);
    const leaf = await tab();
    for (const type of [order, confirm]) for (const one of [leaf, b]) one.handle(type, () => 7);
    expect(await run(b.request(leaf.id, confirm, 0))).toBe(7);
    await expect(run(b.request(leaf.id, order, 0))).rejects.toEqual(REFUSED);
    await expect(run(leaf.request(b.id, confirm, 0))).rejects.toEqual(REFUSED);
  });

  test('leaves call each other with direct, within their view', async () => {
    const { tab, run } = await exposing([{ request: order, direct: true }, { leaves: 'same-tag' }]);
    const [ann, bob] = [await tab('red'), await tab('red')];
    bob.handle(order, () => 7);
    expect(await run(ann.request(bob.id, order, 0))).toBe(7);
  });

  test('limits and the policy can name types', async () => {
    const names: unknown[] = [];
    const { b, tab, run } = await exposing([order, defineRequest('other')], {
      limits: { types: ['order'] },
      policy: { send: (_, { name }) => names.push(name) > 0 },
    });
    b.handle(order, () => 7);
    const leaf = await tab();
    expect(await run(leaf.request(b.id, order, 0))).toBe(7);
    await expect(run(leaf.request(b.id, defineRequest('other'), 0))).rejects.toEqual(REFUSED);
    expect(names).toEqual(['order']);
  });
});

describe('members', () => {
  test('only authorize assigns tags', async () => {
    const { b, tab } = await exposing([]);
    const leaf = await tab('', { tags: ['worker'] });
    expect([leaf.self.tags, b.member(leaf.id)?.tags]).toEqual([[], []]);
  });

  test('addresses and metadata of servers are hidden, also changes', async () => {
    const { h, a, b, client } = await exposing([]);
    const { got } = await client();
    const before = got.length;
    b.setMetadata({ load: 1 });
    await h.clock.advance(500);
    const once = got.length;
    b.setMetadata({ load: 2 });
    await h.clock.advance(500);
    expect(got.length).toBe(once);
    expect(once - before).toBeLessThanOrEqual(1);
    const text = JSON.stringify(got, (_, value) => (typeof value === 'bigint' ? '' : value));
    for (const id of [a.id, b.id]) expect(text).toContain(id);
    expect(text.match(/.{0,20}(private|"load|"m0"|"m1"|wss:).{0,20}/)?.[0]).toBeUndefined();
  });

  test('serverMetadata shows only the listed keys', async () => {
    const { h, b, tab } = await exposing([{ serverMetadata: ['region'] }]);
    const leaf = await tab();
    for (const region of ['eu', 'us', undefined]) {
      b.setMetadata({ region });
      await h.clock.advance(1000);
      expect(leaf.member(b.id)?.metadata).toEqual({ region });
    }
  });

  test.each([
    [[], 0],
    [[{ leaves: 'same-tag' }], 1],
    [[{ leaves: true }], 2],
  ] as [Exposed[], number][])('with %j a leaf sees and hears %i others', async (entries, count) => {
    const { h, tab, run } = await exposing([{ message: chat, broadcast: true }, ...entries]);
    const [first, leaf, last] = [await tab('blue'), await tab('red'), await tab('red')];
    const heard = heardBy(leaf);
    for (const one of [last, first]) await run(one.broadcast(chat, one.id));
    const wanted = [last.id, first.id].slice(0, count);
    const others = () => leaf.members({ state: 'alive' }).filter(({ via, id }) => via && id !== leaf.id);
    expect(new Set(others().map(({ id }) => id))).toEqual(new Set(wanted));
    expect(heard).toEqual(wanted);
    await run(Promise.all([first.leave(), last.leave()]));
    await h.clock.advance(500);
    expect(others()).toEqual([]);
  });

  test('a leaf receives no removals of hidden members', async () => {
    const { h, a, client } = await exposing([]);
    const [one, other] = [await client(), await client()];
    other.end();
    await h.clock.advance(500);
    a.forget(other.id);
    await h.clock.advance(500);
    expect(one.got.filter(({ type }) => type === 'forgotten')).toEqual([]);
  });
});

describe('stores', () => {
  test.each([
    [[], undefined, 'server'],
    [[{ store: 'other', write: true }], undefined, 'server'],
    [[{ store: 'default' }], 'server', 'server'],
    [[{ store: 'default', write: true }], 'server', 'leaf'],
  ] as [Exposed[], unknown, string][])(
    'with %j a leaf reads %s and the server keeps %s',
    async (expose, read, kept) => {
      const { h, b, tab } = await exposing(expose);
      const store = await createStore(b);
      store.set('old', 'server');
      const copy = await createStore(await tab(), { storage: savedCopy() });
      await h.clock.advance(2000);
      store.set('new', 'server');
      await h.clock.advance(500);
      expect([copy.get('old'), copy.get('new')]).toEqual([read, read]);
      // A copy that has not synced yet does not know that it may only read.
      await copy.close();
      const early = await createStore(await tab(), { storage: savedCopy() });
      early.set('old', 'leaf', { acks: 1 }).catch(() => {});
      await h.clock.advance(40_000);
      expect(store.get('old')).toBe(kept);
    },
  );

  test('a reading leaf is no replica, and catches up on deletions', async () => {
    const { h, b, gateways, leaf: start, run } = await exposing([{ store: 'default' }], { resumeMs: 0 });
    const { leaf, link, join } = await start();
    await join();
    const store = await createStore(b);
    store.set('key', 1);
    const copy = await createStore(leaf);
    await run(Promise.all([copy.whenReady(), store.whenReady()]));
    await h.until(() => copy.get('key') === 1, 15_000);
    link.to = undefined;
    link.socket?.terminate();
    store.delete('key');
    await h.clock.advance(3000);
    link.to = gateways[0];
    await h.until(() => copy.get('key') === undefined, 30_000);
    expect(store.stats().replicas).toBe(1);
  });

  test('a leaf logs which entry its store needs', async () => {
    const { h, b, tab } = await exposing([]);
    await createStore(b, { name: 'board' });
    const logger = recorder();
    await createStore(await tab('', { logger }), { name: 'board', storage: savedCopy() });
    await h.clock.advance(30_000);
    expect(logger.lines.filter((line) => line.includes('{ store: "board" }'))).toHaveLength(1);
  });

  test.each([[{}], [{ expose: [{ store: 'default', write: true }] }]])('serverOnly overrides %j', async (options) => {
    const { h, b, leaf: start } = await gatewayWorld(options);
    const third = await h.member();
    await h.within(third.join('m0'), 5000);
    const [store, replica] = [
      await createStore(b, { serverOnly: true }),
      await createStore(third, { serverOnly: true }),
    ];
    const { leaf, join } = await start();
    await join();
    await expect(createStore(leaf, { serverOnly: true })).rejects.toEqual(code('ERR_OPTION'));
    const copy = await createStore(leaf, { storage: savedCopy() });
    await h.clock.advance(1000);
    store.set('server', 1);
    copy.set('leaf', 1, { acks: 1 }).catch(() => {});
    await h.clock.advance(40_000);
    expect([store.keys(), replica.keys(), copy.keys()]).toEqual([['server'], ['server'], ['leaf']]);
  });
});

describe('locks and elections', () => {
  test('a leaf takes and awaits only the listed locks', async () => {
    const voters = ['m1'];
    const { h, b, tab, run } = await exposing([{ locks: 'tabs', voters }]);
    const leaf = await tab();
    const open = (member: Cluster, name: string) => run(createLocks(member, { name, voters, clock: h.clock }));
    const [ofServer] = [await open(b, 'tabs'), await open(b, 'billing')];
    const [tabs, billing] = [await open(leaf, 'tabs'), await open(leaf, 'billing')];
    const held = await run(ofServer.acquire('x'));
    const waiting = tabs.acquire('x');
    await h.clock.advance(500);
    await run(held.release());
    expect((await h.within(waiting, 500)).token).toBeGreaterThan(held.token);
    await expect(run(billing.acquire('x', { timeoutMs: 5000 }))).rejects.toBeInstanceOf(Error);
    expect(leaf.members().filter(({ id, address }) => id !== address)).toMatchObject([{ address: 'm1' }]);
  });

  test('a leaf observes only the listed elections', async () => {
    const { h, b, tab, run } = await exposing([{ election: 'open' }]);
    const leaf = await tab();
    const elect = (member: Cluster, name: string) =>
      run(createElection(member, { name, voters: [b.id], clock: h.clock }));
    for (const name of ['open', 'closed']) await elect(b, name);
    const [open, closed] = [await elect(leaf, 'open'), await elect(leaf, 'closed')];
    await h.clock.advance(10_000);
    expect([open.leader?.member?.id, closed.leader]).toEqual([b.id, undefined]);
  });
});

describe('the option', () => {
  test.each<['*' | Exposed[], number]>([
    ['*', 0],
    [[{ leaves: 'none' }], 1],
  ])('%j gives gateway.exposeSet %i', async (expose, exposeSet) => {
    const [h, member] = await alone();
    await h.leafAt(member, { expose });
    expect(member.stats()).toMatchObject({ 'gateway.running': 1, 'gateway.leaves': 1, 'gateway.exposeSet': exposeSet });
  });

  test.each([
    ['chat', /expose\[0\] must be the result of defineMessage/],
    [129, /expose\[0\] must be/],
    [null, /expose\[0\] must be/],
    [{ type: 104 }, /expose\[0\] must be/],
    [{ message: order }, /message must be the result of defineMessage/],
    [{ message: chat, brodcast: true }, /did you mean broadcast/],
    [{ message: chat, receiveOnly: true, direct: true }, /cannot combine/],
    [{ store: 'a', write: 'no' }, /write is the string/],
    [{ leaves: 'some' }, /true, 'same-tag' or 'none'/],
  ])('rejects the entry %j', async (entry, message) => {
    const [, member] = await alone();
    const gateway = createGateway(member, { authorize: () => true, url: 'wss://a/', expose: [entry as never] });
    await expect(gateway).rejects.toEqual(code('ERR_OPTION', message));
  });
});
