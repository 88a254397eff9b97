/** What a further browser or a further handler of shared state costs, and that it gets the right entries. */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Subscription } from '../../src/client/index.js';
import { msgpack } from '../../src/codec/msgpack.js';
import { LoadedView } from '../../src/gateway/clients/loaded-view.js';
import { type Round, StatePieces } from '../../src/gateway/clients/state-pieces.js';
import { createStore } from '../../src/modules/store/store.js';
import { loadedWorld } from './loaded-world.js';
import { clientWorld, range } from './world.js';

function follow(room: Subscription) {
  const seen: [Record<string, unknown>, readonly string[]][] = [];
  room.on('state', (entries, keys) => seen.push([Object.fromEntries(entries), keys]));
  return seen;
}

const fixed = (entries: Record<string, unknown>) => ({ entries: () => Object.entries(entries), watch: () => () => {} });

/** A gateway that gives `eve` the map of the same name in another store, and counts the values that it encodes. */
async function board(keys: number) {
  const inner = msgpack();
  let encoded = 0;
  const encode = (value: unknown) => {
    if (Object.hasOwn(value ?? {}, 'text')) encoded++;
    return inner.encode(value);
  };
  const w = await clientWorld(
    1,
    { sharedState: ({ user }) => (user === 'eve' ? other : map) },
    { codec: { ...inner, encode } },
  );
  const open = async (name: string) => (await w.wait(createStore(w.servers[0].cluster, { name }))).map('board');
  const [map, other] = [await open('one'), await open('other')];
  for (const at of range(keys)) void map.set(`key ${1000 + at}`, { text: 'x'.repeat(1000) });
  await w.h.clock.advance(6000);
  /** Checks a new browser's map. @returns how many values were encoded for it. */
  async function load(user = 'ada'): Promise<number> {
    const client = w.client(user);
    const room = await w.wait(client.subscribe('room'));
    encoded = 0;
    const entries = await w.wait(new Promise((resolve) => room.on('state', resolve)));
    expect(entries).toEqual(new Map((user === 'eve' ? other : map).entries()));
    await w.wait(room.unsubscribe());
    return encoded;
  }
  return { w, map, other, load, encoded: () => encoded };
}

test('a map is encoded once for many browsers', async () => {
  const { w, load } = await board(300);
  expect([await load(), await load('ben'), await load('cy')]).toEqual([300, 0, 0]);
  await w.h.clock.advance(12_000);
  expect(await load()).toBe(300);
});

test('browsers that resume together share one encoding', async () => {
  const { w, map, encoded } = await board(300);
  const clients = range(5).map((at) => w.client(`user ${at}`));
  const tabs = await w.wait(Promise.all(clients.map((client) => client.subscribe('room').then(follow))));
  await w.h.clock.advance(12_000);
  const before = encoded();
  for (const { route } of clients) route.socket.terminate();
  await w.h.clock.advance(3000);
  expect(encoded() - before).toBe(300);
  await w.wait(map.delete('key 1000'));
  await w.h.clock.advance(100);
  for (const seen of tabs) expect(seen.slice(1).map(([, keys]) => keys)).toEqual([['key 1000']]);
});

test('loaded rows are listed once until one changes', async () => {
  const w = await loadedWorld(1);
  const list = vi.spyOn(LoadedView.prototype, 'list');
  onTestFinished(() => list.mockRestore());
  for (const user of ['ada', 'ben', 'cy']) await w.open(user);
  w.db.rows = new Map([['b', { title: 'two' }]]);
  expect((await w.open('dan')).rows).toEqual({ b: { title: 'two' } });
  expect(new Set(list.mock.results.map(({ value }) => value.entries)).size).toBe(2);
});

