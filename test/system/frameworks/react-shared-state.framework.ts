/** `useSharedState` in real React under StrictMode, with a store, clients and servers in virtual time. */
import { Activity, createElement as h, type ReactNode, StrictMode } from 'react';
import { flushSync } from 'react-dom';
import { createRoot } from 'react-dom/client';
import { renderToString } from 'react-dom/server';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { GossipProvider, useChannel, usePresence, useSharedState } from '../../../src/adapters/react/index.js';
import { createStore } from '../../../src/modules/store/store.js';
import { clientWorld } from '../../client/world.js';

beforeEach(() => {
  vi.stubGlobal('window', { HTMLIFrameElement: class {} });
  vi.spyOn(console, 'warn').mockImplementation(() => {});
});
afterEach(() => void vi.restoreAllMocks());

/** A component that calls a hook and records its results. */
function probe<T>(useHook: () => T) {
  const results: T[] = [];
  const Probe = () => void results.push(useHook());
  return { results, last: () => results.at(-1) as T, element: () => h(Probe) };
}

/** Each user has a map for each channel. Ada's `room` has one entry. */
async function setUp() {
  const loads: string[] = [];
  const watchers = new Set<unknown>();
  const w = await clientWorld(1, {
    sharedState: ({ user }, name) => {
      const map = store.map(`${user}/${name}`);
      loads.push(`${user}/${name}`);
      return {
        entries: () => map.entries(),
        watch(handler) {
          const stop = map.watch(handler);
          watchers.add(stop);
          return () => watchers.delete(stop) && stop();
        },
      };
    },
  });
  const store = await w.wait(createStore(w.servers[0].cluster));
  const login = { user: 'ada' };
  const client = w.client('', 0, { ticket: () => login.user });
  const container = { nodeType: 1, tagName: 'div', addEventListener() {}, ownerDocument: null };
  const root = createRoot(container as unknown as Element);
  onTestFinished(() => root.unmount());
  const settle = () => w.h.clock.advance(500);
  async function render(...children: ReactNode[]) {
    flushSync(() => root.render(h(StrictMode, {}, h(GossipProvider, { client }, ...children))));
    await settle();
  }
  async function write(map: string, key: string, value?: unknown) {
    await w.wait(value === undefined ? store.map(map).delete(key) : store.map(map).set(key, value));
    await settle();
  }
  await write('ada/room', 'a', 1);
  return { ...w, client, login, loads, watchers, settle, render, write };
}

type Entries = ReadonlyMap<string, unknown> | undefined;
/** The distinct maps that a component has rendered, as objects. */
const history = ({ results }: { results: Entries[] }) =>
  results.filter((map, at) => at === 0 || map !== results[at - 1]).map((map) => map && Object.fromEntries(map));
const useRoom = () => useSharedState('room');

test('two components share one map, which loads once', async () => {
  const { render, write, loads } = await setUp();
  const [first, second] = [probe(useRoom), probe(useRoom)];
  await render(first.element(), second.element());
  await write('ada/room', 'b', 2);
  await write('ada/room', 'a');
  expect(history(first)).toEqual([undefined, { a: 1 }, { a: 1, b: 2 }, { b: 2 }]);
  expect(second.last()).toBe(first.last());
  expect(loads).toEqual(['ada/room']);
});

test('a later component has the map at once, and outlives the first', async () => {
  const { render, write, loads } = await setUp();
  const [first, later] = [probe(useRoom), probe(useRoom)];
  await render(first.element(), null);
  await render(first.element(), later.element());
  await render(null, later.element());
  await write('ada/room', 'a', 2);
  expect(history(later)).toEqual([{ a: 1 }, { a: 2 }]);
  expect(loads).toEqual(['ada/room']);
});

test('a change keeps other values, and renders no other hook', async () => {
  const { render, write } = await setUp();
  const [room, channel] = [probe(useRoom), probe(() => useChannel('room'))];
  await write('ada/room', 'note', { text: 'hello' });
  await render(room.element(), channel.element());
  const [note, renders] = [room.last()?.get('note'), channel.results.length];
  await write('ada/room', 'a', 2);
  expect(Object.fromEntries(room.last() ?? [])).toEqual({ a: 2, note: { text: 'hello' } });
  expect(room.last()?.get('note')).toBe(note);
  expect(channel.results.length).toBe(renders);
});

