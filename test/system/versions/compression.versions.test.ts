/** Compression with a released browser or gateway. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { deflate } from '../../../src/compressor/deflate.js';
import { bothWays, describeReleases } from './versions.js';

const TEXT = 'the quick brown fox '.repeat(6000);

await describeReleases('compression', (released) => {
  test.each(bothWays(released))('works for the other version at a $name gateway', async (server, browser) => {
    const compress = vi.fn(deflate().compress);
    const compressor = { ...deflate(), compress };
    const transport = server['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
    const cluster = await server['.'].createCluster({ transport, compressor });
    onTestFinished(() => cluster.close());
    const served = server['.'].defineRequest<string, string>(200);
    cluster.handle(served, ({ data }) => data);
    const { url } = await server['./gateway'].createGateway(cluster, {
      authorize: () => true,
      listen: server['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
      expose: [served, { leaves: 'none' }],
    });
    const echo = browser['.'].defineRequest<string, string>(200);
    const gateways = [url];
    const leaf = await browser['.'].createCluster({
      transport: browser['./transport/websocket'].webSocketTransport({ gateways }),
      compressor,
    });
    onTestFinished(() => leaf.close());
    await leaf.join();
    expect(await leaf.request(cluster.id, echo, TEXT)).toBe(TEXT);
    expect(cluster.member(leaf.id)?.tags).toEqual([]);
    const client = browser['./client'].connect({ gateways, compressor });
    onTestFinished(() => client.close());
    expect(await client.request(echo, TEXT)).toBe(TEXT);
    // A request and its response, for the leaf and for the client.
    expect(compress).toHaveBeenCalledTimes(4);
  });
});
