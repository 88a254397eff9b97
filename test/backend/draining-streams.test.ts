/** Jobs on a replica whose shutdown waits for streamed responses. */
import { expect, test } from 'vitest';
import { createStreams, defineStream } from '../../src/modules/streams/index.js';
import { Jobs } from '../../src/server/jobs.js';
import { Reloads } from '../../src/server/reloads.js';
import { pass, withBackend } from './memory-backend.js';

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