test.each(['unmounted', 'hidden'])('a component that is %s stops following until it returns', async (how) => {
  const { render, write, watchers } = await setUp();
  const [room, channel] = [probe(useRoom), probe(() => useChannel('room'))];
  const inActivity = (mode: string) => h(Activity, { mode } as never, room.element());
  await render(channel.element(), inActivity('visible'));
  expect(watchers.size).toBe(1);
  await render(channel.element(), how === 'hidden' && inActivity('hidden'));
  expect(watchers.size).toBe(0);
  await write('ada/room', 'a', 2);
  await render(channel.element(), inActivity('visible'));
  expect(history(room)).toEqual([undefined, { a: 1 }, undefined, { a: 2 }]);
});

test("another channel name never shows the old channel's map", async () => {
  const { render, write, watchers } = await setUp();
  await write('ada/other', 'b', 2);
  let name: string | undefined;
  const room = probe(() => useSharedState(name));
  for (const [next, expected] of [
    ['room', [undefined, { a: 1 }]],
    ['other', [undefined, { b: 2 }]],
    ['empty', [undefined, {}]],
    [undefined, [undefined]],
  ] as const) {
    name = next;
    room.results.length = 0;
    await render(room.element());
    expect([history(room), watchers.size]).toEqual([expected, name ? 1 : 0]);
  }
});

test('revoke removes the map, and retry loads it again', async () => {
  const { render, write, wait, settle, servers } = await setUp();
  const [room, channel] = [probe(useRoom), probe(() => useChannel('room'))];
  await render(room.element(), channel.element());
  await wait(servers[0].channels.revoke('ada', 'room'));
  await write('ada/room', 'a', 2);
  expect([room.last(), channel.last().status]).toEqual([undefined, 'closed']);
  channel.last().retry();
  await settle();
  expect(history(room)).toEqual([undefined, { a: 1 }, undefined, { a: 2 }]);
});

test('a broken connection keeps the map, and catches up', async () => {
  const { render, write, client, h: harness } = await setUp();
  const room = probe(useRoom);
  await render(room.element());
  client.route.to = undefined;
  client.route.socket.terminate();
  await write('ada/room', 'a', 2);
  client.route.to = 0;
  await harness.clock.advance(5000);
  expect(history(room)).toEqual([undefined, { a: 1 }, { a: 2 }]);
});

test("a change of user empties the map before the next user's", async () => {
  const { render, write, wait, client, login } = await setUp();
  const room = probe(useRoom);
  await write('ben/room', 'b', 2);
  await render(room.element());
  login.user = 'ben';
  await wait(client.reconnect());
  await write('ada/room', 'a', 3);
  expect(history(room)).toEqual([undefined, { a: 1 }, {}, { b: 2 }]);
});

test('a logout empties the map, until the next login', async () => {
  const { render, wait, settle, client, login } = await setUp();
  const room = probe(useRoom);
  await render(room.element());
  login.user = '';
  await wait(client.reconnect().catch(() => {}));
  await settle();
  expect([client.status, room.last()?.size ?? 0]).toEqual(['refused', 0]);
  login.user = 'ada';
  await wait(client.reconnect());
  await settle();
  expect(history(room).at(-1)).toEqual({ a: 1 });
});

test('a logout empties the presence, until the next login', async () => {
  const { render, wait, settle, client, login } = await setUp();
  const users = probe(() => [...usePresence('room', 'here').keys()]);
  await render(users.element());
  const lists = [users.last()];
  for (login.user of ['', 'ada']) {
    await wait(client.reconnect().catch(() => {}));
    await settle();
    lists.push(users.last());
  }
  expect(lists).toEqual([['ada'], [], ['ada']]);
});

test('server rendering shows no map, and does not connect', async () => {
  const { client, settle, loads } = await setUp();
  expect(
    renderToString(
      h(
        GossipProvider,
        { client },
        h(() => String(useRoom())),
      ),
    ),
  ).toBe('undefined');
  await settle();
  expect([client.status, loads]).toEqual(['idle', []]);
});
