/** The gateway's option `sharedState`, and what a browser's handler of `state` sees. */
import { expect, test, vi } from 'vitest';
import { defineMessage, RequestError, type Subscription } from '../../src/client/index.js';
import { json } from '../../src/codec/json.js';
import { createStore, type Store } from '../../src/modules/store/store.js';
import { SharedState } from '../../src/subscriptions/shared-state.js';
import { SubscriptionState } from '../../src/subscriptions/subscription.js';
import { chat, clientWorld, range, record } from './world.js';

class Source extends Map<string, unknown> {
  readonly watchers = new Set<(key: string, value: unknown) => void>();

  watch(handler: (key: string, value: unknown) => void) {
    this.watchers.add(handler);
    return () => this.watchers.delete(handler);
  }

  write(key: string, value?: unknown) {
    if (value === undefined) this.delete(key);
    else this.set(key, value);
    for (const watcher of this.watchers) watcher(key, value);
  }
}

function follow(room: Subscription) {
  const seen: [Record<string, unknown>, readonly string[]][] = [];
  const stop = room.on('state', (entries, keys) => seen.push([Object.fromEntries(entries), keys]));
  return { seen, stop, room };
}

test.each(['client', 'leaf'])('a %s gets the entries, and then each change', async (kind) => {
  const source = new Source([['a', 1]]);
  const w = await clientWorld(1, { sharedState: () => source });
  const browser = kind === 'client' ? w.client('ada') : (await w.leaf('ada')).channels;
  const { seen } = await w.wait(browser.subscribe('room').then(follow));
  for (const [key, value] of [['b', null], ['a'], ['b', null]] as [string, unknown][]) {
    await w.h.clock.advance(100);
    source.write(key, value);
  }
  await w.h.clock.advance(100);
  expect(seen).toEqual([
    [{ a: 1 }, ['a']],
    [{ a: 1, b: null }, ['b']],
    [{ b: null }, ['a']],
  ]);
});

test('it runs only while a reader has a handler', async () => {
  const source = new Source();
  const sharedState = vi.fn(() => source);
  const authorizeChannel = ({ user }: { user: string | undefined }) => ({ read: user === 'ada', write: true });
  const w = await clientWorld(1, { sharedState, authorizeChannel });
  const room = await w.wait(w.client('ada').subscribe('room'));
  const writer = await w.wait(w.client('eve').subscribe('room').then(follow));
  await w.h.clock.advance(100);
  expect([sharedState.mock.calls, writer.seen]).toEqual([[], []]);
  const first = follow(room);
  await w.h.clock.advance(100);
  const second = follow(room);
  await w.h.clock.advance(100);
  expect([first.seen, second.seen, source.watchers.size]).toEqual([[[{}, []]], [[{}, []]], 1]);
  for (const { stop } of [first, second]) stop();
  await w.h.clock.advance(100);
  expect(source.watchers.size).toBe(0);
});

test('revoke ends it and removes the watcher', async () => {
  const source = new Source();
  const w = await clientWorld(1, { sharedState: () => source });
  const { seen } = await w.wait(w.client('ada').subscribe('room').then(follow));
  await w.h.clock.advance(100);
  await w.wait(w.servers[0].channels.revoke('ada', 'room'));
  source.write('a', 1);
  await w.h.clock.advance(100);
  expect([seen.length, source.watchers.size]).toEqual([1, 0]);
});

test('a large state is shown only when complete', async () => {
  const source = new Source(range(5000).map((at) => [`key ${at}`, 'x'.repeat(2000)]));
  const w = await clientWorld(1, { sharedState: () => source });
  const client = w.client('ada');
  const { seen } = await w.wait(client.subscribe('room').then(follow));
  await w.h.clock.advance(5000);
  expect(seen.map(([, keys]) => keys.length)).toEqual([5000]);
  expect(Math.max(...client.route.received.map(({ length }) => length))).toBeLessThan(40_000);
});

