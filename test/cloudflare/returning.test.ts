/** Presence, counts and gateway events across the sleep of a room. */
import { expect, test } from 'vitest';
import { Returning } from '../../src/cloudflare/returning.js';
import { VirtualClock } from '../support/virtual-clock.js';
import { ask, chat, roomWorld } from './world.js';

test('a new visitor sees the sleeping users at once', async () => {
  const w = roomWorld();
  const [ada] = [await w.tab('ada', {}, { delayMs: 100 })];
  ada.room.setPresence(7);
  await w.sleep();
  const room = await w.wait(w.client('cy').subscribe('room', { presence: 0 }));
  expect(room.users().get('ada')).toEqual([7]);
  await w.sleep();
  expect([room.users().get('ada'), w.seen.events.slice(2)]).toEqual([[7], ['connected cy', 'subscribed cy']]);
});

test('the request that wakes it counts the slower tabs', async () => {
  const w = roomWorld(({ channels }) => ({
    setup: ({ cluster }) => cluster.handle(ask, () => Promise.all([channels.count('room'), channels.isOnline('cy')])),
  }));
  const ada = await w.tab('ada');
  for (const user of ['ben', 'cy']) await w.tab(user, {}, { delayMs: 100 });
  await w.sleep();
  const expected = [{ users: 3, subscriptions: 3 }, true];
  expect(await w.wait(ada.client.request(ask, 0))).toEqual(expected);
  await w.clock.advance(1000);
  expect(await w.wait(ada.client.request(ask, 0))).toEqual(expected);
});

test('a tab that leaves during a sleep is gone at once', async () => {
  const topics: unknown[] = [];
  const w = roomWorld(({ store }) => ({
    setup: ({ gateway }) =>
      gateway.on('disconnected', ({ user }) => store.set('last', user).then(() => topics.push(user))),
  }));
  const [ada, ben] = await w.sleepingPair();
  void ada.client.close();
  await w.clock.advance(300);
  expect([ben.lists, w.seen.events, topics]).toEqual([['ben'], ['unsubscribed ada', 'disconnected ada'], ['ada']]);
  await w.sleep();
  expect([ben.lists, w.seen.events.length, ben.events]).toEqual([['ben'], 2, []]);
});

test('a tab that reconnects during a sleep keeps its presence', async () => {
  const w = roomWorld();
  const [ada, ben] = await w.sleepingPair();
  ada.route.delayMs = 100;
  ada.client.reconnect();
  await w.clock.advance(100);
  await w.sleep();
  expect(ben.lists).toEqual([]);
  expect(w.seen.events).toEqual(['unsubscribed ada', 'disconnected ada', 'connected ada', 'subscribed ada']);
});

test.each([
  ['long ago', 200_000, 2000],
  ['just now', 0, 10_000],
])('a tab that vanished %s is dropped in time', async (_when, silentMs, goneMs) => {
  const w = roomWorld();
  const [ada, ben] = await w.sleepingPair();
  ada.route.isCut = true;
  await w.clock.advance(silentMs);
  void w.object.room.use(() => {});
  await w.clock.advance(goneMs - 200);
  expect([ben.lists, w.seen.events]).toEqual([[], []]);
  await w.clock.advance(400);
  expect([ben.lists, w.seen.events]).toEqual([['ben'], ['unsubscribed ada', 'disconnected ada']]);
});

test.each([
  ['until the tabs are back', false, 0, [100, 200]],
  ['2 s for a missing tab', true, 0, [2000, 2100]],
  ['for no tab that vanished long ago', true, 200_000, [0, 200]],
] as const)('use waits %s', async (_title, isCut, silentMs, [minMs, maxMs]) => {
  const w = roomWorld();
  const ada = await w.tab('ada', {}, { delayMs: 20 });
  await w.sleep();
  ada.route.isCut = isCut;
  await w.clock.advance(silentMs);
  const startMs = w.clock.now();
  const waitedMs = await w.use(() => w.clock.now() - startMs);
  expect(waitedMs).toBeGreaterThanOrEqual(minMs);
  expect(waitedMs).toBeLessThan(maxMs);
});

