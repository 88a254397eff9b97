/** When `sharedState.load` runs, what a resume sends, and the limits of both. */
import { expect, test, vi } from 'vitest';
import { RequestError } from '../../src/client/index.js';
import { createStore, type Store } from '../../src/modules/store/store.js';
import { addToDigest, DIGEST_WORDS, partBit, SharedState } from '../../src/subscriptions/shared-state.js';
import { SubscriptionState } from '../../src/subscriptions/subscription.js';
import { code } from '../support/cluster-harness.js';
import { type Card, follow, loadedWorld, ownCards, wireOf } from './loaded-world.js';
import { ask, clientWorld, range } from './world.js';

const cards = (count: number, assignee = 'ada') =>
  new Map(range(count).map((at) => [`${assignee} ${at}`, { title: `${at}`.padEnd(100), assignee }]));

test('refreshes during a load cause one later load', async () => {
  const w = await loadedWorld(1);
  const tab = await w.open();
  w.db.ms = () => 500;
  const [{ channels }] = w.servers;
  for (const at of range(20)) {
    w.db.rows.set('a', { title: `${at}` });
    void channels.refresh('room');
    await w.pass(20);
  }
  await w.pass(2000);
  const [, second, third] = w.db.loads.map(({ atMs }) => atMs) as [number, number, number];
  expect([w.db.loads.length, w.db.runningMax, third - second]).toEqual([3, 1, 600]);
  expect(tab.rows).toEqual({ a: { title: '19' } });
});

test('the poll finds a write without a refresh', async () => {
  const w = await loadedWorld(1);
  const tab = await w.open();
  w.db.rows.clear();
  await w.pass(30_000);
  expect([tab.rows, w.db.loads.length]).toEqual([{}, 2]);
});

test("a server's crash makes the others load again", async () => {
  const w = await loadedWorld(2, { pollMs: Infinity });
  const tab = await w.open();
  await w.refresh(1);
  w.db.rows.clear();
  await w.kill(w.servers[1]);
  await w.pass(30_000);
  expect(tab.rows).toEqual({});
});

test('a channel without followers is not loaded, and counts nobody', async () => {
  const w = await loadedWorld(1);
  const tab = await w.open();
  expect(await w.wait(w.servers[0].channels.count('room'))).toEqual({ users: 1, subscriptions: 1 });
  await w.wait(tab.room.unsubscribe());
  await w.refresh();
  await w.pass(100_000);
  expect(w.db.loads.length).toBe(1);
});

test('joining again and again keeps the pause between loads', async () => {
  const w = await loadedWorld(1);
  const client = w.client('ada');
  const room = await w.wait(client.subscribe('room'));
  for (const _ of range(40)) {
    const stop = room.on('state', () => {});
    await w.pass(20);
    stop();
    await w.pass(5);
  }
  expect(w.db.loads.length).toBeLessThanOrEqual(11);
});

test('a failing database gets fewer and fewer loads', async () => {
  const w = await loadedWorld(1);
  w.db.error = new Error('down');
  const tab = await w.open();
  await w.pass(120_000);
  expect([tab.rows, tab.stale]).toEqual([undefined, ['ERR_HANDLER']]);
  expect(w.db.loads.length).toBeLessThan(18);
  w.db.error = undefined;
  await w.pass(15_000);
  expect([tab.rows, tab.room.error]).toEqual([{ a: { title: 'one' } }, undefined]);
});

test.each(['joins', 'refreshes'])("one user's slow %s delay no other user", async (kind) => {
  const w = await loadedWorld(1);
  const slow = () => (w.db.ms = (channel) => (channel.startsWith('slow') ? 1000 : 10));
  if (kind === 'joins') slow();
  const eve = w.client('eve');
  await w.wait(Promise.all(range(100).map((at) => eve.subscribe(`slow ${at}`).then(follow))));
  await w.pass(2000);
  slow();
  for (const at of range(100)) void w.servers[0].channels.refresh(`slow ${at}`);
  expect((await w.open('ada')).rows).toBeDefined();
  // This channel's load waits at the end of Eve's lane.
  const shared = await w.open('ben', 0, 'slow 99');
  await w.pass(1000);
  expect([shared.rows, w.db.runningMax]).toEqual([{ a: { title: 'one' } }, 5]);
});

