/** A client that changes scopes, with calls that still wait. */
import { expect, onTestFinished, test } from 'vitest';
import { type Login, SharedChannels } from '../../src/adapters/react/channels.js';
import type { Client } from '../../src/client/index.js';
import { type Cluster, defineMessage, defineRequest } from '../../src/index.js';
import { createTestCluster } from '../../src/testing/index.js';

const chat = defineMessage<string>('chat');
const save = defineRequest<string, void>('save');

async function start() {
  const net = await createTestCluster(1, { logger: {} });
  onTestFinished(() => net.close());
  const [server] = net.members as [Cluster];
  const saved: string[] = [];
  const gateway = await net.addGateway(server, {
    authorize({ ticket }) {
      const [user = '', scope] = ticket.split(' in ');
      return { user, ...(scope && { scope }) };
    },
    authorizeChannel: () => ({ read: true, write: true, presence: true, shared: true }),
    onPublish: ({ data, from }) => void saved.push(`${data}: ${from.user} in ${from.scope}`),
    sharedState: ({ scope }) => ({ entries: () => [[`${scope}`, 1] as const], watch: () => () => {} }),
    expose: [chat, save],
  });
  server.handle(save, ({ data, from }) => void saved.push(`${data}: ${from.user} in ${from.scope}`));
  let ticket = 'ada in acme';
  const client = net.connect(gateway, { ticket: () => ticket, logger: {} });
  const logIn = (next: string) => {
    ticket = next;
    client.reconnect().catch(() => {});
  };
  return { net, client, saved, logIn };
}

const codeOf = (call: Promise<unknown>) => call.catch(({ code }) => code);

/** What `<GossipProvider>` gives its hooks. */
function hold(client: Client, name: string) {
  const shared = new SharedChannels({
    login: Reflect.get(client, Symbol.for('isogossip.login')) as () => Login,
    guard: Reflect.get(client, Symbol.for('isogossip.guard')) as () => (hasLoginEnded: boolean) => void,
    subscribe: (channel, options) => client.subscribe(channel, options),
    onStatus: (handler) => client.on('status', handler),
  });
  return shared.hold(name).channel;
}

test('a call before the first admission stays out of the next scope', async () => {
  const { net, client, saved, logIn } = await start();
  const early = codeOf(client.request(save, 'for acme'));
  logIn('ada in zeta');
  void client.request(save, 'for zeta');
  await net.advance(2000);
  expect([saved, await early]).toEqual([['for zeta: ada in zeta'], 'ERR_UNREACHABLE']);
});

test('a call for a scope that was never entered fails', async () => {
  const { net, client, saved, logIn } = await start();
  await Promise.all([client.whenReady(), net.advance(1000)]);
  net.partition(client);
  await net.advance(200);
  logIn('ada in zeta');
  const between = codeOf(client.request(save, 'for zeta'));
  await net.advance(200);
  net.heal();
  logIn('ada in acme');
  void client.request(save, 'for acme');
  await net.advance(2000);
  expect([saved, await between]).toEqual([['for acme: ada in acme'], 'ERR_UNREACHABLE']);
});

test('without a scope, an early call waits for the login', async () => {
  const { net, client, saved, logIn } = await start();
  void client.request(save, 'early');
  logIn('ada');
  await net.advance(2000);
  expect(saved).toEqual(['early: ada in undefined']);
});

test.each([
  ['ada in zeta', true, []],
  ['ada in zeta', false, []],
  ['ben in acme', true, []],
  ['ben in acme', false, []],
  ['ada in acme', true, ['hello: ada in acme']],
  ['ada in acme', false, ['hello: ada in acme']],
])("React's publish before a login as %s, subscribed: %s", async (next, isSubscribed, expected) => {
  const { net, client, saved, logIn } = await start();
  await Promise.all([client.whenReady(), net.advance(1000)]);
  const held = isSubscribed && hold(client, 'lobby');
  await net.advance(1000);
  net.partition(client);
  await net.advance(200);
  const published = codeOf((held || hold(client, 'lobby')).publish(chat, 'hello'));
  net.heal();
  logIn(next);
  await net.advance(2000);
  expect([saved, await published]).toEqual([expected, expected.length > 0 ? undefined : 'ERR_REFUSED']);
});

test('calls as the page loads run in the first scope', async () => {
  const { net, client, saved } = await start();
  const calls = [
    client.request(save, 'request'),
    client.publish('news', chat, 'message'),
    hold(client, 'lobby').publish(chat, 'hook'),
  ].map(codeOf);
  await net.advance(2000);
  expect(await Promise.all(calls)).toEqual([null, undefined, undefined]);
  expect(saved.sort()).toEqual(['hook: ada in acme', 'message: ada in acme', 'request: ada in acme']);
});

test.each([
  ['ada in zeta', ['late: ada in zeta'], 'ERR_UNREACHABLE'],
  ['ada', ['early: ada in undefined', 'late: ada in undefined'], undefined],
])("React's publish before the first admission, then a login as %s", async (next, expected, code) => {
  const { net, client, saved, logIn } = await start();
  void client.whenReady();
  const channel = hold(client, 'lobby');
  const early = codeOf(channel.publish(chat, 'early'));
  logIn(next);
  void channel.publish(chat, 'late');
  await net.advance(2000);
  expect([saved, await early]).toEqual([expected, code]);
});

test("React's publish for a scope that was never entered fails", async () => {
  const { net, client, saved, logIn } = await start();
  await Promise.all([client.whenReady(), net.advance(1000)]);
  logIn('ada in zeta');
  const channel = hold(client, 'lobby');
  const between = codeOf(channel.publish(chat, 'for zeta'));
  logIn('ada in acme');
  void channel.publish(chat, 'for acme');
  await net.advance(2000);
  expect([saved, await between]).toEqual([['for acme: ada in acme'], 'ERR_UNREACHABLE']);
});

test("React's first publish stays out of the next scope", async () => {
  const { net, client, saved, logIn } = await start();
  const early = codeOf(hold(client, 'lobby').publish(chat, 'for acme'));
  logIn('ada in zeta');
  await net.advance(2000);
  expect([saved, await early]).toEqual([[], 'ERR_UNREACHABLE']);
});

test("React's presence and shared state stay in their scope", async () => {
  const { net, client, logIn } = await start();
  const channel = hold(client, 'lobby');
  const read = () => [[...(channel.entries?.keys() ?? [])], channel.users()?.get('ada')];
  channel.followState();
  channel.setPresence({}, { of: 'acme' });
  await net.advance(1000);
  expect(read()).toEqual([['acme'], [{ of: 'acme' }]]);
  logIn('ada in zeta');
  await net.advance(15_000);
  expect(read()).toEqual([['zeta'], [{}]]);
});
