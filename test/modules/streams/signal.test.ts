/** The option `signal` of `open`. */
import { getEventListeners } from 'node:events';
import { expect, test } from 'vitest';
import { clientStreams } from '../../../src/client/index.js';
import { RequestError } from '../../../src/index.js';
import { createGroup } from '../../../src/modules/group/index.js';
import { createStreams, type StreamHandler } from '../../../src/modules/streams/index.js';
import { collect, custom, numbers, streamWorld } from '../../client/streams-world.js';

const silent = { count: 2, everyMs: 30_000 };

async function readers() {
  const w = await streamWorld();
  const member = w.servers[1].cluster.id;
  const client = clientStreams(w.client('ada'));
  const leaf = createStreams((await w.leaf('ada')).leaf);
  const opens = {
    server: (signal: AbortSignal) => w.at(0).open(numbers, silent, { signal }),
    member: (signal: AbortSignal) => w.at(0).open(numbers, silent, { signal, member }),
    client: (signal: AbortSignal) => client.open(numbers, silent, { signal }),
    leaf: (signal: AbortSignal) => leaf.open(numbers, silent, { signal }),
  };
  return { w, opens };
}
const KINDS = ['server', 'member', 'client', 'leaf'] as const;

test.for(KINDS)('an abort ends a silent stream: %s', async (kind) => {
  const { w, opens } = await readers();
  const stop = new AbortController();
  const { done } = collect(opens[kind](stop.signal));
  await w.h.clock.advance(1000);
  expect(w.runs[0]?.signal.aborted).toBe(false);
  stop.abort();
  expect(await w.wait(done, 100)).toEqual(['ERR_ABORTED']);
  await w.h.clock.advance(500);
  expect(w.runs.map(({ signal }) => signal.aborted)).toEqual([true]);
});

test.for(KINDS)('an abort during open leaves no handler: %s', async (kind) => {
  const { w, opens } = await readers();
  const stop = new AbortController();
  const opening = opens[kind](stop.signal);
  stop.abort();
  await expect(opening).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  await w.h.clock.advance(1000);
  expect(w.runs.filter(({ signal }) => !signal.aborted)).toEqual([]);
});

test('an aborted signal starts no handler', async () => {
  const w = await streamWorld(1);
  const opening = w.at(0).open(numbers, silent, { id: 'a', signal: AbortSignal.abort('why') });
  await expect(opening).rejects.toMatchObject({ code: 'ERR_ABORTED', cause: 'why' });
  await w.h.clock.advance(1000);
  expect(w.runs).toEqual([]);
});

test('a kept stream outlives the abort of its reader', async () => {
  const w = await streamWorld(1);
  const stop = new AbortController();
  const { done } = collect(w.at(0).open(numbers, { count: 2, everyMs: 1000 }, { id: 'a', signal: stop.signal }));
  await w.h.clock.advance(1500);
  stop.abort();
  expect(await w.wait(done)).toEqual([0, 'ERR_ABORTED']);
  expect(await w.wait(collect(w.at(0).resume(numbers, 'a')).done)).toEqual([0, 1, 'END']);
});

test('a stream that ends, fails or is cancelled stops listening', async () => {
  const w = await streamWorld(1, async function* () {
    yield 0;
    throw new RequestError('BROKEN');
  });
  const { signal } = new AbortController();
  expect(await w.wait(collect(w.at(0).open(numbers, { count: 1 }, { signal })).done)).toEqual([0, 'END']);
  expect(await w.wait(collect(w.at(0).open(custom, null, { signal })).done)).toEqual([0, 'BROKEN']);
  await (await w.wait(w.at(0).open(numbers, silent, { signal }))).cancel();
  await w.h.clock.advance(100);
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});

/** The relay of the guide. */
async function relay(handler: StreamHandler<unknown, unknown>) {
  const w = await streamWorld(1);
  const { cluster } = w.servers[0];
  const worker = await w.h.member({ tags: ['models'] });
  createStreams(worker).handle(custom, handler);
  await w.wait(worker.join(cluster.address));
  const workers = createGroup(cluster, { tag: 'models' });
  w.at(0).handle(custom, async function* ({ data, from, signal }) {
    const { user, scope } = from;
    yield* await w.at(0).open(custom, data, { group: workers, waitMs: 10_000, user, scope, signal });
  });
  return { w, streams: clientStreams(w.client('ada')) };
}

test.for([undefined, 'kept'])("a browser's cancel reaches a silent worker (id %s)", async (id) => {
  let isAborted = false;
  const { w, streams } = await relay(async function* ({ from, signal }) {
    yield from.user;
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    isAborted = true;
  });
  const reader = (await w.wait(streams.open(custom, null, { id }))).getReader();
  expect((await w.wait(reader.read())).value).toBe('ada');
  await w.wait<unknown>(id ? streams.cancel(custom, id) : reader.cancel());
  await w.h.clock.advance(500);
  expect([isAborted, w.servers[0].cluster.stats().handlersFailed]).toEqual([true, 0]);
});

test("a worker's RequestError reaches the browser", async () => {
  const { w, streams } = await relay(async function* () {
    yield 0;
    throw new RequestError('BROKEN');
  });
  expect(await w.wait(collect(streams.open(custom, null)).done)).toEqual([0, 'BROKEN']);
});