test('an unsubscribe during a sleep reaches the application', async () => {
  const w = roomWorld();
  const [ada, ben] = await w.sleepingPair();
  await ada.room.unsubscribe();
  await w.clock.advance(300);
  expect([ben.lists, w.seen.events]).toEqual([['ben'], ['unsubscribed ada']]);
});

test('a removed presence does not outlast the wake', async () => {
  const w = roomWorld();
  const [ada, ben] = await w.sleepingPair();
  ada.room.setPresence(undefined);
  await w.clock.advance(500);
  expect([ben.lists, w.seen.events]).toEqual([['ben'], []]);
});

test('a tab that returns as another user is a new one', async () => {
  const w = roomWorld();
  let user = 'ada';
  await w.tab('', { ticket: () => user });
  await w.sleep();
  user = 'eve';
  await w.use(() => {});
  await w.sleep();
  expect(w.seen.events.slice(2).sort()).toEqual([
    'connected eve',
    'disconnected ada',
    'subscribed eve',
    'unsubscribed ada',
  ]);
});

test('a tab that returns in another scope is a new one', async () => {
  let scope = 'a';
  const w = roomWorld(() => ({ authorize: ({ ticket }) => ({ user: ticket, scope }) }));
  await w.wait(w.client('ada').whenReady());
  await w.sleep();
  scope = 'b';
  await w.use(() => {});
  await w.sleep();
  expect(w.seen.events).toEqual(['connected ada', 'connected ada', 'disconnected ada']);
});

test.each(['user', 'id'])('disconnect by %s ends the presence of a stand-in', async (by) => {
  const w = roomWorld();
  const [ada, ben] = await w.sleepingPair();
  ada.route.isCut = true;
  await w.use(({ gateway }) => gateway.disconnect(by === 'user' ? { user: 'ada' } : (ada.client.id as string)));
  await w.clock.advance(300);
  expect([ben.lists, w.seen.events]).toEqual([['ben'], ['unsubscribed ada', 'disconnected ada']]);
});

test('warns of a call whose tab never returns', async () => {
  const w = roomWorld();
  const [ada, ben] = await w.sleepingPair();
  await w.wait(ben.room.publish(chat, 'repeated'));
  void ben.client.close();
  await w.sleep();
  expect(w.object.log.lines).toEqual([]);
  ada.room.publish(chat, 'lost').catch(() => {});
  await w.clock.advance(5);
  ada.route.isCut = true;
  await w.clock.advance(11_000);
  expect(w.object.log.lines).toEqual([expect.stringMatching(/^warn.*may be lost; await each call/)]);
});

test('a tab whose presence exceeds an attachment still sleeps', async () => {
  const w = roomWorld();
  const [ada, ben] = [await w.tab('ada'), await w.tab('ben')];
  const presence = 'x'.repeat(900);
  const rooms = await w.wait(Promise.all([...'abcde'].map((name) => ada.client.subscribe(name, { presence }))));
  await w.sleep();
  ben.lists.length = w.seen.events.length = 0;
  await w.use(() => {});
  await w.sleep();
  expect([ada.events, ben.lists, rooms.map((room) => room.users().size)]).toEqual([[], [], [1, 1, 1, 1, 1]]);
  expect(w.seen.events).toEqual([]);
});

test("a client's return does no work for the others", () => {
  const port = { attach() {}, detach() {} };
  const returning = new Returning({ clock: new VirtualClock(), logger: {} } as never, port as never, {} as never);
  const ids = Array.from({ length: 500 }, (_, at) => `tab ${at}`);
  let reads = 0;
  const counted = <T extends object>(value: T) =>
    new Proxy(value, { get: (...call) => ++reads && Reflect.get(...call) });
  for (const id of ids)
    returning.add(
      {},
      counted({ id, user: id, tags: [], subscriptions: [{ channel: 'room', number: 1 }] }) as never,
      false,
    );
  for (const id of ids.toReversed()) {
    returning.connected({ id, user: id } as never);
    returning.subscribed({ id, user: id, channel: 'room' } as never);
  }
  expect(returning.isDone).toBe(true);
  expect(reads).toBeLessThan(30 * ids.length);
});