test.each([
  [undefined, 8],
  [2, 2],
])('with callbacksMax %s, %i loads run at once', async (callbacksMax, expected) => {
  const w = await loadedWorld(1, {}, callbacksMax ? { callbacksMax } : {});
  w.db.ms = () => 200;
  const tabs = await w.wait(Promise.all(range(30).map((at) => w.client(`${at}`).subscribe(`${at}`).then(follow))));
  await w.pass(5000);
  expect([tabs.every(({ rows }) => rows), w.db.runningMax]).toEqual([true, expected]);
});

test('a resume at a current copy needs no load or download', async () => {
  const w = await loadedWorld(2, { filter: ownCards });
  w.db.rows = new Map([...cards(300), ...cards(300, 'ben')]);
  const [tab] = [await w.open('ada', 0), await w.open('ben', 1)];
  tab.route.received.length = w.db.loads.length = 0;
  tab.route.to = 1;
  tab.route.socket.terminate();
  await w.pass(3000);
  expect([tab.route.connections, tab.changes, w.db.loads]).toEqual([2, 1, []]);
  expect(wireOf(tab.route).length).toBeLessThan(300);
});

test('a tab that moves to a lagging copy keeps its rows', async () => {
  const w = await loadedWorld(2, { pollMs: Infinity });
  w.db.rows = cards(300);
  await w.open('ben', 1);
  w.db.rows.set('ada 1', { title: 'new' }).delete('ada 2');
  const tab = await w.open('ada', 0);
  tab.route.received.length = 0;
  tab.route.to = 1;
  tab.route.socket.terminate();
  await w.pass(3000);
  expect([tab.route.connections, tab.changes, wireOf(tab.route).includes('ada 2\0')]).toEqual([2, 1, false]);
  expect(wireOf(tab.route).length).toBeLessThan(4000);
});

test('a resume removes what was deleted or reassigned meanwhile', async () => {
  const w = await loadedWorld(1, { filter: ownCards });
  w.db.rows = cards(300);
  const tab = await w.open();
  tab.route.socket.terminate();
  w.db.rows.set('ada 1', { title: 'HIDDEN', assignee: 'ben' }).delete('ada 2');
  await w.pass(3000);
  expect([Object.keys(tab.rows ?? {}).length, wireOf(tab.route).includes('HIDDEN')]).toEqual([298, false]);
});

test('a digest has new seeds, and shows each difference', () => {
  const state = new SharedState();
  const entries = [{ key: 'ab', value: Uint8Array.of(99, 0) }];
  state.receive({ isFirst: true, isLast: true, entries }, () => 1);
  const remains = (key: string, ...value: number[]) => {
    const digest = new Int32Array((state.digest(Math.random) as Uint8Array).buffer);
    addToDigest(digest, key, Uint8Array.from(value), -1);
    return digest.subarray(0, DIGEST_WORDS - 2).some(Boolean);
  };
  const others = [remains('ab', 99), remains('ab', 99, 1), remains('ab', 99, 0, 0), remains('abc', 0)];
  expect([remains('ab', 99, 0), ...others]).toEqual([false, true, true, true, true]);
  expect(state.digest(Math.random)?.slice(0, 256)).not.toEqual(state.digest(Math.random)?.slice(0, 256));
  expect(new Set(range(1000).map((at) => partBit(`${at}`))).size).toBe(32);
});