test('after a write only its piece is encoded again', async () => {
  const { map, load } = await board(300);
  await load();
  const writes = [
    () => map.set('key 1100', { text: 'y'.repeat(5000) }),
    () => map.delete('key 1200'),
    () => map.set('a first key', { text: '' }),
    () => map.delete('a first key'),
    () => map.set('the last key', { text: '' }),
    () => map.delete('the last key'),
    () => map.delete('key 1000'),
    () => map.clear(),
  ];
  for (const write of writes) {
    await write();
    expect(await load()).toBeLessThan(40);
  }
});

test('a map of the same name shares no entries', async () => {
  const { map, other, load } = await board(0);
  await Promise.all([map.set('a', 1), map.set('b', 'secret'), other.set('a', 1), other.set('c', 'secret')]);
  for (const user of ['ada', 'eve', 'ada']) await load(user);
  await Promise.all([other.delete('c'), other.set('b', 'public')]);
  for (const user of ['eve', 'ada']) await load(user);
});

test('another source may change its values in place', async () => {
  const value = { count: 1 };
  const w = await clientWorld(1, { sharedState: () => ({ ...fixed({ value }), key: 'board' }) });
  for (value.count of [1, 2]) {
    const seen = await w.wait(w.client('ada').subscribe('room').then(follow));
    await w.h.clock.advance(100);
    expect(seen).toEqual([[{ value }, ['value']]]);
  }
});

test('the kept pieces have a limit of 16 MiB', () => {
  const pieces = new StatePieces();
  const frame = new Uint8Array(1_000_000);
  const rounds = range(20).map((at): Round => ({ entries: [['a', at]], isWhole: true, sharedAs: `${at}` }));
  for (const round of rounds) pieces.keep(round, { entries: round.entries, isFirst: true, isLast: true, frame });
  expect(rounds.filter((round) => pieces.find(round, 0)).length).toBe(16);
});

test('kept values take half of that, until they expire', () => {
  const pieces = new StatePieces();
  const encode = vi.fn(() => new Uint8Array(1_000_000));
  for (const at of [...range(10), ...range(10)]) pieces.encodingOf(at, encode);
  expect(encode).toHaveBeenCalledTimes(12);
  for (const nowMs of [0, 10_000]) pieces.tick(nowMs);
  pieces.encodingOf(0, encode);
  expect(encode).toHaveBeenCalledTimes(13);
});

test('a resume sees a value that has changed in place', async () => {
  const value = { count: 1 };
  const w = await clientWorld(1, { sharedState: () => fixed({ value }) });
  await w.wait(w.client('ben').subscribe('room').then(follow));
  const client = w.client('ada');
  const seen = await w.wait(client.subscribe('room').then(follow));
  for (const count of [1, 2]) {
    await w.h.clock.advance(100);
    value.count = count;
    client.route.socket.terminate();
    await w.h.clock.advance(3000);
  }
  expect(seen.at(-1)).toEqual([{ value: { count: 2 } }, ['value']]);
});

test('a second handler gets all entries without a download', async () => {
  const entries = { a: 1 };
  const source = fixed(entries);
  const lists = vi.spyOn(source, 'entries');
  const w = await clientWorld(1, { sharedState: () => source });
  const room = await w.wait(w.client('ada').subscribe('room'));
  const early = [follow(room), follow(room)];
  await w.h.clock.advance(100);
  const late = follow(room);
  expect(late).toEqual([]);
  await w.h.clock.advance(100);
  expect([...early, late]).toEqual(range(3).map(() => [[entries, ['a']]]));
  expect(lists).toHaveBeenCalledOnce();
});

test('a handler added during reconnect() misses the former user', async () => {
  const w = await clientWorld(1, { sharedState: ({ user }) => fixed({ [`${user}`]: 1 }) });
  let user = 'ada';
  const client = w.client('', 0, { ticket: () => user });
  const room = await w.wait(client.subscribe('room'));
  follow(room);
  await w.h.clock.advance(100);
  user = 'eve';
  const reconnected = client.reconnect();
  const seen = follow(room);
  await w.wait(reconnected);
  await w.h.clock.advance(100);
  expect(seen.map(([entries]) => entries)).toEqual([{}, { eve: 1 }]);
});
