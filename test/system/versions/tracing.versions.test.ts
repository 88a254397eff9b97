/** Members and gateways receive everything from traced callers of the other version. */
import { expect, onTestFinished, test } from 'vitest';
import { defineMessage, defineRequest, defineStream, type Tracing } from '../../../src/index.js';
import { bothWays, describeReleases, type Version } from './versions.js';

const WAIT = { timeout: 20_000 };
const inject = () => 'trace';
const note = defineMessage<string>('note');
const echo = defineRequest<string, string>('echo');
const tokens = defineStream<null, number>('tokens');

await describeReleases('tracing', (released) => {
  async function start(version: Version, options: { tracing?: Tracing } = {}) {
    const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
    const cluster = await version['.'].createCluster({ transport, preset: 'local', ...options });
    onTestFinished(() => cluster.close());
    const received: string[] = [];
    cluster.handle(echo, ({ data }) => data);
    cluster.on(note, ({ data }) => received.push(data));
    return { cluster, received, version };
  }

  test.each(bothWays(released))(
    'traced $name callers reach leaves, and traced and untraced members',
    async (ofCaller, ofPeer) => {
      const contexts: unknown[] = [];
      const around: Tracing['around'] = ({ context }, run) => contexts.push(context) && run();
      const { cluster } = await start(ofCaller, { tracing: { inject } });
      const peer = await start(ofPeer);
      const receivers = [peer, await start(ofCaller), await start(ofPeer, { tracing: { around } })];
      for (const { cluster: other } of receivers) {
        await cluster.join(other.address);
        await cluster.send(other.id, note, 'sent', { reliable: true });
        expect(await cluster.request(other.id, echo, 'a')).toBe('a');
      }
      for (const { received } of receivers) await expect.poll(() => received, WAIT).toEqual(['sent']);

      const hubs = receivers.map((one) => one.version['./channels'].createChannels(one.cluster));
      const channels = ofCaller['./channels'].createChannels(cluster);
      await channels.subscribe('room');
      for (const [at, hub] of hubs.entries())
        (await hub.subscribe('room')).on(note, ({ data }) => receivers[at]?.received.push(data));
      await channels.publish('room', note, 'published');
      for (const { received } of receivers) await expect.poll(() => received, WAIT).toEqual(['sent', 'published']);
      expect(contexts).toEqual(['trace', 'trace', 'trace']);

      const { url } = await ofPeer['./gateway'].createGateway(peer.cluster, {
        authorize: () => true,
        listen: ofPeer['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
        channels: hubs[0] as typeof channels,
        expose: [note, echo, tokens, { leaves: 'none' }],
        authorizeChannel: () => true,
      });
      const client = ofCaller['./client'].connect({ gateways: url, tracing: { inject } });
      const transport = ofCaller['./transport/websocket'].webSocketTransport({ gateways: [url] });
      await expect(ofCaller['.'].createCluster({ transport, tracing: { inject } })).rejects.toThrow(
        'no option tracing',
      );
      const leaf = await ofCaller['.'].createCluster({ transport });
      onTestFinished(async () => void (await Promise.all([client.close(), leaf.close()])));
      expect(await client.request(echo, 'b')).toBe('b');
      await client.publish('room', note, 'from a client');
      await expect.poll(() => peer.received.at(-1), WAIT).toBe('from a client');
      const atLeaf = new Promise((resolve) => leaf.on(note, ({ data }) => resolve(data)));
      await expect.poll(() => cluster.member(leaf.id), WAIT).toBeDefined();
      await cluster.send(leaf.id, note, 'to a leaf');
      expect(await atLeaf).toBe('to a leaf');

      ofPeer['./streams'].createStreams(peer.cluster).handle(tokens, async function* () {
        yield 1;
      });
      const chunks: number[] = [];
      const streams = ofCaller['./streams'].createStreams(cluster);
      for await (const chunk of await streams.open(tokens, null, { member: peer.cluster.id })) chunks.push(chunk);
      for await (const chunk of await ofCaller['./client'].clientStreams(client).open(tokens, null)) chunks.push(chunk);
      expect(chunks).toEqual([1, 1]);
    },
  );
});