test('the hourly authorize runs the filter again', async () => {
  let session = 'ada';
  const authorize = () => ({ user: 'tom', session });
  const w = await loadedWorld(1, { filter: (from, row) => row.assignee === from.session }, { authorize });
  w.db.rows = new Map([...cards(1), ...cards(1, 'ben')]);
  const tab = await w.open();
  session = 'ben';
  await w.pass(3_600_000);
  expect([Object.keys(tab.rows ?? {}), tab.route.connections]).toEqual([['ben 0'], 1]);
});

test("the hourly authorize does not send a store's map again", async () => {
  const sharedState = vi.fn(() => store.map('cards'));
  const w = await clientWorld(1, { sharedState });
  const store: Store = await w.wait(createStore(w.servers[0].cluster, { serverOnly: true, durable: false }));
  await w.wait(store.map('cards').set('key', 1));
  const client = w.client('ada');
  await w.wait(client.subscribe('room').then(follow));
  await w.h.clock.advance(3_600_000);
  expect([sharedState.mock.calls.length, wireOf(client.route).match(/key/g)]).toEqual([2, ['key']]);
});

test("a store's map is followed, filtered and not polled", async () => {
  const load = vi.fn(() => store.map<Card>('cards'));
  const w = await loadedWorld(1, { load, filter: ownCards });
  const create = () => w.wait(createStore(w.servers[0].cluster, { serverOnly: true, durable: false }));
  let store: Store = await create();
  const tabs = [await w.open('ada'), await w.open('ben')];
  await w.wait(store.map<Card>('cards').set('a', { title: 'one', assignee: 'ada' }));
  await w.pass(100_000);
  expect([tabs.map(({ rows }) => rows), load.mock.calls.length]).toEqual([[{ a: { title: 'one' } }, {}], 1]);
  await w.wait(store.close());
  await w.pass();
  expect(tabs[0]?.stale).toEqual(['ERR_HANDLER']);
  store = await create();
  await w.wait(store.map<Card>('cards').set('b', { title: 'two', assignee: 'ben' }));
  await w.pass(15_000);
  expect(tabs.map(({ rows }) => rows)).toEqual([{}, { b: { title: 'two' } }]);
});

test('a key that came and went before its round stays unknown', async () => {
  let changed = (_key: string, _value?: unknown) => {};
  const watch = (handler: typeof changed) => {
    changed = handler;
    return () => {};
  };
  const w = await clientWorld(1, { sharedState: () => ({ entries: () => [['old', 1]], watch }) });
  const client = w.client('ada');
  const tab = await w.wait(client.subscribe('room').then(follow));
  await w.h.clock.advance(100);
  for (const key of ['HIDDEN', 'old']) for (const value of [undefined, 2, undefined]) changed(key, value);
  await w.h.clock.advance(100);
  expect([tab.rows, wireOf(client.route).includes('HIDDEN')]).toEqual([{}, false]);
});

test.each([
  ['ERR_TOO_LARGE', /50000 keys/, () => cards(50_001), {}],
  ['ERR_TOO_LARGE', /33554432 bytes/, () => new Map(range(40).map((at) => [`${at}`, { title: 'x'.repeat(1e6) }])), {}],
  ['ERR_OVERLOADED', /memoryBytesMax/, () => cards(3000), { memoryBytesMax: 100_000 }],
])('a large state gets %s with %s, and recovers', async (expected, message, rows, options) => {
  const w = await loadedWorld(1, {}, options);
  const tab = await w.open();
  w.db.rows = rows();
  await w.refresh();
  expect([tab.room.error, tab.changes]).toEqual([code(expected, message), 1]);
  expect(w.logged()).toMatch(message);
  w.db.rows = new Map();
  await w.pass(4000);
  expect([tab.room.error, tab.rows]).toEqual([undefined, {}]);
});

