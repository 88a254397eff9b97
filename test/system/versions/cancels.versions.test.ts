/** Cancellable requests between today's version and the release. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { recorder } from '../../support/cluster-harness.js';
import { bothWays, describeReleases, type Version } from './versions.js';

async function start(version: Version) {
  const logger = recorder();
  const transport = version['./transport/socket'].socketTransport({ bind: '127.0.0.1:0' });
  const cluster = await version['.'].createCluster({ transport, preset: 'local', logger });
  onTestFinished(() => cluster.close());
  const report = version['.'].defineRequest<boolean, string>(200, { cancellable: true });
  return { cluster, report, logger };
}

await describeReleases('a cancellable request', (released) => {
  test.each(bothWays(released))('of a $name caller is cancelled at the other version', async (own, other) => {
    const [caller, worker] = [await start(own), await start(other)];
    await caller.cluster.join(worker.cluster.address);
    const signals: AbortSignal[] = [];
    worker.cluster.handle(worker.report, ({ data: hangs, signal }) => {
      signals.push(signal);
      return hangs ? new Promise(() => {}) : 'done';
    });
    const user = new AbortController();
    const call = caller.cluster.request(worker.cluster.id, caller.report, true, { signal: user.signal });
    await vi.waitFor(() => expect(signals).toHaveLength(1), 10_000);
    user.abort();
    await expect(call).rejects.toMatchObject({ code: 'ERR_ABORTED' });
    // The cancel arrives before this request.
    expect(await caller.cluster.request(worker.cluster.id, caller.report, false)).toBe('done');
    expect(signals[0]?.aborted).toBe(true);
    expect(worker.cluster.stats().payloadsNotDecoded ?? 0).toBe(0);
    expect(worker.logger.lines.filter((line) => /^(warn|error)/.test(line))).toEqual([]);
  });
});
