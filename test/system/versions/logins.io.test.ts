/** Logins, logouts and reasons between browsers and gateways of different versions. */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { bothWays, describeReleases, SINCE_0_2, today, type Version } from './versions.js';

const SOON = { timeout: 10_000 };

async function startGateway(version: Version) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local' });
  onTestFinished(() => cluster.close());
  const chat = version['.'].defineMessage<string>('chat');
  const channels = version['./channels'].createChannels(cluster);
  const gateway = await version['./gateway'].createGateway(cluster, {
    listen: version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
    channels,
    expose: [chat],
    authorize: ({ ticket }) => (ticket.startsWith('no') ? ticket : { user: ticket }),
    authorizeChannel: () => true,
  });
  return { gateway, publish: (text: string) => channels.publish('room', chat, text) };
}

await describeReleases(
  'logins with a released version',
  (released) => {
    test('reconnect and disconnect work at a released gateway', async () => {
      const { gateway, publish } = await startGateway(released);
      let ticket = 'ada';
      const client = connect({ gateways: gateway.url, ticket: () => ticket, logger: {}, random: () => 0.99 });
      onTestFinished(() => client.close());
      const room = await client.subscribe('room');
      const seen: string[] = [];
      room.on(today['.'].defineMessage<string>('chat'), ({ data }) => seen.push(data));
      room.on('gap', () => seen.push('gap'));
      await Promise.all([client.reconnect(), publish('reconnected')]);
      await expect.poll(() => seen, SOON).toEqual(['reconnected']);
      await gateway.disconnect({ user: 'ada' });
      await publish('disconnected');
      await expect.poll(() => seen, SOON).toEqual(['reconnected', 'disconnected']);
      ticket = 'no session';
      await expect(client.reconnect()).rejects.toMatchObject({ code: 'ERR_REFUSED', temporary: false });
      ticket = 'ben';
      await client.reconnect();
      await expect.poll(() => [client.user, seen.at(-1), room.receiving], SOON).toEqual(['ben', 'gap', true]);
    });

    test.each(bothWays(released))('a $name browser takes no denial for temporary', async (ofBrowser, ofGateway) => {
      const { gateway } = await startGateway(ofGateway);
      const options = { gateways: [gateway.url], ticket: 'no: that id is in use (temporary)' };
      const client = ofBrowser['./client'].connect({ ...options, logger: {} });
      const transport = ofBrowser['./transport/websocket'].webSocketTransport(options);
      const leaf = await ofBrowser['.'].createCluster({ transport });
      onTestFinished(async () => void (await Promise.all([client.close(), leaf.close()])));
      for (const connected of [() => leaf.join(), () => client.subscribe('room')]) {
        const error = await connected().catch((thrown) => thrown);
        // Errors of 0.2.0 have no `temporary`.
        expect([error.message, error.temporary ?? false]).toEqual([expect.stringContaining('(temporary)'), false]);
      }
    });
  },
  SINCE_0_2,
);