test('a large map is sent in fewer rounds', async () => {
  const source = new Source(range(5000).map((at) => [`${at}`, 0]));
  const w = await clientWorld(1, { sharedState: () => source });
  const room = await w.wait(w.client('ada').subscribe('room'));
  const values: unknown[] = [];
  room.on('state', (entries) => values.push(entries.get('0')));
  for (const at of range(100)) await w.h.clock.advance(10).then(() => source.write('0', at));
  await w.h.clock.advance(200);
  expect([values.at(-1), values.length <= 12]).toEqual([99, true]);
});

const piece = (key: string, value?: number, flags = {}) => ({
  isFirst: false,
  isLast: true,
  entries: [{ key, value: value === undefined ? undefined : Uint8Array.of(value) }],
  ...flags,
});

test.each([
  ['rounds that wait together become one map', [piece('b', 2), piece('a'), piece('b', 3)], [[{ b: 3 }, ['b', 'a']]]],
  [
    'a complete round does not wait for an incomplete one',
    [piece('a', 2), piece('b', 3, { isLast: false })],
    [[{ a: 2 }, ['a']]],
  ],
  [
    'an emptied map is shown before the next whole one',
    [undefined, piece('a', 1, { isFirst: true })],
    [
      [{}, ['a']],
      [{ a: 1 }, ['a']],
    ],
  ],
])('%s', async (_, pieces, expected) => {
  const { clock } = (await clientWorld(1)).h;
  const owner = { clock, decode: (bytes: Uint8Array) => bytes[0], loadSnapshot() {} };
  const state = new SubscriptionState('room', owner as never);
  const { seen } = follow(state.subscription);
  state.ready({ epoch: 1, time: 0 }, []);
  state.sharedState(piece('a', 1, { isFirst: true }));
  await clock.advance(1);
  for (const waiting of pieces) state.sharedState(waiting);
  await clock.advance(1);
  expect(seen).toEqual([[{ a: 1 }, ['a']], ...expected]);
});

test('a slow browser gets the latest values in bounded memory', async () => {
  const source = new Source();
  const w = await clientWorld(1, { sharedState: () => source });
  const client = w.client('ada');
  const { seen } = await w.wait(client.subscribe('room').then(follow));
  await w.h.clock.advance(100);
  client.route.socket.hold();
  for (const step of range(200)) {
    source.write('text', `${step}`.padEnd(100_000));
    for (const at of range(100)) for (const value of [1, undefined]) source.write(`${step} ${at}`, value);
    await w.h.clock.advance(25);
  }
  client.route.socket.release();
  await w.h.clock.advance(1000);
  expect([seen.at(-1)?.[0], client.route.connections]).toEqual([Object.fromEntries(source), 1]);
  expect(Buffer.concat(client.route.received).length).toBeLessThan(600_000);
});

test('a full gateway catches up while writes go on', async () => {
  const source = new Source(range(2000).map((at) => [`${at}`, 'x'.repeat(100)]));
  const lists = vi.spyOn(source, 'entries');
  const options = { sharedState: () => source, memoryBytesMax: 1_000_000, limits: { deliveriesPerS: 300 } };
  const w = await clientWorld(1, options);
  const pages = await w.wait(Promise.all(range(10).map((at) => w.client(`${at}`).subscribe('room').then(follow))));
  const counts = [];
  for (const step of range(20)) {
    for (const at of range(100)) source.write(`${at}`, step);
    await w.h.clock.advance(1000);
    counts.push(lists.mock.calls.length);
  }
  expect(counts[0]).toBeLessThan(pages.length);
  expect([counts.at(-1), pages.every(({ seen }) => seen.length > 1)]).toEqual([pages.length, true]);
});

test('the largest value arrives after other entries', async () => {
  const source = new Source(Object.entries({ a: 'x'.repeat(30_000), b: new Uint8Array(4 * 2 ** 20 - 3000), c: 1 }));
  const w = await clientWorld(1, { sharedState: () => source });
  const { seen } = await w.wait((await w.leaf('ada')).channels.subscribe('room').then(follow));
  await w.h.clock.advance(1000);
  expect(seen.map(([, keys]) => keys)).toEqual([['a', 'b', 'c']]);
});

