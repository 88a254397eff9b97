/** The hooks in real React, with clients and members that are connected in memory. */
import { readFileSync } from 'node:fs';
import { Activity, createElement as h, type ReactNode, StrictMode } from 'react';
import { flushSync } from 'react-dom';
import { createRoot } from 'react-dom/client';
import { renderToString } from 'react-dom/server';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import {
  GossipProvider,
  type GossipProviderProps,
  useChannel,
  useMembers,
  useMessage,
  usePresence,
  useSnapshot,
  useStatus,
  useStore,
} from '../../../src/adapters/react/index.js';
import { createGateway } from '../../../src/gateway/gateway.js';
import { type Cluster, defineMessage } from '../../../src/index.js';
import { type Channels, createChannels } from '../../../src/modules/channel/index.js';
import { createStore } from '../../../src/modules/store/store.js';
import { createTestCluster, type TestCluster } from '../../../src/testing/index.js';
import { ROOT } from '../../support/io/docs.js';

const chat = defineMessage<string>('chat');
const until = (check: () => unknown) => vi.waitFor(check, { timeout: 20_000, interval: 5 });

/** Components that return nothing need only this much of a DOM. */
function createPage(props: GossipProviderProps) {
  const container = { nodeType: 1, tagName: 'div', addEventListener() {}, ownerDocument: null };
  const root = createRoot(container as unknown as Element);
  onTestFinished(() => root.unmount());
  return (...children: ReactNode[]) =>
    flushSync(() => root.render(h(StrictMode, {}, h(GossipProvider, props, ...children))));
}

/** A component that calls a hook and records its results. */
function probe<T>(useHook: () => T) {
  const results: T[] = [];
  const Probe = () => void results.push(useHook());
  return { results, last: () => results.at(-1) as T, element: () => h(Probe) };
}

let world: TestCluster;
let server: Cluster;
let channels: Channels;
let gateway: Awaited<ReturnType<typeof createGateway>>;
let denied: Set<string>;
let authorized: string[];
const connect = (ticket: string) => world.connect(gateway, { ticket, logger: {} });

beforeEach(async () => {
  vi.stubGlobal('window', { HTMLIFrameElement: class {} });
  vi.spyOn(console, 'warn').mockImplementation(() => {});
  world = await createTestCluster(2);
  server = world.members[0] as Cluster;
  channels = createChannels(server);
  denied = new Set();
  authorized = [];
  gateway = await createGateway(server, {
    url: 'ws://localhost/',
    channels,
    expose: [chat],
    authorize: ({ ticket = '' }) => (denied.has(ticket) ? 'please log in' : { user: ticket }),
    authorizeChannel: (_, name) => authorized.push(name) > 0 && !denied.has(name),
    snapshot: (_, name) => channels.publish(name, chat, 'live').then(() => `state of ${name}`),
  });
});
afterEach(async () => {
  await world.close();
  vi.restoreAllMocks();
});

test('both builds start with the use client directive', () => {
  for (const folder of ['dist', 'dist/cjs']) {
    const code = readFileSync(`${ROOT}${folder}/adapters/react/index.js`, 'utf8');
    expect(code).toMatch(/^("use strict";\s*)?"use client";/);
  }
  expect(readFileSync(`${ROOT}dist/adapters/react/index.js`, 'utf8').match(/(from|import) ".*"/g)).toEqual([
    'from "react"',
  ]);
});

test('server rendering shows initial values and does not connect', async () => {
  const client = connect('ada');
  const store = await createStore(server);
  await store.set('title', 'secret');
  const Room = () => {
    useMessage('room', chat, () => {});
    return `${useStatus().status} ${useChannel('room').status} ${usePresence('room', {}).size}`;
  };
  const Leaf = () => `${useStatus().status} ${useMembers().length} ${useStore(store, 'title')}`;
  expect(renderToString(h(GossipProvider, { client }, h(Room)))).toBe('connecting subscribing 0');
  expect(renderToString(h(GossipProvider, { cluster: server }, h(Leaf)))).toBe('connecting 0 undefined');
  expect(client.status).toBe('idle');
});

test('useSnapshot comes before messages, also in a later component', async () => {
  const [first, later]: [string[], string[]] = [[], []];
  const room = probe(() => {
    useMessage('room', chat, ({ data }) => first.push(data));
    useSnapshot<string>('room', (state) => first.push(state));
  });
  const render = createPage({ client: connect('ada') });
  render(room.element());
  await until(() => expect(first).toEqual(['state of room', 'live']));
  render(room.element(), probe(() => useSnapshot<string>('room', (state) => later.push(state))).element());
  await until(() => expect(later).toEqual(['state of room']));
});

