/** The hooks in real React when subscribing fails, with clients and servers in virtual time. */
import { createElement as h } from 'react';
import { flushSync } from 'react-dom';
import { createRoot } from 'react-dom/client';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import {
  type ChannelHandle,
  GossipProvider,
  type GossipProviderProps,
  useChannel,
  useMessage,
  usePresence,
  useStatus,
} from '../../../src/adapters/react/index.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { KINDS, openLeaf } from '../../client/both-kinds.js';
import { chat, clientWorld, range } from '../../client/world.js';
import { code } from '../../support/cluster-harness.js';

beforeEach(() => {
  vi.stubGlobal('window', { HTMLIFrameElement: class {} });
  vi.spyOn(console, 'warn').mockImplementation(() => {});
});
afterEach(() => void vi.restoreAllMocks());

/** A page with one row for each channel. */
function createPage(props: GossipProviderProps, presence?: string | object) {
  const container = { nodeType: 1, tagName: 'div', addEventListener() {}, ownerDocument: null };
  const root = createRoot(container as unknown as Element);
  onTestFinished(() => root.unmount());
  const rows: Record<string, ChannelHandle> = {};
  const received: unknown[] = [];
  function Row({ name }: { name: string }) {
    rows[name] = useChannel(name);
    // A new object at each render, as pages write it.
    usePresence(name, structuredClone(presence));
    useMessage(name, chat, ({ data }) => received.push(data));
    return null;
  }
  const show = (...names: string[]) =>
    flushSync(() => root.render(h(GossipProvider, props, ...names.map((name) => h(Row, { key: name, name })))));
  function Inbox() {
    useMessage(chat, ({ data }) => received.push(data));
    return null;
  }
  const showInbox = () => flushSync(() => root.render(h(GossipProvider, props, h(Inbox))));
  function showBanner() {
    const shown = {};
    function Banner() {
      Object.assign(shown, useStatus());
      return null;
    }
    flushSync(() => root.render(h(GossipProvider, props, h(Banner))));
    return shown;
  }
  return { rows, received, show, showInbox, showBanner };
}

function database() {
  const db = {
    isDown: true,
    queries: 0,
    authorizeChannel: (_: unknown, name: string) => {
      db.queries++;
      if (db.isDown) throw new Error('the database is down');
      return name !== 'secret';
    },
  };
  return db;
}

test.each(['client', 'leaf'])('a %s retries an exception with backoff, but no denial', async (kind) => {
  const db = database();
  const w = await clientWorld(1, { authorizeChannel: db.authorizeChannel });
  const leaf = kind === 'leaf' && (await w.leaf('ada'));
  const { rows, received, show } = createPage(
    leaf ? { cluster: leaf.leaf, channels: leaf.channels } : { client: w.client('ada') },
  );
  show('room', 'secret');
  await w.h.clock.advance(60_000);
  expect(rows.room).toMatchObject({ status: 'subscribing', receiving: false, error: { code: 'ERR_REFUSED' } });
  expect(db.queries).toBeLessThan(30);
  db.isDown = false;
  await w.h.clock.advance(16_000);
  expect(rows.room).toMatchObject({ status: 'subscribed', receiving: true, error: undefined });
  expect(rows.secret).toMatchObject({ status: 'closed', error: { temporary: false } });
  db.queries = 0;
  await w.servers[0].channels.publish('room', chat, 'hello');
  await w.h.clock.advance(30_000);
  expect([received, db.queries]).toEqual([['hello'], 0]);
});

test('publish rejects at a failure, and an unmount ends the retries', async () => {
  const db = database();
  const w = await clientWorld(1, { authorizeChannel: db.authorizeChannel });
  const { rows, show } = createPage({ client: w.client('ada') });
  show('room');
  await w.h.clock.advance(1000);
  await expect(w.wait(Promise.resolve(rows.room?.publish(chat, 1)))).rejects.toEqual(code('ERR_REFUSED'));
  show();
  db.queries = 0;
  await w.h.clock.advance(30_000);
  expect(db.queries).toBe(0);
});

