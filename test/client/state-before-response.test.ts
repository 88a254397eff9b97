/** A request resolves after the shared state has its handler's writes. */
import { expect, test, vi } from 'vitest';
import type { SharedStateSource } from '../../src/gateway/clients/options.js';
import type { GatewayInput } from '../../src/gateway/gateway.js';
import { defineMessage, defineRequest } from '../../src/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { createStore, type StoreMap } from '../../src/modules/store/store.js';
import { ask, chat, clientWorld, range } from './world.js';

async function board(kind = 'client', options: GatewayInput = {}) {
  const w = await clientWorld(1, { sharedState: () => cards, ...options }, { tags: ['api'] });
  const { cluster } = w.servers[0];
  const cards: StoreMap<unknown> = (await createStore(cluster, { serverOnly: true })).map('board');
  cluster.handle(ask, ({ data }) => cards.set('title', data));
  const browser = kind === 'client' ? w.client('ada') : await w.leaf('ada');
  const room = await w.wait(('leaf' in browser ? browser.channels : browser).subscribe('board'));
  let shown: unknown;
  const stop = room.on('state', (entries) => (shown = entries.get('title')));
  await w.h.clock.advance(100);
  /** @returns the title that is shown when the request resolves, and how long that took. */
  async function rename(title: unknown, options = {}) {
    const startMs = w.h.clock.now();
    if (!('leaf' in browser)) await browser.request(ask, title, options);
    else if (kind === 'leaf') await browser.leaf.request(cluster.id, ask, title, options);
    else await browser.leaf.request(ask, title, options);
    return [shown, w.h.clock.now() - startMs];
  }
  return { w, browser, cluster, cards, room, route: browser.route, rename, stop };
}

test.each(['client', 'leaf'])('a %s sees its write without a pause', async (kind) => {
  const { w, cards, rename } = await board(kind);
  for (const edit of range(20)) {
    void cards.set('dragged', edit);
    await w.h.clock.advance(edit);
    expect(await w.wait(rename(edit))).toEqual([edit, 0]);
  }
});

test.each(['client', 'leaf'])('a %s waits one second for a stalled state', async (kind) => {
  const { w, rename } = await board(kind, { sharedState: () => new Promise(() => {}) });
  expect(await w.wait(rename('a'))).toEqual([undefined, 1000]);
});

test.each(['client', 'leaf'])('a stalled state fails no request of a %s', async (kind) => {
  const { w, route, rename } = await board(kind, { sharedState: () => new Promise(() => {}) });
  route.socket.hold();
  w.h.clock.schedule(490, () => route.socket.release());
  expect(await w.wait(rename('a', { timeoutMs: 500 }))).toEqual([undefined, 500]);
  const stop = new AbortController();
  w.h.clock.schedule(300, () => stop.abort());
  expect(await w.wait(rename('b', { signal: stop.signal }))).toEqual([undefined, 300]);
});

test.each(['client', 'leaf', 'leaf that names no member'])('a %s waits until a slow state has loaded', async (kind) => {
  let load = (_: SharedStateSource) => {};
  const { w, cards, rename } = await board(kind, { sharedState: () => new Promise((resolve) => (load = resolve)) });
  w.h.clock.schedule(300, () => load(cards));
  expect(await w.wait(Promise.all([rename('a'), rename('b')]))).toEqual(Array(2).fill(['b', 300]));
});

test('messages with a synchronous schema delay no state', async () => {
  const { w, room, route, rename } = await board();
  const validate = vi.fn((value: unknown) => ({ value }));
  room.on(defineMessage('chat', { '~standard': { version: 1, vendor: 'test', validate } }), () => {});
  route.socket.hold();
  for (const at of range(20)) void w.servers[0].channels.publish('board', chat, `${at}`);
  await w.h.clock.advance(50);
  w.h.clock.schedule(50, () => route.socket.release());
  expect((await w.wait(rename('a')))[0]).toBe('a');
  expect(validate).toHaveBeenCalledTimes(20);
});

test('a response stops waiting when nobody follows the state', async () => {
  const { w, cluster, rename, stop } = await board('client', { sharedState: () => new Promise(() => {}) });
  expect(cluster.stats()['gateway.stateFollowers']).toBe(1);
  w.h.clock.schedule(50, stop);
  expect(await w.wait(rename('a'))).toEqual([undefined, 50]);
  expect(cluster.stats()['gateway.stateFollowers']).toBe(0);
});

test.each([
  [50_000, 'a'],
  [900_000, undefined],
])('behind %i bytes on a slow link, the title is %s', async (bytes, title) => {
  const { w, cards, route, rename } = await board();
  route.socket.hold();
  for (const at of range(bytes / 50_000)) void cards.set(`picture${at}`, 'x'.repeat(50_000));
  for (const at of range(10)) {
    w.h.clock.schedule(200 * (at + 1), () => {
      route.socket.release();
      route.socket.hold();
    });
  }
  expect((await w.wait(rename('a')))[0]).toBe(title);
});

