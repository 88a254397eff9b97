/** Streamed responses and shared state between today's version and the release. */
import { expect, onTestFinished, test } from 'vitest';
import { admitLeaves } from '../../support/trusting.js';
import { bothWays, describeReleases, type Version } from './versions.js';

async function start(version: Version) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local' });
  onTestFinished(() => cluster.close());
  return cluster;
}

await describeReleases('streams and shared state', (released) => {
  test.each(bothWays(released))('a $name server serves the other version', async (own, other) => {
    const [server, member] = [await start(own), await start(other)];
    await member.join(server.address);
    const served = own['./streams'].defineStream<null, number>('answer');
    own['./streams'].createStreams(server).handle(served, async function* () {
      yield* [1, 2];
    });
    const { url } = await own['./gateway'].createGateway(server, {
      authorize: () => true,
      listen: own['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
      channels: own['./channels'].createChannels(server),
      expose: [served, ...admitLeaves(own)],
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
});