test('components share one subscription in StrictMode', async () => {
  const received: string[] = [];
  const listener = probe(() => useMessage('room', chat, ({ data }) => received.push(data)));
  const channel = probe(() => useChannel('room'));
  createPage({ client: connect('ada') })(listener.element(), channel.element());
  await until(() => expect(channel.last().status).toBe('subscribed'));
  for (const text of ['one', 'two']) await channels.publish('room', chat, text);
  await until(() => expect(received).toEqual(['one', 'two']));
  expect(authorized).toEqual(['room']);
});

test('a component renders only when its own data changes', async () => {
  const received: string[] = [];
  const here = probe(() => usePresence('room', { typing: false }));
  const others = [
    probe(() => useMessage('room', chat, ({ data }) => received.push(data))),
    probe(useStatus),
    probe(() => useChannel('room')),
    probe(() => usePresence('other')),
  ];
  createPage({ client: connect('ada') })(...[here, ...others].map((one) => one.element()));
  await until(() => expect(here.last().get('ada')).toEqual([{ typing: false }]));
  const counts = () => others.map(({ results }) => results.length);
  const before = counts();
  const ben = await connect('ben').subscribe('room', { presence: { typing: true } });
  await ben.publish(chat, 'hello');
  await until(() => expect([here.last().size, received]).toEqual([2, ['hello']]));
  expect(counts()).toEqual(before);
});

test('a remounted component keeps its subscription and presence', async () => {
  const ben = await connect('ben').subscribe('room');
  const sizes: number[] = [];
  ben.on('presence', () => sizes.push(ben.users().size));
  const render = createPage({ client: connect('ada') });
  for (const state of ['before', 'after']) {
    render(probe(() => usePresence('room', state)).element());
    await until(() => expect(ben.users().get('ada')).toEqual([state]));
  }
  render();
  await until(() => expect(sizes).toEqual([1, 1, 0]));
  expect(authorized).toEqual(['room', 'room']);
});

test('uses the latest handler and follows the channel name', async () => {
  const received: string[] = [];
  let [name, label] = ['a', 'first'];
  const room = probe(() => {
    const rendered = label;
    useMessage(name, defineMessage<string>('chat'), ({ data }) => received.push(`${rendered} ${data}`));
    return useChannel(name);
  });
  const render = createPage({ client: connect('ada') });
  for ([name, label] of [
    ['a', 'first'],
    ['a', 'second'],
    ['b', 'third'],
  ] as const) {
    render(room.element());
    await until(() => expect(room.last().status).toBe('subscribed'));
    for (const to of ['a', 'b']) await channels.publish(to, chat, to);
    await until(() => expect(received.at(-1)).toContain(label));
  }
  expect(received).toEqual(['first a', 'second a', 'third b']);
});

test('messages published before subscribing survive an unmount', async () => {
  const received: string[] = [];
  (await channels.subscribe('room')).on(chat, ({ data }) => received.push(data));
  const room = probe(() => useChannel('room'));
  const render = createPage({ client: connect('ada') });
  render(room.element());
  const published = ['one', 'two'].map((text) => room.last().publish(chat, text));
  render();
  await Promise.all(published);
  await until(() => expect(received).toEqual(['one', 'two']));
});

test.each(['client', 'member'])('publish of a %s sends the data of the call', async (kind) => {
  const lines = defineMessage<number[]>('chat');
  const received: number[][] = [];
  (await channels.subscribe('room')).on(lines, ({ data }) => received.push(data));
  const room = probe(() => useChannel('room'));
  createPage(kind === 'client' ? { client: connect('ada') } : { cluster: server, channels })(room.element());
  // Before the subscription has started, and afterwards.
  for (const line of [1, 2]) {
    const batch = [line];
    const published = room.last().publish(lines, batch);
    batch.length = 0;
    await published;
  }
  await until(() => expect(received).toEqual([[1], [2]]));
  await expect(room.last().publish(lines, Symbol() as never)).rejects.toMatchObject({ code: 'ERR_CODEC' });
});

