/** The first download and the handover, in cases that a rolling update rarely reaches. */
import { expect, test, vi } from 'vitest';
import type { Cluster } from '../../../src/index.js';
import { Download } from '../../../src/modules/store/download.js';
import { createStore } from '../../../src/modules/store/store.js';
import { createTestCluster } from '../../../src/testing/index.js';

function downloadFrom(...replicas: string[]) {
  const host = {
    clock: { now: () => 0, schedule: () => () => {} },
    cluster: { status: 'connected', member: () => undefined },
    isStarting: true,
    onDetach() {},
  };
  const store = { replicas: () => replicas, syncWith: vi.fn(), downloaded: vi.fn() };
  return { download: new Download(host as never, store), store, replicas };
}

test('a download asks again when a pending replica has gone', () => {
  const { download, store, replicas } = downloadFrom('old', 'new');
  download.responded('new', 'loading');
  download.synced('new');
  expect(download.reason).toBe('downloading its data from old');
  replicas.shift();
  download.check();
  expect(download.reason).toBe('downloading its data from new');
  expect(store.syncWith).toHaveBeenLastCalledWith(['new']);
  expect(store.downloaded).not.toHaveBeenCalled();
});

test('a download waits for a replica that reads its disk', () => {
  const { download } = downloadFrom('old');
  download.responded('old', 'ignores');
  expect(download.reason).toBe('downloading its data from old');
});

test('a download resumes when a member opens the store', () => {
  const { download } = downloadFrom('late');
  download.responded('late', 'without');
  expect(download.reason).toBeUndefined();
  download.requested('late');
  expect(download.reason).toBe('downloading its data from late');
});

test('a small handover needs no timer', async ({ onTestFinished }) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  await using cluster = await createTestCluster(2);
  const [leaving, staying] = cluster.members as [Cluster, Cluster];
  const [own, other] = [await createStore(leaving), await createStore(staying)];
  await own.set('first', 1);
  await vi.advanceTimersByTimeAsync(1000);
  await other.set('second', 2);
  await own.set('third', 3);
  await leaving.leave();
  expect(other.keys().sort()).toEqual(['first', 'second', 'third']);
});
