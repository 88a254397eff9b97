/** The hooks on rows from `sharedState.load`, and on a client's scope, in real React and virtual time. */
import { createElement as h, StrictMode } from 'react';
import { flushSync } from 'react-dom';
import { createRoot } from 'react-dom/client';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import {
  type ConnectionState,
  GossipProvider,
  type GossipProviderProps,
  useChannel,
  useSharedState,
  useStatus,
} from '../../../src/adapters/react/index.js';
import { clientWorld } from '../../client/world.js';

beforeEach(() => {
  vi.stubGlobal('window', { HTMLIFrameElement: class {} });
  vi.spyOn(console, 'warn').mockImplementation(() => {});
});
afterEach(() => void vi.restoreAllMocks());

const useRoom = (name?: string) => ({ channel: useChannel(name), rows: useSharedState(name) });

/** Renders the rows of the provider's scope. @returns the result of each render. */
function showBoard(props: GossipProviderProps) {
  const renders: (ConnectionState & ReturnType<typeof useRoom>)[] = [];
  const Rows = (connection: ConnectionState) => void renders.push({ ...connection, ...useRoom(connection.scope) });
  // A component of its own, which no event of the channel renders.
  const Board = () => h(Rows, useStatus());
  const container = { nodeType: 1, tagName: 'div', addEventListener() {}, ownerDocument: null };
  const root = createRoot(container as unknown as Element);
  onTestFinished(() => root.unmount());
  flushSync(() => root.render(h(StrictMode, {}, h(GossipProvider, props, h(Board)))));
  return renders;
}

/** A ticket is a user's name, which starts with the scope. Ada's page shows the row of `acme`. */
async function setUp() {
  const db = { isDown: false, rows: { acme: { a: 1 }, globex: { g: 1 } } as Record<string, object> };
  const w = await clientWorld(2, {
    authorize: ({ ticket }) => ({ user: ticket, scope: ticket.replace(/\/.*/, '') }),
    sharedState: {
      load(channel) {
        if (db.isDown) throw new Error('the database is down');
        return Object.entries(db.rows[channel] ?? {});
      },
    },
  });
  const login = { user: 'acme/ada' };
  const client = w.client('', 0, { ticket: () => login.user });
  const renders = showBoard({ client });
  const pass = (ms = 1000) => w.h.clock.advance(ms);
  await pass();
  /** The distinct maps that were rendered, as objects. */
  const history = () =>
    renders
      .filter(({ rows }, at) => at === 0 || rows !== renders[at - 1]?.rows)
      .map(({ rows }) => rows && Object.fromEntries(rows));
  return { ...w, clientOf: w.client, db, login, client, renders, pass, history, last: () => renders.at(-1) };
}

test.each([
  ['the same map', { a: 1 }, []],
  ['the missed rows', { a: 1, b: 2 }, [{ a: 1, b: 2 }]],
])('rows stay through a reconnect, which yields %s', async (_, rows, later) => {
  const { db, client, pass, history, last } = await setUp();
  client.route.to = undefined;
  client.route.socket.terminate();
  db.rows.acme = rows;
  await pass();
  expect(last()).toMatchObject({ status: 'reconnecting', scope: 'acme', channel: { receiving: false } });
  client.route.to = 1;
  await pass(10_000);
  expect(last()).toMatchObject({ status: 'connected', channel: { receiving: true, error: undefined } });
  expect(history()).toEqual([undefined, { a: 1 }, ...later]);
});

test.each(['stays', 'reconnects'])('a failing load sets the error of a tab that %s', async (how) => {
  const { db, client, servers, wait, pass, history, last } = await setUp();
  db.isDown = true;
  db.rows.acme = { a: 2 };
  await wait(servers[0].channels.refresh('acme'));
  if (how === 'reconnects') {
    client.route.to = 1;
    client.route.socket.terminate();
  }
  await pass(5000);
  const error = { code: 'ERR_HANDLER', temporary: true };
  expect(last()?.channel).toMatchObject({ status: 'subscribed', receiving: true, error });
  expect(history()).toEqual([undefined, { a: 1 }]);
  db.isDown = false;
  await pass(20_000);
  expect(last()?.channel).toMatchObject({ status: 'subscribed', receiving: true, error: undefined });
  expect(history()).toEqual([undefined, { a: 1 }, { a: 2 }]);
});

test('a failing first load sets the error, without rows', async () => {
  const { db, pass, clientOf } = await setUp();
  db.isDown = true;
  const renders = showBoard({ client: clientOf('globex/eve') });
  await pass();
  expect(renders.at(-1)).toMatchObject({ rows: undefined, channel: { error: { code: 'ERR_HANDLER' } } });
  db.isDown = false;
  await pass(20_000);
  expect(renders.at(-1)).toMatchObject({ rows: new Map([['g', 1]]), channel: { error: undefined } });
});

test.each(['reconnect', 'move'])('the page follows a scope that a %s changes', async (how) => {
  const { login, client, servers, stop, wait, pass, renders, last } = await setUp();
  expect(renders[0]).toMatchObject({ scope: undefined });
  expect(last()).toMatchObject({ scope: 'acme' });
  login.user = 'globex/eve';
  await wait(how === 'move' ? stop(servers[0]) : client.reconnect(), 30_000);
  await pass();
  expect(last()).toMatchObject({ scope: 'globex', channel: { error: undefined } });
  expect(last()?.rows).toEqual(new Map([['g', 1]]));
  expect(renders.filter(({ scope, rows }) => scope === 'globex' && rows?.has('a'))).toEqual([]);
});

test("a leaf's page gets its scope too", async () => {
  const { leaf, pass } = await setUp();
  const eve = await leaf('globex/eve');
  const renders = showBoard({ cluster: eve.leaf, channels: eve.channels });
  await pass();
  expect(renders.at(-1)).toMatchObject({ scope: 'globex', rows: new Map([['g', 1]]) });
});
