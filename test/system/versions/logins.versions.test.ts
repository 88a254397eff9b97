/** Logins, logouts and reasons between browsers and gateways of different versions. */
import { expect, onTestFinished, test } from 'vitest';
import { recorder } from '../../support/cluster-harness.js';
import { bothWays, describeReleases, today, type Version } from './versions.js';

const SOON = { timeout: 10_000 };
const chat = today['.'].defineMessage<string>(200);

async function startGateway(version: Version) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local' });
  onTestFinished(() => cluster.close());
  const channels = version['./channels'].createChannels(cluster);
  const gateway = await version['./gateway'].createGateway(cluster, {
    listen: version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
    authorize: ({ ticket }) => (ticket.startsWith('no') ? ticket : { tags: [`user=${ticket}`] }),
    channels,
    expose: [{ message: chat, direct: true }],
    authorizeChannel: () => true,
  });
  return { cluster, gateway, channels, publish: (text: string) => channels.publish('room', chat, text) };
}

async function startLeaf(version: Version, url: string) {
  const login = { ticket: 'ada' };
  const transport = version['./transport/websocket'].webSocketTransport({
    gateways: [url],
    ticket: () => login.ticket,
  });
  const leaf = await version['.'].createCluster({ transport, logger: recorder() });
  onTestFinished(() => leaf.close());
  await leaf.join();
  return { leaf, login };
}

await describeReleases('logins of leaves with a released version', (released) => {
  test.each(bothWays(released))(
    "a $name gateway never gets one user's calls as another's",
    async (ofGateway, ofLeaf) => {
      const { cluster, gateway } = await startGateway(ofGateway);
      const { leaf, login } = await startLeaf(ofLeaf, gateway.url);
      const seen: string[] = [];
      cluster.on(chat, ({ data, from }) => seen.push(`${data} ${from.tags}`));
      const sendAs = (ticket: string) => {
        login.ticket = ticket;
        const calls = [leaf.reconnect(), leaf.send(cluster.id, chat, ticket)];
        return Promise.all(
          calls.map((call) =>
            call.then(
              () => 'ok',
              (error) => error.code,
            ),
          ),
        );
      };
      expect(await sendAs('no session')).toEqual(['ERR_REFUSED', 'ERR_REFUSED']);
      expect(await sendAs('ben')).toEqual(['ERR_REFUSED', 'ERR_REFUSED']);
      await expect.poll(() => cluster.member(leaf.id)?.state, SOON).toBe('dead');
      expect(await sendAs('ada')).toEqual(['ok', 'ok']);
      await expect.poll(() => seen, SOON).toEqual(['ada user=ada']);
    },
  );

  test.each(bothWays(released))('a $name leaf returns only as its first user', async (ofLeaf, ofGateway) => {
    const { cluster, gateway } = await startGateway(ofGateway);
    const { leaf, login } = await startLeaf(ofLeaf, gateway.url);
    const seen: unknown[] = [];
    leaf.on(chat, ({ data }) => seen.push(data));
    login.ticket = 'ben';
    await gateway.disconnect({ user: 'ada' });
    await expect(leaf.reconnect()).rejects.toThrow('belongs to another user');
    expect(cluster.member(leaf.id)?.user).toBe('ada');
    login.ticket = 'ada';
    await leaf.reconnect();
    await cluster.send(leaf.id, chat, 'for ada');
    await expect.poll(() => seen, SOON).toEqual(['for ada']);
  });

  test.each(bothWays(released))('a leaf gets sendToUser from a $name gateway', async (ofGateway, ofLeaf) => {
    const { gateway, channels } = await startGateway(ofGateway);
    const { leaf } = await startLeaf(ofLeaf, gateway.url);
    const seen: string[] = [];
    const own = ofLeaf['./channels'].createChannels(leaf);
    own.on(chat, ({ data }) => seen.push(data));
    // The gateway opens the inbox before it confirms this.
    await own.subscribe('room');
    await channels.sendToUser('ada', chat, 'before');
    await leaf.reconnect();
    await channels.sendToUser('ada', chat, 'after');
    await expect.poll(() => seen, SOON).toEqual(['before', 'after']);
    expect(leaf.stats().attached).toBe(2);
  });
});

await describeReleases('logins with a released version', (released) => {
  const cases = ['client', 'leaf'].flatMap((kind) =>
    bothWays(released).map(([ofGateway, ofBrowser]) => ({ kind, ofGateway, ofBrowser })),
  );
  test.each(cases)(
    'a $kind resumes across logins at a $ofGateway.name gateway',
    async ({ kind, ofGateway, ofBrowser }) => {
      const { gateway, publish } = await startGateway(ofGateway);
      let ticket = 'ada';
      const options = { gateways: gateway.url, ticket: () => ticket };
      const client =
        kind === 'client'
          ? ofBrowser['./client'].connect({ ...options, logger: {}, random: () => 0.99 })
          : await ofBrowser['.'].createCluster({
              transport: ofBrowser['./transport/websocket'].webSocketTransport(options),
              logger: {},
            });
      onTestFinished(() => client.close());
      const room = await ('self' in client ? ofBrowser['./channels'].createChannels(client) : client).subscribe('room');
      const seen: string[] = [];
      room.on(chat, ({ data }) => seen.push(data));
      room.on('gap', () => seen.push('gap'));
      await Promise.all([client.reconnect(), publish('reconnected')]);
      await expect.poll(() => seen, SOON).toEqual(['reconnected']);
      await gateway.disconnect({ user: 'ada' });
      await publish('disconnected');
      await expect.poll(() => seen, SOON).toEqual(['reconnected', 'disconnected']);
      ticket = 'no session';
      await expect(client.reconnect()).rejects.toMatchObject({ code: 'ERR_REFUSED', temporary: false });
      ticket = 'ben';
      if (kind === 'leaf') return expect(client.reconnect()).rejects.toThrow('belongs to another user');
      await client.reconnect();
      await expect
        .poll(() => [('self' in client ? client.self : client).user, seen.at(-1), room.receiving], SOON)
        .toEqual(['ben', 'gap', true]);
    },
  );

  test.each(bothWays(released))('a $name browser takes no denial for temporary', async (ofBrowser, ofGateway) => {
    const { gateway } = await startGateway(ofGateway);
    const options = { gateways: [gateway.url], ticket: 'no: that id is in use (temporary)' };
    const client = ofBrowser['./client'].connect({ ...options, logger: {} });
    const transport = ofBrowser['./transport/websocket'].webSocketTransport(options);
    const leaf = await ofBrowser['.'].createCluster({ transport, logger: recorder() });
    onTestFinished(async () => void (await Promise.all([client.close(), leaf.close()])));
    for (const connected of [() => leaf.join(), () => client.subscribe('room')]) {
      const error = await connected().catch((thrown) => thrown);
      expect([error.message, error.temporary]).toEqual([expect.stringContaining('(temporary)'), false]);
    }
  });
});