test.each([
  [300, 'a'],
  [4000, undefined],
])('after a resume of %i ms, the title is %s', async (resumeMs, title) => {
  const authorizeChannel = vi.fn(async () => true);
  const { w, route, rename } = await board('client', { authorizeChannel });
  authorizeChannel.mockImplementation(
    () => new Promise((resolve) => w.h.clock.schedule(resumeMs, () => resolve(true))),
  );
  route.socket.terminate();
  await w.h.clock.advance(0);
  expect((await w.wait(rename('a')))[0]).toBe(title);
  await w.h.clock.advance(5000);
  expect(await w.wait(rename('b'))).toEqual(['b', 0]);
});

test('the wait for a resume ends at the timeout', async () => {
  const authorizeChannel = vi.fn(async () => true);
  const { w, route, rename } = await board('client', { authorizeChannel });
  authorizeChannel.mockImplementation(() => new Promise(() => {}));
  route.socket.terminate();
  await w.h.until(() => authorizeChannel.mock.calls.length > 1, 5000);
  expect(await w.wait(rename('a', { timeoutMs: 200 }))).toEqual([undefined, 200]);
});

test('a waiting response does not reach the next user', async () => {
  const authorizeChannel = vi.fn(async () => true);
  const { w, browser, cards, route, rename } = await board('client', { authorizeChannel });
  authorizeChannel.mockImplementation(() => new Promise(() => {}));
  route.socket.terminate();
  await w.h.until(() => authorizeChannel.mock.calls.length > 1, 5000);
  const result = rename('a').catch(String);
  await w.h.clock.advance(200);
  expect(cards.get('title')).toBe('a');
  if (!('leaf' in browser)) void browser.reconnect();
  expect(await w.wait(result)).toContain('reconnect() was called');
});

test('a waiting response fails when the login changes elsewhere', async () => {
  let user = 'ada';
  const options = { authorize: () => ({ user }), sharedState: () => new Promise<never>(() => {}) };
  const { w, route, rename } = await board('client', options);
  const result = rename('a').catch(String);
  await w.h.clock.advance(10);
  user = 'bob';
  route.socket.terminate();
  expect(await w.wait(result)).toContain('user');
});

test.each([
  ['stays', 1000],
  ['reconnects', 'ERR_UNREACHABLE'],
])('a ring request waits for state while its leaf %s', async (action, expected) => {
  const { w, browser } = await board('leaf', { sharedState: () => new Promise(() => {}) });
  if (!('leaf' in browser)) throw new Error('expected a leaf');
  const startMs = w.h.clock.now();
  const response = createRing(browser.leaf, { tag: 'api' }).request('key', ask, 'a');
  if (action === 'reconnects') w.h.clock.schedule(100, () => void browser.leaf.reconnect());
  expect(await w.wait(response.then(() => w.h.clock.now() - startMs).catch(({ code }) => code))).toBe(expected);
});

test('new tabs list a store by key, and a ranking as given', async () => {
  const w = await clientWorld(1, { sharedState: (_, name) => (name === 'board' ? cards : ranking) });
  const cards: StoreMap<number> = (await createStore(w.servers[0].cluster)).map('board');
  const ranking: SharedStateSource = { entries: () => cards.entries(), watch: (handler) => cards.watch(handler) };
  for (const key of 'bca') void cards.set(key, 1);
  const keysOf = async (name: string) => {
    const room = await w.client('ada').subscribe(name);
    return new Promise((resolve) => room.on('state', (entries) => resolve([...entries.keys()].join(''))));
  };
  expect(await w.wait(Promise.all(['board', 'ranking'].map(keysOf)))).toEqual(['abc', 'bca']);
});

test('a login during validation fails a ring response', async () => {
  const { w, browser } = await board('leaf');
  if (!('leaf' in browser)) throw new Error('expected a leaf');
  const validate = (value: unknown) =>
    new Promise<{ value: unknown }>((done) => w.h.clock.schedule(500, () => done({ value })));
  const slow = defineRequest('ask', { response: { '~standard': { version: 1, vendor: 'test', validate } } });
  const result = createRing(browser.leaf, { tag: 'api' })
    .request('key', slow, 'a')
    .catch(({ code }) => code);
  w.h.clock.schedule(200, () => void browser.leaf.reconnect());
  expect(await w.wait(result)).toBe('ERR_UNREACHABLE');
});

test('a write during a round follows it without a pause', async () => {
  const { w, cards, route, rename } = await board();
  route.socket.hold();
  for (const at of range(18)) void cards.set(`picture${at}`, 'x'.repeat(50_000));
  await w.h.clock.advance(100);
  w.h.clock.schedule(200, () => route.socket.release());
  expect(await w.wait(rename('a'))).toEqual(['a', 200]);
});