test('reports a revocation, and a gap after retry', async () => {
  const room = probe(() => ({ ...useChannel('room'), users: usePresence('room', 'here') }));
  createPage({ client: connect('ada') })(room.element());
  await until(() => expect(room.last().users.size).toBe(1));
  await channels.revoke('ada', 'room');
  await until(() => expect(room.last()).toMatchObject({ status: 'closed', error: { code: 'ERR_REFUSED' }, gaps: 0 }));
  expect(room.last().users.size).toBe(0);
  await expect(room.last().publish(chat, 'hello')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  room.last().retry();
  await until(() => expect(room.last()).toMatchObject({ status: 'subscribed', error: undefined, gaps: 1 }));
  await until(() => expect(room.last().users.size).toBe(1));
});

test('counts a gap when a server crashes', async () => {
  const other = world.members[1] as Cluster;
  const received: string[] = [];
  const room = probe(() => {
    useMessage('room', chat, ({ data }) => received.push(data));
    return useChannel('room');
  });
  const there = createChannels(other);
  createPage({ client: connect('ada') })(room.element());
  await until(async () => {
    await there.publish('room', chat, 'hello');
    expect(received).toContain('hello');
  });
  expect(room.last().gaps).toBe(0);
  await world.crash(other);
  await until(() => expect(room.last()).toMatchObject({ status: 'subscribed', gaps: 1 }));
});

test('subscribes by itself once a refused client is admitted', async () => {
  denied.add('ada');
  const client = connect('ada');
  const room = probe(() => ({ connection: useStatus(), channel: useChannel('room') }));
  createPage({ client })(room.element());
  await until(() => expect(room.last().channel.status).toBe('closed'));
  expect(room.last().connection).toMatchObject({ status: 'refused', error: { code: 'ERR_REFUSED' } });
  denied.clear();
  await client.whenReady();
  await until(() => expect(room.last().channel.status).toBe('subscribed'));
  expect(room.last().connection).toEqual({ status: 'connected', error: undefined });
});

test('shows the new reason when a refusal changes', async () => {
  const client = connect('ada');
  const connection = probe(useStatus);
  createPage({ client })(connection.element());
  await client.whenReady();
  denied.add('ada');
  await gateway.disconnect({ user: 'ada' });
  await until(() => expect(connection.last().status).toBe('refused'));
  await expect(client.whenReady()).rejects.toThrow('please log in');
  await until(() => expect(connection.last().error?.message).toContain('please log in'));
});

test('reports an oversized presence state once', async () => {
  let size = 2000;
  const room = probe(() => ({ ...useChannel('room'), users: usePresence('room', { text: 'x'.repeat(size) }) }));
  const render = createPage({ client: connect('ada') });
  render(room.element());
  await until(() => expect(room.last()).toMatchObject({ status: 'subscribed', error: { code: 'ERR_TOO_LARGE' } }));
  size = 1;
  render(room.element());
  await until(() => expect([room.last().error, room.last().users.size]).toEqual([undefined, 1]));
  expect(console.warn).toHaveBeenCalledOnce();
});

test('a member shows members, messages and one store key', async () => {
  const store = await createStore(server);
  const received: string[] = [];
  const title = probe(() => useStore(store, 'title'));
  const others = probe(() => {
    useMessage(chat, ({ data }) => received.push(data));
    return { members: useMembers().length, other: useStore(store, 'other'), status: useChannel('room').status };
  });
  const render = createPage({ cluster: server, channels });
  render(title.element(), others.element());
  await store.set('title', { text: 'plan' });
  await until(() => expect(title.last()).toEqual({ text: 'plan' }));
  const renders = title.results.length;
  await store.set('other', 1);
  await (await world.add()).broadcast(chat, 'hello');
  await until(() => expect(others.last()).toEqual({ members: 3, other: 1, status: 'subscribed' }));
  await until(() => expect(received).toEqual(['hello']));
  expect(title.results).toHaveLength(renders);

  await store.close();
  const late = probe(() => useStore(store, 'title'));
  render(late.element());
  expect(late.last()).toEqual({ text: 'plan' });
});

test('names the fix when a hook or provider is misused', () => {
  const client = connect('ada');
  const rendered = (props: object, useHook: () => unknown) => () =>
    renderToString(h(GossipProvider, props, probe(useHook).element()));
  expect(() => renderToString(probe(useStatus).element())).toThrow('inside <GossipProvider>');
  expect(rendered({ client }, useMembers)).toThrow('call usePresence');
  expect(rendered({ client, cluster: server }, useStatus)).toThrow('not both');
  expect(rendered({ cluster: Promise.resolve(server) }, useStatus)).toThrow('await createCluster');
});

test.each([
  ['alone', false],
  ['beside a visible one', true],
])('a component that was hidden %s counts a gap', async (_, isShared) => {
  const render = createPage({ client: connect('ada') });
  const seen: string[] = [];
  const hidden = probe(() => {
    useMessage('room', chat, ({ data }) => seen.push(data));
    return useChannel('room');
  });
  const visible = probe(() => useChannel(isShared ? 'room' : undefined));
  const show = (mode: 'visible' | 'hidden') =>
    render(visible.element(), h(Activity, { mode } as never, hidden.element()));
  const settled = () => new Promise((resolve) => setImmediate(resolve));
  show('visible');
  await until(() => expect(hidden.last()).toMatchObject({ status: 'subscribed', gaps: 0 }));
  for (const gaps of [1, 2]) {
    show('hidden');
    await settled();
    show('visible');
    await until(() => expect(hidden.last()).toMatchObject({ status: 'subscribed', gaps }));
    await channels.publish('room', chat, `after ${gaps}`);
    await until(() => expect(seen.at(-1)).toBe(`after ${gaps}`));
  }
  const counts = hidden.results.map(({ gaps }) => gaps);
  expect(counts).toEqual([...counts].sort());
  expect(counts.at(-1)).toBe(2);
  expect(visible.last().gaps).toBe(isShared ? 2 : 0);
});
