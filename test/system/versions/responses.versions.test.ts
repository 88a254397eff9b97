/** Streamed responses and shared state toward members and gateways of earlier releases. */
import { expect, onTestFinished, test } from 'vitest';
import { clientStreams, connect } from '../../../src/client/index.js';
import { createStreams, defineStream } from '../../../src/modules/streams/index.js';
import { code } from '../../support/cluster-harness.js';
import { BEFORE_0_2, bothWays, describeReleases, isEarly, SINCE_0_4, today, type Version } from './versions.js';

const answer = defineStream<null, number>('answer');

async function start(version: Version) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local' });
  onTestFinished(() => cluster.close());
  return cluster;
}

await describeReleases(
  'streams and shared state',
  (released) => {
    test('a released member refuses streams, and hinders no search', async () => {
      const [old, cluster] = [await start(released), await start(today)];
      await cluster.join(old.address);
      await expect.poll(() => old.members().length).toBe(2);
      const streams = createStreams(cluster);
      await expect(streams.open(answer, null, { member: old.id })).rejects.toEqual(code('ERR_NO_HANDLER', /0\.4\.0/));
      expect(await streams.resume(answer, 'unknown')).toBeUndefined();
    });

    test('a client and a leaf ask for an upgrade', async () => {
      const old = await start(released);
      const channels = !isEarly(released) && { channels: released['./channels'].createChannels(old) };
      const { url } = await released['./gateway'].createGateway(old, {
        listen: released['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
        ...(channels && { ...channels, authorizeChannel: () => true }),
      });
      const errors: string[] = [];
      const client = connect({ gateways: url, logger: { error: (text) => errors.push(text) } });
      const transport = today['./transport/websocket'].webSocketTransport({ gateways: [url] });
      const leaf = await today['.'].createCluster({ transport });
      onTestFinished(async () => void (await Promise.all([client.close(), leaf.close()])));
      for (const streams of [clientStreams(client), createStreams(leaf)])
        await expect(streams.open(answer, null)).rejects.toEqual(
          code('ERR_REFUSED', /upgrade isogossip on the server/),
        );
      if (!channels) return;
      const room = await client.subscribe('room');
      room.on('state', () => {});
      expect([errors.join(), room.receiving]).toEqual([expect.stringMatching(/sharedState, or is too old/), true]);
    });
  },
  [...BEFORE_0_2, 'f7286fc', '48d913d'],
);

await describeReleases(
  'streams and shared state',
  (released) => {
    test.each(bothWays(released))('a $name server serves the other version', async (own, other) => {
      const [server, member] = [await start(own), await start(other)];
      await member.join(server.address);
      const served = own['./streams'].defineStream<null, number>('answer');
      own['./streams'].createStreams(server).handle(served, async function* () {
        yield* [1, 2];
      });
      const { url } = await own['./gateway'].createGateway(server, {
        listen: own['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
        channels: own['./channels'].createChannels(server),
        expose: [served],
        authorizeChannel: () => true,
        sharedState: () => ({ entries: () => new Map([['a', 1]]).entries(), watch: () => () => {} }),
      });
      const client = other['./client'].connect(url);
      const transport = other['./transport/websocket'].webSocketTransport({ gateways: [url] });
      const leaf = await other['.'].createCluster({ transport });
      onTestFinished(async () => void (await Promise.all([client.close(), leaf.close()])));
      const streams = other['./streams'];
      const read = streams.defineStream<null, number>('answer');
      const chunks: number[] = [];
      for (const stream of [
        await other['./client'].clientStreams(client).open(read, null),
        await streams.createStreams(leaf).open(read, null),
        await streams.createStreams(member).open(read, null, { member: server.id }),
      ])
        for await (const chunk of stream) chunks.push(chunk);
      expect(chunks).toEqual([1, 2, 1, 2, 1, 2]);
      const room = await client.subscribe('room');
      expect(await new Promise((resolve) => room.on('state', resolve))).toEqual(new Map([['a', 1]]));
    });
  },
  SINCE_0_4,
);