test('a copy frees its memory soon after its last follower', async () => {
  const w = await loadedWorld(1, {}, { memoryBytesMax: 400_000 });
  w.db.rows = cards(1000);
  const [first, second] = [await w.open('ada', 0, 'a'), await w.open('ada', 0, 'b')];
  expect([first.stale, second.stale]).toEqual([[], ['ERR_OVERLOADED']]);
  await w.wait(first.room.unsubscribe());
  await w.pass(26_000);
  expect(Object.keys(second.rows ?? {}).length).toBe(1000);
});

test("the keys of one user's own sources are limited", async () => {
  const source = { entries: () => cards(2000), watch: () => () => {} };
  const w = await clientWorld(1, { sharedState: () => source, memoryBytesMax: 50_000 });
  const tabs = [];
  for (const user of ['eve', 'eve', 'ada']) {
    tabs.push(await w.wait(w.client(user).subscribe('room').then(follow)));
    await w.h.clock.advance(100);
  }
  expect(tabs.map(({ room }) => room.error)).toEqual([undefined, code('ERR_OVERLOADED', /this user/), undefined]);
  await w.wait(tabs[0]?.room.unsubscribe() as Promise<void>);
  await w.h.clock.advance(15_000);
  expect(tabs[1]?.changes).toBe(1);
});

test.each([
  [[{ id: 'a' }], /rows.map/],
  [{ a: 1 }, /rows.map/],
  [[[1, {}]], /String\(key\)/],
  [
    [
      ['a', {}],
      ['a', {}],
    ],
    /"a" twice/,
  ],
])('the result %j is logged with its cause', async (result, message) => {
  const w = await loadedWorld(1, { load: () => result as never });
  expect((await w.open()).stale).toEqual(['ERR_HANDLER']);
  expect(w.logged()).toMatch(message);
});

test('an asynchronous schema lets no row through', async () => {
  const validate = async (value: unknown) => ({ value });
  const w = await loadedWorld(1, { schema: { '~standard': { version: 1, vendor: 'test', validate } } });
  expect((await w.open()).rows).toEqual({});
  expect(w.logged()).toContain('must be synchronous');
});

test('a filter sees changes that the codec does not', async () => {
  let assignee = 'ada';
  const load = () => new Map([['a', { title: 'one', assignee, toJSON: () => ({ title: 'one' }) }]]);
  const w = await loadedWorld(1, { load, filter: ownCards });
  const tabs = [await w.open('ada'), await w.open('ben')];
  assignee = 'ben';
  await w.refresh();
  tabs.push(await w.open('ada'));
  expect(tabs.map(({ rows }) => rows)).toEqual([{}, { a: { title: 'one' } }, {}]);
});

test('a user who changes channels keeps half of the loads', async () => {
  const w = await loadedWorld(1);
  w.db.ms = () => 8000;
  const eve = w.client('eve');
  for (const name of 'ab') {
    const tabs = await w.wait(Promise.all(range(4).map((at) => eve.subscribe(name + at).then(follow))));
    await w.pass();
    await w.wait(Promise.all(tabs.map(({ room }) => room.unsubscribe())));
  }
  expect(w.db.runningMax).toBe(4);
});

test("one user's channels leave memory for the others", async () => {
  const w = await loadedWorld(1, {}, { memoryBytesMax: 100_000 });
  w.db.rows = cards(100);
  const eve = w.client('eve');
  const tabs = await w.wait(Promise.all(range(30).map((at) => eve.subscribe(`${at}`).then(follow))));
  await w.pass();
  expect([tabs.at(-1)?.room.error, (await w.open('ada')).changes]).toEqual([code('ERR_OVERLOADED', /this user/), 1]);
});

test.each([
  ['a failing database', 8, { error: new Error('down') }],
  ['too many rows', 5, { rows: new Map(range(50_001).map((at) => [`${at}`, { title: '' }])) }],
])('refreshes cause few loads with %s', async (_, loadsMax, fault) => {
  const w = await loadedWorld(1);
  await w.open();
  Object.assign(w.db, fault);
  for (const _ of range(80)) {
    void w.servers[0].channels.refresh('room');
    await w.pass(100);
  }
  expect(w.db.loads.length).toBeLessThanOrEqual(loadsMax);
});