test('too many changes are replaced by a new list', async () => {
  const source = new Source();
  const lists = vi.spyOn(source, 'entries');
  const w = await clientWorld(1, { sharedState: () => source });
  const { seen } = await w.wait(w.client('ada').subscribe('room').then(follow));
  await w.h.clock.advance(100);
  for (const at of range(2000)) source.write(`${at}`, 1);
  for (const at of range(2000)) source.write(`${at}`);
  source.write('a', 1);
  await w.h.clock.advance(100);
  expect([lists.mock.calls.length, seen.at(-1)]).toEqual([2, [{ a: 1 }, ['a']]]);
});

test('after a move only what differs is reported', async () => {
  const w = await clientWorld(0);
  const sources = [{ a: 1, b: 1, c: 1 }, { a: 1, b: 2, d: 1 }, {}].map((one) => new Source(Object.entries(one)));
  for (const source of sources) await w.addServer({ sharedState: () => source });
  const client = w.client('ada');
  const { seen } = await w.wait(client.subscribe('room').then(follow));
  await w.kill(w.servers[2] as never);
  await w.h.clock.advance(20_000);
  expect(seen.length).toBe(1);
  await w.wait(w.stop(w.servers[0]), 20_000);
  await w.h.clock.advance(1000);
  expect(seen.slice(1)).toEqual([[{ a: 1, b: 2, d: 1 }, ['b', 'c', 'd']]]);
});

test('a replica that is loading its store shows nothing', async () => {
  const w = await clientWorld(0);
  let load = () => {};
  const open = () => new Promise<never>((resolve) => (load = () => resolve({ cells: [] } as never)));
  const source = new Source();
  const { cluster } = await w.addServer({ sharedState: () => source });
  void createStore(cluster, { storage: { open, save: async () => {}, close: async () => {} } as never }).catch(
    () => {},
  );
  const { seen } = await w.wait(w.client('ada').subscribe('room').then(follow));
  await w.h.clock.advance(1000);
  expect(seen).toEqual([]);
  load();
  await w.h.clock.advance(10_000);
  expect(seen.length).toBe(1);
});

test('browsers follow a store that is opened again', async () => {
  const w = await clientWorld(1, { sharedState: () => store.map('notes') });
  let store: Store = await w.wait(createStore(w.servers[0].cluster));
  await store.map('notes').set('a', 1);
  const { seen, room } = await w.wait(w.client('ada').subscribe('room').then(follow));
  await w.h.clock.advance(6000);
  await w.wait(store.close());
  await w.h.clock.advance(3000);
  expect([room.receiving, JSON.stringify(w.servers[0].log).includes('store is closed')]).toEqual([false, true]);
  store = await w.wait(createStore(w.servers[0].cluster));
  await store.map('notes').set('a', 2);
  await w.h.clock.advance(30_000);
  expect([seen.map(([entries]) => entries), room.receiving]).toEqual([[{ a: 1 }, { a: 2 }], true]);
});

test('a graceful shutdown closes the store without an interruption', async () => {
  const w = await clientWorld(0);
  for (const _ of range(2)) {
    const { cluster } = await w.addServer({ sharedState: () => store.map('notes') });
    const store: Store = await w.wait(createStore(cluster));
  }
  const { room } = await w.wait(w.client('ada').subscribe('room').then(follow));
  const interrupted = vi.fn();
  room.on('receiving', interrupted);
  await w.h.clock.advance(6000);
  await w.wait(w.stop(w.servers[0]), 20_000);
  expect(interrupted).not.toHaveBeenCalled();
});

