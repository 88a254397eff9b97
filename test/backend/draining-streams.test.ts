/** Jobs and durable stores on a replica whose shutdown waits for streamed responses. */
import { expect, test } from 'vitest';
import { createStore } from '../../src/modules/store/store.js';
import { createStreams, defineStream } from '../../src/modules/streams/index.js';
import { Jobs } from '../../src/server/jobs.js';
import { Reloads } from '../../src/server/reloads.js';
import { pass, withBackend } from './world.js';

const world = withBackend();

test('a leader hands over while its streams drain', async () => {
  const [a, b] = [await world.start({}), await world.start({})];
  const leaders: AbortSignal[] = [];
  for (const cluster of [a, b]) {
    const jobs = new Jobs(cluster, new Reloads(), { replicas: 1, autoRecover: false });
    jobs.whileLeader('work', ({ signal }) => leaders.push(signal));
    await pass(17_000);
  }
  const endless = defineStream('endless');
  createStreams(a).handle(endless, () => new ReadableStream());
  await createStreams(a).open(endless, null);
  void a.leave();
  await pass(3000);
  expect([a.closed.aborted, ...leaders.map(({ reason }) => reason?.code)]).toEqual([false, 'ERR_CLOSED', undefined]);
  await pass(22_000);
  expect(a.status).toBe('closed');
});

test('the only replica leads until its streams have ended', async () => {
  const cluster = await world.start({});
  const leaders: AbortSignal[] = [];
  const jobs = new Jobs(cluster, new Reloads(), { replicas: 1, autoRecover: false });
  jobs.whileLeader('work', ({ signal }) => leaders.push(signal));
  await pass(17_000);
  const endless = defineStream('endless');
  createStreams(cluster).handle(endless, () => new ReadableStream());
  await createStreams(cluster).open(endless, null);
  void cluster.leave();
  await pass(10_000);
  const during = leaders[0]?.aborted;
  await pass(15_000);
  expect([during, leaders[0]?.aborted]).toEqual([false, true]);
});

test('aborted handlers save durably while all replicas stop', async () => {
  // A store loads it on demand, which takes real time.
  await import('../../src/modules/store/durable.js');
  const endless = defineStream('endless');
  const start = async () => {
    const cluster = await world.start({ latencyMs: 40 });
    const [store] = await Promise.all([createStore(cluster, { durable: true }), pass(5000)]);
    return { cluster, store };
  };
  const replicas = [await start(), await start()];
  for (const { cluster, store } of replicas) {
    createStreams(cluster).handle(endless, async function* () {
      try {
        for (;;) yield 'token';
      } finally {
        await new Promise((resolve) => setTimeout(resolve, 2000));
        await store.set(cluster.id, 'partial');
      }
    });
    await createStreams(cluster).open(endless, null);
  }
  await Promise.all([...replicas.map(({ cluster }) => cluster.leave()), pass(25_000)]);
  const { store } = await start();
  expect(replicas.map(({ cluster }) => store.get(cluster.id))).toEqual(['partial', 'partial']);
});