test('tabs hear of a hung database until it responds', async () => {
  const w = await loadedWorld(1);
  const client = w.client('ada');
  const tabs = await w.wait(Promise.all(range(20).map((at) => client.subscribe(`${at}`).then(follow))));
  await w.pass();
  w.db.ms = () => 60_000;
  for (const at of range(20)) void w.servers[0].channels.refresh(`${at}`);
  await w.pass(10_500);
  for (const tab of tabs) expect(tab.stale).toEqual(['ERR_TIMEOUT']);
  client.route.socket.terminate();
  await w.pass(5000);
  expect([client.route.connections, tabs.some(({ stale }) => stale.includes(undefined))]).toEqual([2, false]);
  w.db.ms = () => 10;
  await w.pass(40_000);
  for (const tab of tabs) expect(tab.room.error).toBeUndefined();
});

test('a move to a healthy gateway ends stale', async () => {
  const w = await loadedWorld(1);
  await w.addServer({ sharedState: () => ({ entries: () => [], watch: () => () => {} }) });
  w.db.error = new Error('down');
  const tab = await w.open();
  tab.route.to = 1;
  tab.route.socket.terminate();
  await w.pass(3000);
  expect([tab.stale, tab.rows]).toEqual([['ERR_HANDLER', undefined], {}]);
});

test('only those who would see an invalid row are told', async () => {
  const w = await loadedWorld(1, { filter: ownCards });
  w.db.rows.set('b', { title: null, assignee: 'ben' });
  expect([(await w.open('ada')).stale, (await w.open('ben')).stale]).toEqual([[], ['ERR_INVALID_DATA']]);
});

test('a refusal does not end a tab that joined later', async () => {
  const w = await loadedWorld(1);
  Object.assign(w.db, { error: new RequestError('missing'), ms: () => 1000 });
  const early = await w.open('ada');
  w.db.error = undefined;
  const late = await w.open('ben');
  await w.pass(3000);
  expect([early.room.error?.code, late.stale, late.rows]).toEqual(['missing', [], { a: { title: 'one' } }]);
});

test('responses do not wait for a failing first load', async () => {
  const w = await loadedWorld(1);
  w.servers[0].cluster.handle(ask, () => 'answer');
  w.db.error = new Error('down');
  const { client } = await w.open();
  expect(await w.wait(client.request(ask, null), 100)).toBe('answer');
});

test('a resume costs its user as much as a download', async () => {
  const w = await loadedWorld(1, {}, { limits: { deliveriesPerS: 200 } });
  w.db.rows = new Map(range(20).map((at) => [`${at}`, { title: 'x'.repeat(30_000) }]));
  const tab = await w.open();
  await w.pass(30_000);
  tab.route.socket.terminate();
  w.db.rows.delete('0');
  await w.pass(5000);
  expect([tab.route.connections, tab.changes]).toEqual([2, 1]);
  await w.pass(20_000);
  expect(tab.changes).toBe(2);
});

test('there is no digest while a round waits', async () => {
  const clock = { now: () => 0, schedule: (_ms: number, run: () => void) => run() ?? (() => {}) };
  const state = new SubscriptionState('room', { clock, decode: () => 1 } as never);
  state.subscription.on('state', () => {});
  state.ready({ epoch: 1, time: 1 }, []);
  const round = { isFirst: true, isLast: true, entries: [{ key: 'a', value: Uint8Array.of(1) }] };
  state.sharedState(round);
  await vi.waitFor(() => expect(state.digest(Math.random)).toBeDefined());
  state.sharedState(round);
  expect(state.digest(Math.random)).toBeUndefined();
});

