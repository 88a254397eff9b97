/** Clients and channels of leaves at the gateways of other versions. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { OLDEST_CLIENT_REVISION } from '../../../src/base/features.js';
import type { GatewayOptions } from '../../../src/gateway/gateway.js';
import type { Cluster } from '../../../src/index.js';
import { Calls } from '../../../src/subscriptions/calls.js';
import { bothWays, describeReleases, today, type Version } from './versions.js';

const SOON = { timeout: 10_000 };

function typesOf(version: Version) {
  return {
    chat: version['.'].defineMessage<string>('chat'),
    whoami: version['.'].defineRequest<null, string | undefined>('whoami'),
  };
}

async function startServer(version: Version, seed?: Cluster, more: Pick<GatewayOptions, 'onPresence'> = {}) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local' });
  onTestFinished(() => cluster.close());
  if (seed) await cluster.join(seed.address);
  const { chat, whoami } = typesOf(version);
  cluster.handle(whoami, ({ from }) => from.user);
  const channels = version['./channels'].createChannels(cluster);
  const { url } = await version['./gateway'].createGateway(cluster, {
    listen: version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
    channels,
    expose: [chat, whoami, { leaves: 'none' }],
    authorize: ({ ticket }) => ({ user: ticket }),
    authorizeChannel: (_, name) => name === 'room',
    ...more,
  });
  return { cluster, channels, url, chat };
}

function startClient(version: Version, gateways: string[], ticket: string) {
  const client = version['./client'].connect({ gateways, ticket });
  onTestFinished(() => client.close());
  return client;
}

await describeReleases('clients and gateways of both versions', (released) => {
  test.each(bothWays(released))(
    'a $name client uses every feature of the other gateway',
    async (ofClient, ofGateway) => {
      const { url, channels } = await startServer(ofGateway);
      const { chat, whoami } = typesOf(ofClient);
      const [ada, ben] = [startClient(ofClient, [url], 'ada'), startClient(ofClient, [url], 'ben')];
      const [own, room] = await Promise.all([ada.subscribe('room', { presence: 'idle' }), ben.subscribe('room')]);
      const received: string[] = [];
      room.on(chat, ({ data, from }) => received.push(`${from.user}: ${data.length}`));
      await Promise.all([own.publish(chat, 'hello'), own.publish(chat, 'x'.repeat(300_000))]);
      await expect.poll(() => received, SOON).toEqual(['ada: 5', 'ada: 300000']);
      own.setPresence('typing');
      await expect.poll(() => [...room.users()], SOON).toEqual([['ada', ['typing']]]);
      expect(await ben.request(whoami, null)).toBe('ben');
      await expect(ben.subscribe('private')).rejects.toMatchObject({ code: 'ERR_REFUSED' });
      const closed = new Promise((resolve) => own.on('closed', resolve));
      await channels.revoke('ada', 'room');
      await closed;
      await expect.poll(() => room.users().size, SOON).toBe(0);
    },
  );

  test.each(bothWays(released))('$name pages and servers see what onPresence has replaced', async (own, other) => {
    const old = await startServer(own);
    const { url } = await startServer(other, old.cluster, {
      onPresence: ({ state, from, replace }) => replace(`${from.user} is ${state}`),
    });
    const transport = own['./transport/websocket'].webSocketTransport({ gateways: [url], ticket: 'ben' });
    const leaf = await own['.'].createCluster({ transport });
    onTestFinished(() => leaf.close());
    const senders = [
      await startClient(own, [url], 'ada').subscribe('room', { presence: 'idle' }),
      await own['./channels'].createChannels(leaf).subscribe('room', { presence: 'idle' }),
    ];
    const watchers = [await startClient(own, [old.url], 'cy').subscribe('room'), await old.channels.subscribe('room')];
    for (const state of ['idle', 'typing']) {
      for (const room of senders) room.setPresence(state);
      const expected = { ada: [`ada is ${state}`], ben: [`ben is ${state}`] };
      for (const room of [...senders, ...watchers])
        await expect.poll(() => Object.fromEntries(room.users()), SOON).toEqual(expected);
    }
  });

  test('a released gateway announces the oldest admitted revision', async () => {
    const begin = vi.spyOn(Calls.prototype, 'begin');
    onTestFinished(() => begin.mockRestore());
    const { url } = await startServer(released);
    const transport = today['./transport/websocket'].webSocketTransport({ gateways: [url], ticket: 'ada' });
    const leaf = await today['.'].createCluster({ transport });
    onTestFinished(() => leaf.close());
    await today['./channels'].createChannels(leaf).subscribe('room');
    await startClient(today, [url], 'ben').subscribe('room');
    const learned = begin.mock.calls.map((args) => Object(args.at(-1)).revision);
    expect(learned).toEqual([OLDEST_CLIENT_REVISION, OLDEST_CLIENT_REVISION]);
  });

  test.each(bothWays(released))('clients move from a $name gateway without a gap', async (first, second) => {
    const leaving = await startServer(first);
    const staying = await startServer(second, leaving.cluster);
    const seen: unknown[][] = [];
    for (const version of [first, second]) {
      // With this `random`, it starts at the first gateway.
      const client = version['./client'].connect({
        gateways: [leaving.url, staying.url],
        ticket: 'ada',
        random: () => 0,
      });
      onTestFinished(() => client.close());
      const room = await client.subscribe('room');
      const texts: unknown[] = [];
      room.on(typesOf(version).chat, ({ data }) => texts.push(data));
      room.on('gap', () => texts.push('gap'));
      seen.push(texts);
    }
    const clientsAt = ({ cluster }: { cluster: Cluster }) => cluster.stats()['gateway.clients'];
    expect([leaving, staying].map(clientsAt)).toEqual([2, 0]);
    let hasLeft = false;
    const left = leaving.cluster.leave().finally(() => (hasLeft = true));
    const sent: string[] = [];
    while (!hasLeft) {
      sent.push(`message ${sent.length}`);
      await staying.channels.publish('room', staying.chat, sent.at(-1) as string);
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    await left;
    await expect.poll(() => seen, SOON).toEqual([sent, sent]);
    expect(clientsAt(staying)).toBe(2);
  });

  test.each(bothWays(released))('a $name leaf uses the channels of the other gateway', async (ofLeaf, ofGateway) => {
    const server = await startServer(ofGateway);
    const transport = ofLeaf['./transport/websocket'].webSocketTransport({ gateways: [server.url], ticket: 'ada' });
    const leaf = await ofLeaf['.'].createCluster({ transport });
    onTestFinished(() => leaf.close());
    const { chat } = typesOf(ofLeaf);
    const atLeaf = await ofLeaf['./channels'].createChannels(leaf).subscribe('room');
    const atServer = await server.channels.subscribe('room');
    const received: string[] = [];
    atLeaf.on(chat, ({ data }) => received.push(`leaf: ${data}`));
    atServer.on(server.chat, ({ data, from }) => received.push(`server: ${data} from ${from.user}`));
    await atLeaf.publish(chat, 'up');
    await atServer.publish(server.chat, 'down');
    await expect.poll(() => [...received].sort(), SOON).toEqual(['leaf: down', 'server: up from ada']);
  });
});
