/** The login guide as printed, with the real `jose` and `express-session`, for a client and a leaf. */
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { connect, defineMessage, defineRequest } from '../../../src/client/index.js';
import { createCluster } from '../../../src/index.browser.js';
import { createChannels } from '../../../src/modules/channel/index.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { FakeOrigin } from '../../support/fake-tabs.js';
import { endAll, Program } from '../../support/io/program.js';
import { createProject, type Project } from './project.js';

const chat = defineMessage<{ text: string; name?: string; at?: number }>('chat');
const setTopic = defineRequest<string, void>('topic.set');

let project: Project;
beforeAll(async () => {
  project = await createProject('login');
  await project.saveGuide('docs/guide/gateway.md');
});
afterEach(endAll);
afterAll(() => project?.remove());

async function startHost(file: string) {
  const server = new Program(process.execPath, ['host.js', file], { SESSION_SECRET: 's'.repeat(32) }, project.folder);
  return `127.0.0.1:${await server.prints(/listening on (\d+)/)}`;
}

async function visit(kind: string, host: string, cookie: string, tab?: { origin: FakeOrigin; ticket: string }) {
  class WithCookie extends WebSocket {
    constructor(url: string, protocols?: string[]) {
      super(url, protocols, { headers: { cookie } });
    }
  }
  const own = { WebSocket: WithCookie as never };
  const shared = tab && { WebSocket: tab.origin.tab(own).WebSocket, ticket: () => tab.ticket };
  const options = { gateways: `ws://${host}/gossip`, ...(shared ?? own) };
  if (kind === 'client') {
    const client = connect({ ...options, logger: {} });
    onTestFinished(() => client.close());
    await client.whenReady();
    return { lobby: await client.subscribe('lobby'), setTopic: (text: string) => client.request(setTopic, text) };
  }
  const leaf = await createCluster({ transport: webSocketTransport(options), logger: {} });
  onTestFinished(() => leaf.close());
  await leaf.join();
  const lobby = await createChannels(leaf).subscribe('lobby');
  return { lobby, setTopic: (text: string) => leaf.request(setTopic, text) };
}

test.each(['jwt-login.mjs', 'express-login.mjs'])('%s verifies users, names and roles', async (file) => {
  const host = await startHost(file);
  const cookieOf = async (path: string) =>
    (await fetch(`http://${host}${path}`, { method: 'POST' })).headers.get('set-cookie')?.split(';')[0] ?? '';
  const moderator = await cookieOf('/login?id=1&name=Ada&role=moderator');
  const reader = await cookieOf('/login?id=2&name=Ben&role=reader');
  const forged = moderator.slice(0, moderator.lastIndexOf('.')) + reader.slice(reader.lastIndexOf('.'));

  for (const kind of ['client', 'leaf']) {
    for (const cookie of ['', forged, 'token=%; connect.sid=s:%', await cookieOf('/cart')])
      await expect(visit(kind, host, cookie)).rejects.toThrow('please log in');
    const [ada, ben] = [await visit(kind, host, moderator), await visit(kind, host, reader)];
    const heard = new Promise((resolve) => ada.lobby.on(chat, resolve));
    await ben.lobby.publish(chat, { text: 'hi', name: 'Ada', at: 1 });
    const data = { text: 'hi', name: 'Ben', at: expect.closeTo(Date.now(), -5) };
    expect(await heard).toMatchObject({ data, from: { user: '2' } });

    await expect(ben.setTopic('mine')).rejects.toMatchObject({ code: 'forbidden' });
    await ada.setTopic(kind);
    expect(await new Promise((resolve) => ben.lobby.on('state', resolve))).toEqual(new Map([['topic', kind]]));
  }
});

test('ticket-login.mjs verifies each tab of a shared socket', async () => {
  const [host, cookieHost] = await Promise.all([startHost('ticket-login.mjs'), startHost('jwt-login.mjs')]);
  const ticketOf = async (query: string) => (await fetch(`http://${host}/ticket?${query}`, { method: 'POST' })).text();
  const origin = new FakeOrigin();
  onTestFinished(() => origin.close());

  for (const kind of ['client', 'leaf']) {
    const open = (ticket: string) => visit(kind, host, 'other=1', { origin, ticket });
    const moderator = await ticketOf('id=1&name=Ada&role=moderator');
    const [ada, ben] = [await open(moderator), await open(await ticketOf('id=2&name=Ben&role=reader'))];
    await ada.setTopic(kind);
    await expect(ben.setTopic('mine')).rejects.toMatchObject({ code: 'forbidden' });
    for (const ticket of ['', `${moderator}x`]) await expect(open(ticket)).rejects.toThrow('please log in');
    await expect(visit(kind, cookieHost, `token=${moderator}`)).rejects.toThrow('please log in');
  }
});