test('publish times out while the client is offline', async () => {
  const w = await clientWorld(1);
  const client = w.client('ada');
  client.route.to = undefined;
  const { rows, show } = createPage({ client });
  show('room');
  await expect(w.wait(Promise.resolve(rows.room?.publish(chat, 1)), 31_000)).rejects.toEqual(code('ERR_TIMEOUT'));
  client.route.to = 0;
  await w.h.until(() => rows.room?.receiving === true, 16_000);
});

test('shows that a channel is not receiving until it resumes', async () => {
  const db = database();
  const w = await clientWorld(1, { authorizeChannel: db.authorizeChannel });
  const client = w.client('ada');
  const { rows, received, show } = createPage({ client });
  db.isDown = false;
  show('room');
  await w.h.clock.advance(1000);
  db.isDown = true;
  client.route.socket.terminate();
  await w.servers[0].channels.publish('room', chat, 'missed');
  await w.h.clock.advance(3000);
  expect(client.status).toBe('connected');
  expect(rows.room).toMatchObject({ status: 'subscribed', receiving: false, error: undefined });
  db.isDown = false;
  await w.h.clock.advance(16_000);
  expect([rows.room?.receiving, rows.room?.gaps, received]).toEqual([true, 0, ['missed']]);
});

test('navigation ends the old channels before it starts the new', async () => {
  const w = await clientWorld(1);
  const { rows, show } = createPage({ client: w.client('ada') });
  const page = (n: number) => range(80).map((row) => `${n}:${row}`);
  show(...page(0));
  await w.h.clock.advance(10_000);
  show(...page(1));
  await w.h.clock.advance(3000);
  expect(page(1).filter((name) => !rows[name]?.receiving)).toEqual([]);
  expect(console.warn).not.toHaveBeenCalled();
  // These clicks exceed the gateway's rate of subscriptions.
  for (const n of [2, 3, 4]) {
    show(...page(n));
    await w.h.clock.advance(300);
  }
  await w.h.clock.advance(20_000);
  expect(page(4).filter((name) => !rows[name]?.receiving)).toEqual([]);
  expect(w.servers[0].cluster.stats()['channels.subscriptions']).toBe(80);
});

test('a full presence list costs no messages', async () => {
  const w = await clientWorld(1);
  const { channels } = w.servers[0];
  await w.wait(Promise.all(range(100).map(() => channels.subscribe('room', { user: 'ada', presence: 0 }))));
  const { rows, received, show } = createPage({ client: w.client('ada') }, 'here');
  show('room');
  await w.h.clock.advance(1000);
  await channels.publish('room', chat, 'hello');
  await w.h.clock.advance(1000);
  expect([rows.room?.receiving, received]).toEqual([true, ['hello']]);
});

test('retry connects a refused client at once, as the next user', async () => {
  const w = await clientWorld(1);
  let user = 'ada';
  const client = w.client('', 0, { ticket: () => user, random: () => 0.99 });
  const { rows, show } = createPage({ client });
  show('room');
  await w.h.until(() => rows.room?.receiving === true, 1000);
  user = '';
  await w.wait(w.servers[0].gateway.disconnect({ user: 'ada' }));
  await w.h.until(() => client.status === 'refused', 1000);
  user = 'ben';
  rows.room?.retry();
  await w.h.until(() => rows.room?.receiving === true, 500);
  expect([client.user, rows.room?.gaps]).toEqual(['ben', 1]);
});

test('repeated retries let a slow login finish', async () => {
  const w = await clientWorld(1, {
    authorize: () => new Promise((resolve) => w.h.clock.schedule(3000, () => resolve({ user: 'ada' }))),
  });
  const client = w.client('ada');
  const { rows, show } = createPage({ client });
  show('room');
  for (let second = 0; second < 6; second++) {
    await w.h.clock.advance(1000);
    rows.room?.retry();
  }
  expect([rows.room?.receiving, client.route.connections]).toEqual([true, 2]);
});

test("retry keeps a guest's connection, and a login opens the channel", async () => {
  const w = await clientWorld(1, {
    authorize: ({ ticket }) => !ticket || { user: ticket },
    authorizeChannel: ({ user }) => !!user,
  });
  let user = '';
  const client = w.client('', 0, { ticket: () => user });
  const { rows, show } = createPage({ client });
  show('room');
  await w.h.until(() => rows.room?.status === 'closed', 1000);
  rows.room?.retry();
  await w.h.clock.advance(1000);
  expect([rows.room?.status, client.route.connections]).toEqual(['closed', 1]);
  user = 'ada';
  await w.wait(client.reconnect());
  await w.h.until(() => rows.room?.receiving === true, 500);
});