test("refreshes do not fill a server's queue of early messages", async () => {
  const w = await loadedWorld(1);
  const [{ channels }] = w.servers;
  const own = await w.wait(channels.subscribe('room'));
  await w.wait(Promise.all(range(2000).map(() => channels.refresh('room'))));
  const gap = vi.fn();
  own.on('gap', gap);
  await w.pass();
  expect(gap).not.toHaveBeenCalled();
});

test('leaving during each load gains a user no memory', async () => {
  const w = await loadedWorld(1, {}, { memoryBytesMax: 100_000 });
  Object.assign(w.db, { rows: cards(100), ms: () => 100 });
  const eve = w.client('eve');
  const rooms = await w.wait(Promise.all(range(4).map((at) => eve.subscribe(`${at}`))));
  const stops = rooms.map((room) => room.on('state', () => {}));
  await w.pass(50);
  for (const stop of stops) stop();
  await w.pass();
  const tabs = rooms.map(follow);
  await w.pass(1000);
  expect(tabs.flatMap(({ stale }) => stale)).toEqual(['ERR_OVERLOADED']);
});

test("a channel of several users counts against nobody's share", async () => {
  const w = await loadedWorld(1, {}, { memoryBytesMax: 100_000 });
  const tabs = [await w.open('ada'), await w.open('ben')];
  w.db.rows = cards(1000);
  await w.refresh();
  for (const tab of tabs) expect([tab.stale, tab.changes]).toEqual([[], 2]);
});

test('an invalid row lets no response overtake a resume', async () => {
  const w = await loadedWorld(1);
  const [{ cluster, channels }] = w.servers;
  w.db.rows.set('b', { title: null });
  cluster.handle(ask, () => {
    w.db.rows.set('a', { title: 'new' });
    return channels.refresh('room');
  });
  const tab = await w.open();
  await w.wait(tab.client.reconnect());
  tab.route.socket.terminate();
  await w.h.until(() => tab.client.status !== 'connected' || tab.route.connections > 2, 1000);
  expect(await w.wait(tab.client.request(ask, null).then(() => tab.rows))).toEqual({ a: { title: 'new' } });
});

test('an unchanged invalid row is validated again', async () => {
  let isValid = false;
  const validate = () => (isValid ? { value: 1 } : { issues: [{ message: 'in the future' }] });
  const w = await loadedWorld(1, { schema: { '~standard': { version: 1, vendor: 'test', validate } } });
  const tab = await w.open();
  isValid = true;
  await w.refresh();
  expect([tab.rows, tab.stale]).toEqual([{ a: 1 }, ['ERR_INVALID_DATA', undefined]]);
});

test('a report that crosses a remount is taken back', async () => {
  const w = await loadedWorld(1);
  const client = w.client('ada');
  const room = await w.wait(client.subscribe('room'));
  const stop = room.on('state', () => {});
  await w.pass();
  client.route.socket.hold();
  w.db.error = new Error('down');
  await w.refresh();
  w.db.error = undefined;
  stop();
  const tab = follow(room);
  client.route.socket.release();
  await w.pass(3000);
  expect([tab.stale, room.error]).toEqual([['ERR_HANDLER', undefined], undefined]);
});

test('a new tab is not told of a failure that is over', async () => {
  const w = await loadedWorld(1);
  w.db.error = new Error('down');
  await w.wait((await w.open()).room.unsubscribe());
  w.db.error = undefined;
  await w.pass(3000);
  expect((await w.open()).stale).toEqual([]);
});

test('a filter sees a change in a property of an array', async () => {
  const secret = Object.assign([1], { isPublic: true });
  const load = () => new Map([['a', { title: 'one', secret }]]);
  const w = await loadedWorld(1, { load, filter: (_from, row) => (row.secret as typeof secret).isPublic });
  const tab = await w.open();
  secret.isPublic = false;
  await w.refresh();
  expect([tab.changes, tab.rows]).toEqual([2, {}]);
});
