/** Cancellable requests through groups and rings. */
import { describe, expect, test } from 'vitest';
import { type Cluster, defineRequest } from '../../src/index.js';
import { createGroup } from '../../src/modules/group/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { code, recorder } from '../support/cluster-harness.js';
import { fleet, work } from './group/fleet.js';

const job = defineRequest<unknown, unknown>('job', { cancellable: true, idempotent: true });
const tag = 'worker';

/** Handles a request until its signal aborts. @returns the signals. */
function hang(member: Cluster, request = job): AbortSignal[] {
  const signals: AbortSignal[] = [];
  member.handle(request, ({ signal }) => {
    signals.push(signal);
    return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
  });
  return signals;
}

const aborted = (signals: AbortSignal[]) => signals.map((signal) => signal.aborted);

type Send = (request: typeof job, options: { timeoutMs?: number; signal?: AbortSignal }) => Promise<unknown>;
const ringOf = (from: Cluster): Send => {
  const ring = createRing(from, { tag });
  return (request, options) => ring.request('key', request, 1, options);
};
const WAYS: Record<string, (api: Cluster, worker: Cluster) => Send> = {
  requestAny: (api) => (request, options) => createGroup(api, { tag }).requestAny(request, 1, options),
  'group.request': (api) => async (request, options) => {
    const [result] = await createGroup(api, { tag }).request(request, 1, options);
    throw result?.error;
  },
  'a ring that its owner has open': (api, worker) => ringOf(worker) && ringOf(api),
  'a ring that only the caller has open': (api) => ringOf(api),
  'a ring at its owner': (_, worker) => ringOf(worker),
};

describe.each(Object.entries(WAYS))('%s', (_, open) => {
  test.each([
    ['ERR_ABORTED', 5000],
    ['ERR_TIMEOUT', 100],
  ])('%s aborts only a cancellable handler', async (expected, timeoutMs) => {
    const logger = recorder();
    const { h, api, workers } = await fleet(1, {}, { logger });
    const send = open(api, workers[0]);
    const signals = [hang(workers[0]), hang(workers[0], work)];
    const stop = new AbortController();
    const calls = [job, work].map((request) =>
      send(request, { timeoutMs, signal: stop.signal }).catch((error) => error),
    );
    await h.clock.advance(99);
    expect(signals.map(aborted)).toEqual([[false], [false]]);
    if (expected === 'ERR_ABORTED') stop.abort();
    await h.clock.advance(20);
    expect(await Promise.all(calls)).toEqual([code(expected), code(expected)]);
    expect(signals.map(aborted)).toEqual([[true], [false]]);
    expect(logger.lines.filter((line) => line.startsWith('error'))).toEqual([]);
  });
});

test('trying the next member cancels the one before', async () => {
  const { h, group, workers } = await fleet(2);
  const signals = workers.map((worker) => hang(worker));
  const response = group.requestAny(job, 1, { timeoutMs: 100 }).catch((error) => error);
  await h.clock.advance(150);
  expect(signals.flatMap(aborted).sort()).toEqual([false, true]);
  expect(await h.within(response, 50)).toEqual(code('ERR_TIMEOUT'));
});

test('closing the group cancels its open attempts', async () => {
  const { h, group, workers } = await fleet(1);
  const signals = hang(workers[0]);
  const response = group.requestAny(job, 1).catch((error) => error);
  await h.clock.advance(100);
  group.close();
  await h.clock.advance(20);
  expect([await response, aborted(signals)]).toEqual([code('ERR_CLOSED'), [true]]);
});

test('an abort passes through a group and then a ring', async () => {
  const { h, api, group, workers } = await fleet(1, { tags: ['api'] });
  const signals = hang(api);
  createRing(api, { tag: 'api' });
  const ring = createRing(workers[0], { tag: 'api' });
  workers[0].handle(job, ({ signal }) => ring.request('key', job, 1, { signal }));
  const stop = new AbortController();
  group.requestAny(job, 1, { signal: stop.signal }).catch(() => {});
  await h.clock.advance(100);
  stop.abort();
  await h.clock.advance(20);
  expect([aborted(signals), workers[0].stats().handlersFailed]).toEqual([[true], 0]);
});