test('a value that cannot be decoded hides no others', async () => {
  const source = new Source(Object.entries({ a: 1, b: 'bad', c: 1 }));
  const codec = json();
  const decode = (bytes: Uint8Array) => (codec.decode(bytes) === 'bad' ? JSON.parse('bad') : codec.decode(bytes));
  const w = await clientWorld(1, { sharedState: () => source }, { codec });
  const client = w.client('ada', 0, { codec: { ...codec, decode } });
  const { seen } = await w.wait(client.subscribe('room').then(follow));
  for (const value of [2, 'bad']) {
    await w.h.clock.advance(100);
    source.write('b', value);
  }
  await w.h.clock.advance(100);
  expect(seen.map(([entries]) => Object.keys(entries).join(''))).toEqual(['ac', 'acb', 'ac']);
  expect(JSON.stringify(client.log)).toContain('decoding a shared state');
});

test('lists that a browser abandons count against its account', async () => {
  const source = new Source(range(20_000).map((at) => [`${at}`, 'x'.repeat(2000)]));
  const lists = vi.spyOn(source, 'entries');
  const w = await clientWorld(1, { sharedState: () => source, limits: { deliveriesPerS: 4000 } });
  const room = await w.wait(w.client('ada').subscribe('room'));
  for (const _ of range(50)) {
    const { stop } = follow(room);
    await w.h.clock.advance(0);
    stop();
    await w.h.clock.advance(20);
  }
  expect(lists.mock.calls.length).toBeOneOf([1, 2, 3]);
});

test('a change of user clears the state first', async () => {
  const w = await clientWorld(1, { sharedState: ({ user }) => new Source([[`${user}`, 1]]) });
  let user = 'ada';
  const client = w.client('', 0, { ticket: () => user });
  const { seen } = await w.wait(client.subscribe('room').then(follow));
  await w.h.clock.advance(100);
  user = 'eve';
  await w.wait(client.reconnect());
  await w.h.clock.advance(100);
  expect(seen.map(([entries]) => entries)).toEqual([{ ada: 1 }, {}, { eve: 1 }]);
});

test('changes that wait for the former user are dropped', async () => {
  const sources = { ada: new Source(), eve: new Source([['eve', 1]]) };
  let user: keyof typeof sources = 'ada';
  const w = await clientWorld(1, { sharedState: () => sources[user] });
  const client = w.client('', 0, { ticket: () => user });
  const { seen, room } = await w.wait(client.subscribe('room').then(follow));
  const validate = () => new Promise<never>(() => {});
  room.on(defineMessage('chat', { '~standard': { version: 1, vendor: 'test', validate } }), () => {});
  await w.wait(w.servers[0].channels.publish('room', chat, 'holds up the queue'));
  await w.h.clock.advance(100);
  sources.ada.write('secret', 1);
  await w.h.clock.advance(100);
  user = 'eve';
  await w.wait(client.reconnect());
  await w.h.clock.advance(11_000);
  expect(seen.map(([entries]) => entries)).toEqual([{}, { eve: 1 }]);
});

test('the loss of the read right clears the state', async () => {
  let read = true;
  const authorizeChannel = () => ({ read, write: true });
  const w = await clientWorld(1, { sharedState: () => new Source([['a', 1]]), authorizeChannel });
  const client = w.client('ada');
  const { seen } = await w.wait(client.subscribe('room').then(follow));
  await w.h.clock.advance(100);
  read = false;
  await w.wait(client.reconnect());
  await w.h.clock.advance(100);
  expect(seen.map(([entries]) => entries)).toEqual([{ a: 1 }, {}]);
});

test('a round that was cut short leaves nothing behind', () => {
  const state = new SharedState();
  const receive = (key: string, isLast: boolean) =>
    state.receive({ isFirst: true, isLast, entries: [{ key, value: new Uint8Array(1) }] }, () => 1);
  expect([receive('old', false), receive('new', true)]).toEqual([undefined, ['new']]);
});

