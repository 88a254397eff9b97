import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { createCluster } from '../../src/index.js';
import { createMemoryNetwork, type MemoryNetwork } from '../../src/transport/memory.js';

let network: MemoryNetwork;
beforeEach(() => {
  vi.useFakeTimers();
  network = createMemoryNetwork();
});
afterEach(() => void vi.useRealTimers());

async function start(options = {}) {
  const cluster = await createCluster({ transport: network.transport(), ...options });
  onTestFinished(() => cluster.close());
  return cluster;
}

test('resolves once enough members with the tag are alive', async () => {
  const first = await start({ tags: ['api'] });
  const done = vi.fn();
  void first.waitFor({ members: 2, tag: 'api' }).then(done);
  await start({ join: first.address });
  await vi.advanceTimersByTimeAsync(1000);
  expect(done).not.toHaveBeenCalled();
  const third = await start({ join: first.address, tags: ['api'] });
  await vi.advanceTimersByTimeAsync(1000);
  expect(done.mock.calls[0]?.[0]).toMatchObject([{ id: first.id }, { id: third.id }]);
});

test('rejects at the timeout with the count and cause', async () => {
  const failure = (await start({ join: 'nobody' })).waitFor({ members: 2, timeoutMs: 500 }).catch((error) => error);
  await vi.advanceTimersByTimeAsync(510);
  expect(await failure).toMatchObject({ code: 'ERR_TIMEOUT', message: expect.stringMatching(/1 of 2.*nobody/) });
});

test('rejects when aborted or when the member closes', async () => {
  const cluster = await start();
  const stop = new AbortController();
  const aborted = cluster.waitFor({ members: 2, signal: stop.signal });
  const closed = cluster.waitFor({ members: 2, timeoutMs: Number.POSITIVE_INFINITY }).catch((error) => error);
  stop.abort();
  await expect(aborted).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  await cluster.close();
  expect(await closed).toMatchObject({ code: 'ERR_CLOSED' });
  expect(vi.getTimerCount()).toBe(0);
});
