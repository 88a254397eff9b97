/** Which login a tab gets when its socket may have been opened by another tab, before a logout. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { type ClientOptions, connect } from '../../src/client/index.js';
import type { Authorize, AuthorizeRequest } from '../../src/gateway/gateway.js';
import { createCluster } from '../../src/index.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { startScenarioGateway } from '../client/scenario-gateway.js';
import { recorder } from '../support/cluster-harness.js';
import { FakeOrigin } from '../support/fake-tabs.js';
import { PairSocket } from '../support/socket-pair.js';

const gateways = 'wss://gateway/';
const byEither = ({ ticket, cookie }: Pick<AuthorizeRequest, 'ticket'> & Partial<AuthorizeRequest>) => {
  const user = ticket || cookie?.('user');
  return user ? { user } : 'please log in';
};

async function start(authorize: Authorize = byEither) {
  const { cluster, gateway } = await startScenarioGateway({ url: gateways, authorize, expose: [{ leaves: 'none' }] });
  const origin = new FakeOrigin();
  onTestFinished(() => {
    origin.close();
    return cluster.close();
  });
  const browser = { cookie: 'user=ada', sockets: 0 };
  class Socket extends PairSocket {
    constructor(url: string, protocols: string[] = []) {
      super();
      const theirs = new PairSocket();
      [this.peer, theirs.peer] = [theirs, this];
      const headers = new Headers({ cookie: browser.cookie, 'sec-websocket-protocol': protocols.join() });
      browser.sockets++;
      queueMicrotask(() => {
        for (const socket of [theirs, this]) socket.opened(protocols[0] ?? '');
        gateway.accept(theirs, { url, headers });
      });
    }
  }
  const logger = recorder();
  /** @returns the user of a new page, or why it is refused. */
  async function load(kind: string, more: Pick<ClientOptions, 'ticket'> = {}) {
    await new Promise((resolve) => setTimeout(resolve, 3));
    const options = { gateways, WebSocket: origin.tab({ WebSocket: Socket }).WebSocket, ...more };
    const page =
      kind === 'client'
        ? connect({ ...options, logger })
        : await createCluster({ transport: webSocketTransport(options), logger });
    onTestFinished(() => page.close());
    const user = 'self' in page ? page.join().then(() => page.self.user) : page.whenReady().then(() => page.user);
    return user.catch(({ message }) => message);
  }
  return { browser, load, warnings: vi.spyOn(logger, 'warn') };
}

test.each([
  ['client', {}],
  ['leaf', {}],
  ['client', { ticket: () => '' }],
  ['leaf', { ticket: () => '' }],
])('a new %s with %o uses the current cookies', async (kind, options) => {
  const { browser, load } = await start();
  const users = [];
  for (browser.cookie of ['user=ada', '', 'user=ben']) users.push(await load(kind, options));
  expect(users).toEqual(['ada', expect.stringContaining('please log in'), 'ben']);
});

test('a clock that was set back revives no former login', async () => {
  const { browser, load } = await start();
  await load('client');
  const { now } = Date;
  const earlier = vi.spyOn(Date, 'now').mockImplementation(() => now() - 60_000);
  onTestFinished(() => earlier.mockRestore());
  browser.cookie = 'user=ben';
  expect(await load('client')).toBe('ben');
});

test.each(['client', 'leaf'])('only a %s without a ticket is warned', async (kind) => {
  const { browser, load, warnings } = await start();
  for (const ticket of ['ada', 'ben']) expect(await load(kind, { ticket })).toBe(ticket);
  expect([browser.sockets, warnings.mock.calls]).toEqual([1, []]);
  await load(kind);
  expect(warnings.mock.calls.map(([text]) => text)).toEqual([expect.stringContaining('needs the option ticket')]);
});

test.each<[string, (request: AuthorizeRequest) => unknown]>([
  ['cookie()', ({ cookie }) => cookie('user')],
  ['cookies', ({ cookies }) => cookies.user],
  ['the header', ({ headers }) => headers.get('Cookie')],
  ['a cookie and throws', ({ cookies }) => (cookies.user as string).trim()],
])('a ticket is refused if authorize reads %s', async (_, read) => {
  const { load } = await start((request) => ({ user: String(read(request as AuthorizeRequest)) }));
  expect(await load('client', { ticket: 'room' })).toContain('authorize read a cookie');
});

test('a copy of the request has no cookies', async () => {
  let copy = '';
  const { load } = await start((request) => {
    copy = JSON.stringify([request, [...request.headers]]);
    return { user: request.ticket };
  });
  expect([await load('client', { ticket: 'ben' }), copy.includes('user=ada')]).toEqual(['ben', false]);
});