test('a logout clears the state until the next login', async () => {
  const w = await clientWorld(1, { sharedState: () => new Source([['a', 1]]) });
  let user = 'ada';
  const client = w.client('', 0, { ticket: () => user });
  const { seen } = await w.wait(client.subscribe('room').then(follow));
  for (user of ['ada', '', 'ada']) {
    await w.h.clock.advance(100);
    await w.wait(client.reconnect().catch(() => {}));
  }
  await w.h.clock.advance(100);
  expect(seen.map(([entries]) => entries)).toEqual([{ a: 1 }, {}, { a: 1 }]);
});

test('asynchronous entries are not taken for an empty map', async () => {
  const w = await clientWorld(1, { sharedState: () => ({ entries: async () => [['a', 1]], watch() {} }) as never });
  const { seen, room } = await w.wait(w.client('ada').subscribe('room').then(follow));
  await w.h.clock.advance(100);
  expect([seen, room.receiving]).toEqual([[], false]);
  expect(JSON.stringify(w.servers[0].log)).toContain('iterable');
});

test('an exception is logged and retried with backoff', async () => {
  let isDown = true;
  const sharedState = vi.fn(() => (isDown ? Promise.reject(new Error('database')) : new Source([['a', 1]])));
  const w = await clientWorld(1, { sharedState });
  const { seen, room } = await w.wait(w.client('ada').subscribe('room').then(follow));
  await w.h.clock.advance(60_000);
  expect([room.receiving, sharedState.mock.calls.length < 30]).toEqual([false, true]);
  expect(JSON.stringify(w.servers[0].log)).toContain('database');
  isDown = false;
  await w.h.clock.advance(60_000);
  expect([seen, room.receiving]).toEqual([[[{ a: 1 }, ['a']]], true]);
});

test.each([
  ['gone', () => Promise.reject(new RequestError('gone'))],
  ['ERR_NO_HANDLER', () => undefined],
  ['ERR_TOO_LARGE', () => new Source(range(50_001).map((at) => [`${at}`, 1]))],
  ['ERR_TOO_LARGE', () => new Source([['a', new Uint8Array(5_000_000)]])],
  ['ERR_TOO_LARGE', () => new Source([['a'.repeat(2_000_000), new Uint8Array(3_000_000)]])],
  ['ERR_CODEC', () => new Source([[1 as never, 1]])],
])('a state that cannot be sent closes with %s', async (code, sharedState) => {
  const w = await clientWorld(1, { sharedState });
  const room = await w.wait(w.client('ada').subscribe('room'));
  const [events, { seen }] = [record(room), follow(room)];
  await w.h.clock.advance(1000);
  expect([seen, events]).toEqual([[], [`CLOSED ${code}`]]);
});

test('a gateway without the option is reported', async () => {
  const w = await clientWorld(1);
  const client = w.client('ada');
  await w.wait(client.subscribe('room').then(follow));
  expect(JSON.stringify(client.log)).toContain('no option sharedState');
  const own = await w.wait(w.servers[0].channels.subscribe('room'));
  expect(() => follow(own)).toThrow('has no state');
});

test.each(['client', 'leaf'])('a ticket renewal sends a %s none of its state', async (kind) => {
  const source = new Source(range(1000).map((at) => [`${at}`.padStart(10), 'x'.repeat(90)]));
  const authorize = (): { expiresAt: number } => ({ expiresAt: w.h.clock.epochMs + w.h.clock.now() + 60_000 });
  const w = await clientWorld(1, { sharedState: () => source, authorize });
  const browser = kind === 'client' ? w.client('ada') : await w.leaf('ada');
  const { seen } = await w.wait(('leaf' in browser ? browser.channels : browser).subscribe('room').then(follow));
  await w.h.clock.advance(39_000);
  browser.route.received.length = 0;
  await w.h.clock.advance(5000);
  const bytes = browser.route.received.reduce((sum, frame) => sum + frame.length, 0);
  expect([browser.route.connections, Math.floor(bytes / 1000), seen.length]).toEqual([2, 0, 1]);
});
