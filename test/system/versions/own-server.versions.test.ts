/** A leaf's requests to its own server, its cluster name and the signal of its streams, with the release on either side. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { type ClusterOptions, defineRequest, defineStream } from '../../../src/index.js';
import { bothWays, describeReleases, today, type Version } from './versions.js';

const SOON = { timeout: 15_000 };
const where = defineRequest<void, string>('where');
const hang = defineRequest<void, void>('hang');
const silent = defineStream<null, string>('silent');

const aborted = (signal: AbortSignal) => new Promise((resolve) => signal.addEventListener('abort', resolve));

async function startServer(version: Version, options: Partial<ClusterOptions> = {}) {
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, logger: {}, ...options });
  onTestFinished(() => cluster.close());
  const signals: AbortSignal[] = [];
  cluster.handle(where, () => cluster.id);
  cluster.handle(hang, async ({ signal }) => {
    signals.push(signal);
    await aborted(signal);
    signal.throwIfAborted();
  });
  const streams = version['./streams'].createStreams(cluster);
  streams.handle(silent, async function* ({ signal }) {
    signals.push(signal);
    yield 'first';
    await aborted(signal);
  });
  const gateway = await version['./gateway'].createGateway(cluster, {
    listen: version['./transport/websocket-listener'].webSocketListener({ bind: '127.0.0.1:0' }),
    authorize: () => ({ user: 'ada' }),
    expose: [{ leaves: true }, where, hang, silent],
  });
  return { cluster, url: gateway.url, streams, signals };
}

async function startLeaf(version: Version, url: string, options: Partial<ClusterOptions> = {}) {
  const transport = version['./transport/websocket'].webSocketTransport({ gateways: [url] });
  const leaf = await version['.'].createCluster({ transport, logger: {}, ...options });
  onTestFinished(() => leaf.close());
  return leaf;
}

/** Two servers, and a leaf of today that is connected to the first and knows both. */
async function startPair(from: Version, to: Version, options: Partial<ClusterOptions> = {}, own = {}) {
  const [first, next] = [await startServer(from, options), await startServer(to, options)];
  await next.cluster.join(first.cluster.address);
  const leaf = await startLeaf(today, first.url, own);
  await leaf.join();
  await leaf.join(next.url);
  return { first, next, leaf };
}

await describeReleases("a leaf's own server", (released) => {
  describe.each(bothWays(released))('from a gateway of $name', (from, to) => {
    test('requests follow the leaf to the next gateway', async () => {
      const { first, next, leaf } = await startPair(from, to);
      expect(await leaf.request(where)).toBe(first.cluster.id);
      await first.cluster.leave();
      await expect.poll(() => leaf.self.via, SOON).toBe(next.cluster.id);
      expect(await leaf.request(where)).toBe(next.cluster.id);
    });

    test('a handler that the shutdown aborts does not run again', async () => {
      const { first, next, leaf } = await startPair(from, to);
      const call = leaf.request(hang, undefined, { timeoutMs: 8000 }).catch((error) => error);
      await expect.poll(() => first.signals.length, SOON).toBe(1);
      await first.cluster.leave({ timeoutMs: 1000 });
      expect(await call).toMatchObject({ temporary: true });
      expect(next.signals).toEqual([]);
    });

    test('an unnamed leaf is admitted, but not a misnamed one', async () => {
      const { url } = await startServer(from, { clusterName: 'shop' });
      for (const options of [{}, { clusterName: 'shop' }])
        expect(await (await startLeaf(to, url, options)).join()).toBe(1);
      const misnamed = await startLeaf(to, url, { clusterName: 'blog' });
      await expect(misnamed.join()).rejects.toMatchObject({ code: 'ERR_JOIN_REJECTED' });
    });

    test('a leaf keeps its adopted name at the next gateway', async () => {
      const { first, next, leaf } = await startPair(from, to, { clusterName: 'shop' });
      await first.cluster.leave();
      await expect.poll(() => leaf.self.via, SOON).toBe(next.cluster.id);
    });
  });

  test.each(bothWays(released))(
    "a $name leaf's calls get their responses from a closing gateway",
    async (ofLeaf, ofGateway) => {
      const first = await startServer(ofGateway);
      const next = await startServer(ofGateway);
      await next.cluster.join(first.cluster.address);
      const leaf = await startLeaf(ofLeaf, first.url);
      await leaf.join();
      const left = first.cluster.leave();
      expect(await leaf.request(first.cluster.id, where)).toBe(first.cluster.id);
      await left;
    },
  );

  test.for(['leaf', 'server'])('the signal of a %s aborts a released stream handler', async (kind) => {
    const { first, next, leaf } = await startPair(released, today);
    const stop = new AbortController();
    const { signal } = stop;
    const stream = await (kind === 'leaf'
      ? today['./streams'].createStreams(leaf).open(silent, null, { signal })
      : next.streams.open(silent, null, { signal, member: first.cluster.id }));
    const reader = stream.getReader();
    expect((await reader.read()).value).toBe('first');
    const waiting = reader.read();
    stop.abort();
    await expect(waiting).rejects.toMatchObject({ code: 'ERR_ABORTED' });
    await expect.poll(() => first.signals[0]?.aborted, SOON).toBe(true);
  });
});
