/** Compression with a released browser or gateway. Those before 0.5.0 do not support it. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { deflate } from '../../../src/compressor/deflate.js';
import { bothWays, describeReleases, isEarly, SINCE_0_5, today } from './versions.js';

const TEXT = 'the quick brown fox '.repeat(6000);

await describeReleases('compression', (released) => {
  const isSupported = SINCE_0_5.some((commit) => commit === released.commit);

  test.each(bothWays(released))('needs support on both sides at a $name gateway', async (server, browser) => {
    const compress = vi.fn(deflate().compress);
    const compressor = { ...deflate(), compress };
    const transport = server['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
    const cluster = await server['.'].createCluster({ transport, compressor });
    onTestFinished(() => cluster.close());
    const served = server['.'].defineRequest<string, string>(200);
    cluster.handle(served, ({ data }) => data);
    const { url } = await server['./gateway'].createGateway(cluster, {
      listen: server['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
      ...(!isEarly(server) && { expose: [served] }),
    });
    const own = browser === today || isSupported ? { compressor } : {};
    const echo = browser['.'].defineRequest<string, string>(200);
    const gateways = [url];
    const leaf = await browser['.'].createCluster({
      transport: browser['./transport/websocket'].webSocketTransport({ gateways }),
      ...own,
    });
    onTestFinished(() => leaf.close());
    await leaf.join();
    expect(await leaf.request(cluster.id, echo, TEXT)).toBe(TEXT);
    expect(cluster.member(leaf.id)?.tags).toEqual([]);
    if (!isEarly(released)) {
      const client = browser['./client'].connect({ gateways, ...own });
      onTestFinished(() => client.close());
      expect(await client.request(echo, TEXT)).toBe(TEXT);
    }
    // A request and its response, for the leaf and for the client.
    expect(compress).toHaveBeenCalledTimes(isSupported ? 4 : 0);
  });
});
