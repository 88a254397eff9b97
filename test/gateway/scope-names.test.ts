/** Nothing crosses scopes by omission: channels, messages to users, and the broadcasts of servers. */
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../src/client/index.js';
import type { ChannelAccess } from '../../src/gateway/gateway.js';
import { type Cluster, defineMessage } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createTestCluster } from '../../src/testing/index.js';
import { recorder } from '../support/cluster-harness.js';

const chat = defineMessage<string>('chat');
const news = defineMessage<string>('news');

/** A ticket is `USER in SCOPE`, or only a user. */
async function start(access: ChannelAccess | boolean = true) {
  const logger = recorder();
  const net = await createTestCluster(2, { logger });
  onTestFinished(() => net.close());
  const [server, other] = net.members as [Cluster, Cluster];
  const addGateway = (member: Cluster) =>
    net.addGateway(member, {
      authorize({ ticket }) {
        const [user = '', scope] = ticket.split(' in ');
        return { user, ...(scope && { scope }) };
      },
      authorizeChannel: () => access,
      expose: [{ leaves: 'none' }, chat, { message: news, receiveOnly: true, shared: true }],
    });
  const gateways = [await addGateway(server), await addGateway(other)] as const;
  const settle = async <T>(call: Promise<T>, ms = 1000) =>
    (await Promise.all([call.catch(({ message }) => message as T), net.advance(ms)]))[0];
  async function open(kind: string, ticket: string) {
    const options = { ticket, logger: {} };
    const leaf = kind === 'leaf' ? await net.addLeaf(gateways, options) : undefined;
    const browser = leaf ?? net.connect(gateways, options);
    const channels = (leaf ? createChannels(leaf) : browser) as Client;
    const heard: string[] = [];
    for (const source of leaf ? [channels, leaf as unknown as Client] : [channels]) {
      for (const type of [chat, news]) source.on(type, ({ data }) => heard.push(data));
      source.on('gap', () => heard.push('gap'));
    }
    await net.advance(1000);
    return { browser, channels, heard };
  }
  const warnings = (text: string) => logger.lines.filter((line) => line.includes(text));
  return { net, server, gateways, settle, open, warnings };
}

describe.each(['client', 'leaf'])('a %s with a scope', (kind) => {
  test("may use its scope's channel, and those below", async () => {
    const { open, settle, warnings } = await start();
    const { channels } = await open(kind, 'ada in acme/1');
    const allowed = [];
    for (const name of ['acme/1', 'acme/1/chat', 'acme', 'acme/10', 'acme/2', 'lobby', 'x/acme/1'])
      if (typeof (await settle(channels.subscribe(name))) === 'object') allowed.push(name);
    expect(allowed).toEqual(['acme/1', 'acme/1/chat']);
    expect(await settle(channels.publish('lobby', chat, 'hello'))).toMatch(/outside the scope "acme\/1".*shared: true/);
    expect(warnings('is outside the scope')).toHaveLength(1);
  });

  test('meets other scopes in a shared channel', async () => {
    const { open, settle } = await start({ read: true, write: true, shared: true });
    const [ada, eve] = [await open(kind, 'ada in acme'), await open(kind, 'eve in zeta')];
    (await settle(ada.channels.subscribe('lobby'))).on(chat, ({ data }) => ada.heard.push(data));
    await settle(eve.channels.publish('lobby', chat, 'hello'));
    expect(ada.heard).toEqual(['hello']);
  });

  test('gets no right from shared alone', async () => {
    const { open, settle } = await start({ shared: true });
    expect(await settle((await open(kind, 'ada in acme')).channels.subscribe('acme'))).toContain('is denied');
  });

  test.each([false, true])("gets a user's messages by its tenant, replayed: %s", async (isAway) => {
    const { net, server, open, settle, warnings } = await start();
    const tabs = [];
    for (const ticket of ['1 in acme', '1', 'acme/1 in acme/room', 'acme/1 in zeta', 'acme/1 in ac'])
      tabs.push(await open(kind, ticket));
    if (isAway) net.partition(...tabs.map(({ browser }) => browser));
    for (const user of ['1', 'acme/1']) {
      await settle(createChannels(server).sendToUser(user, chat, 'own'));
      await settle(createChannels(server).sendToUser(user, news, 'shared'));
    }
    net.heal();
    await net.advance(20_000);
    expect(tabs.map(({ heard }) => `${heard}`)).toEqual(['shared', 'own,shared', 'own,shared', 'shared', 'shared']);
    // One for each gateway that has had such a tab.
    expect(warnings('does not receive sendToUser() of type "chat"')).toHaveLength(isAway ? 2 : 1);
  });
});

test.each(['connected', 'away', 'moving'])('a %s leaf with a scope gets tagged or shared broadcasts', async (how) => {
  const { net, server, gateways, open, settle, warnings } = await start();
  const tabs = [await open('leaf', 'ada in acme'), await open('leaf', 'ben')];
  if (how !== 'connected') net.partition(...tabs.map(({ browser }) => browser));
  await settle(server.broadcast(chat, 'tagged', { tag: 'user=ada' }));
  await settle(server.broadcast(news, 'shared'));
  await settle(server.broadcast(chat, 'untagged'));
  if (how === 'moving') await settle(gateways[0].close());
  net.heal();
  await net.advance(30_000);
  expect(tabs.map(({ heard }) => `${heard}`)).toEqual(['tagged,shared', 'shared,untagged']);
  expect(warnings('do not receive broadcasts of type "chat" without a tag')).not.toEqual([]);
});