test("useMessage without a channel gets the user's messages while mounted", async () => {
  const w = await clientWorld(1);
  const client = w.client('ada');
  const { received, show, showInbox } = createPage({ client });
  for (const [text, render] of Object.entries({ mounted: showInbox, unmounted: show })) {
    render();
    await w.wait(client.whenReady());
    await w.wait(w.servers[0].channels.sendToUser('ada', chat, text));
    await w.h.clock.advance(100);
  }
  await w.wait(client.close());
  showInbox();
  expect(received).toEqual(['mounted']);
});

test('a guest who logs in becomes present', async () => {
  const w = await clientWorld(1, {
    authorize: ({ ticket }) => !ticket || { user: ticket },
    authorizeChannel: ({ user }) => ({ read: true, presence: !!user }),
  });
  const other = await w.wait(w.client('ben').subscribe('room'));
  let user = '';
  const client = w.client('', 0, { ticket: () => user });
  const { rows, show } = createPage({ client }, 'here');
  show('room');
  await w.h.until(() => !!rows.room?.error, 1000);
  user = 'ada';
  await w.wait(client.reconnect());
  await w.h.clock.advance(1000);
  expect([[...other.users()], rows.room?.error]).toEqual([[['ada', ['here']]], undefined]);
});

test.each(KINDS)("hooks show a %s's denial until the next login", async (kind) => {
  const w = await clientWorld(1);
  let user = 'ada';
  const ticket = async () => user;
  const browser = kind === 'leaf' ? await openLeaf(w, ticket) : w.client('', 0, { ticket });
  const props =
    'leaf' in browser ? { cluster: browser.leaf, channels: createChannels(browser.leaf) } : { client: browser };
  const { rows, show } = createPage(props);
  const banner = createPage(props).showBanner();
  show('room');
  await w.h.until(() => rows.room?.receiving === true, 1000);
  user = '';
  await w.wait(w.servers[0].gateway.disconnect({ user: 'ada' }));
  await w.h.clock.advance(1000);
  const error = { code: 'ERR_REFUSED', temporary: false };
  expect([rows.room, banner]).toMatchObject([{ receiving: false, error }, { error }]);
  user = 'ada';
  await w.wait(browser.reconnect());
  await w.h.clock.advance(1000);
  expect([rows.room, banner]).toMatchObject([{ receiving: true, error: undefined }, { error: undefined }]);
});

test('a channel that may not read keeps its error after a reconnect', async () => {
  const w = await clientWorld(1, { authorizeChannel: () => ({ write: true }) });
  const client = w.client('ada');
  const { rows, show } = createPage({ client });
  show('room');
  await w.h.until(() => !!rows.room?.error, 1000);
  client.route.socket.terminate();
  await w.h.clock.advance(2000);
  expect([client.status, rows.room?.error]).toEqual(['connected', code('ERR_REFUSED')]);
});

test.each(['stays open', 'is closed meanwhile'])('the next user gets no presence in a channel that %s', async (how) => {
  const w = await clientWorld(1, { authorizeChannel: ({ user }) => user !== 'eve' });
  const watcher = await w.wait(w.client('cyd').subscribe('room'));
  const states = new Set<string>();
  watcher.on('presence', () => states.add(JSON.stringify(watcher.users().get('ben') ?? 'absent')));
  let user = 'ada';
  const client = w.client('', 0, { ticket: () => user });
  const presence = { name: 'Ada' };
  const { show } = createPage({ client }, presence);
  show('room');
  await w.h.clock.advance(1000);
  for (user of how === 'stays open' ? ['ben'] : ['eve', 'ben']) {
    const login = client.reconnect();
    show('room');
    await w.wait(login);
    await w.h.clock.advance(1000);
    show('room');
  }
  await w.h.clock.advance(1000);
  presence.name = 'Ben';
  show('room');
  await w.h.clock.advance(1000);
  expect([...states]).toEqual(['"absent"', '[{}]', '[{"name":"Ben"}]']);
});
