/** Streamed responses while one replica or all of them shut down, in virtual time. */
import { expect, test, vi } from 'vitest';
import { clientStreams, GossipError } from '../../src/client/index.js';
import { RequestError } from '../../src/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { createStreams } from '../../src/modules/streams/index.js';
import { collect, custom, numbers, portOf, streamWorld } from './streams-world.js';
import { ask, range } from './world.js';

const tokens = (count: number) => ({ count, everyMs: 100 });
const whole = (count: number) => [...range(count), 'END'];
/** `Math.random` is seeded for each test. */
const below = (limit: number) => Math.floor(Math.random() * limit);

test.each(range(6))('all replicas stop, and all readers finish (%i)', async (round) => {
  const w = await streamWorld(1 + (round % 3));
  const { length } = w.servers;
  const readers = [];
  for (const at of range(length)) {
    const [client, leaf] = [clientStreams(w.client('ada', at)), createStreams((await w.leaf('ada', at)).leaf)];
    const count = 30 + below(140);
    for (const streams of [client, leaf])
      for (const options of [{}, { id: `id${at}` }])
        readers.push({ count, ...collect(streams.open(numbers, tokens(count), options)) });
    await w.h.clock.advance(200);
    readers.push({ count, ...collect(clientStreams(w.client('ada', (at + 1) % length)).resume(numbers, `id${at}`)) });
  }
  await w.h.clock.advance(200);
  await w.wait(Promise.all(w.servers.map((one) => w.sleep(below(900)).then(() => w.stop(one)))), 20_000);
  for (const { count, seen } of readers) expect(seen).toEqual(whole(count));
  expect(w.runs.length).toBe(3 * length);
});

test.each(range(4))('each question of a rolling update runs once (%i)', async (round) => {
  const w = await streamWorld(2);
  const streams = round % 2 ? createStreams((await w.leaf('ada')).leaf) : clientStreams(w.client('ada'));
  // The search for an id is slow, so that calls are in progress at each step of the shutdown.
  const { cluster } = w.servers[0];
  const request = cluster.request.bind(cluster);
  cluster.request = ((...given: Parameters<typeof request>) =>
    w.sleep(below(round * 400)).then(() => request(...given))) as typeof request;
  const stopped = w.sleep(200 + below(300)).then(() => w.stop(w.servers[0]));
  const readers = [];
  for (const at of range(100)) {
    readers.push(collect(streams.open(numbers, tokens(3), { id: `id${at}` })).done);
    await w.h.clock.advance(20 + below(40));
  }
  expect(await w.wait(Promise.all(readers))).toEqual(Array(100).fill(whole(3)));
  expect(w.runs.length).toBe(100);
  await w.wait(stopped);
});

test('a later question goes to the replica that stays', async () => {
  const w = await streamWorld(2);
  const streams = clientStreams(w.client('ada'));
  const first = collect(streams.open(numbers, tokens(100)));
  await w.h.clock.advance(500);
  void w.stop(w.servers[0]);
  await w.h.clock.advance(2000);
  expect(await w.wait(collect(streams.open(numbers, tokens(300))).done, 40_000)).toEqual(whole(300));
  expect(first.seen).toEqual(whole(100));
});

test('a reader can open and cancel while all stop', async () => {
  const w = await streamWorld(2);
  const streams = clientStreams(w.client('ada'));
  const first = collect(streams.open(numbers, tokens(1000), { id: 'a' }));
  await w.h.clock.advance(500);
  const stopped = Promise.all(w.servers.map(w.stop));
  await w.h.clock.advance(3000);
  expect(await w.wait(collect(streams.open(numbers, tokens(5), { id: 'b' })).done)).toEqual(whole(5));
  expect(await w.wait(streams.cancel(numbers, 'a'))).toBe(true);
  await w.wait(stopped, 3500);
  expect(first.seen.at(-1)).toBe('ERR_ABORTED');
});

test('a gateway does not wait for a staying producer', async () => {
  const w = await streamWorld(2);
  await w.wait(w.at(1).open(numbers, tokens(100), { id: 'a', user: 'ada' }));
  const { done } = collect(clientStreams(w.client('ada')).resume(numbers, 'a'));
  await w.h.clock.advance(500);
  await w.wait(w.stop(w.servers[0]), 2000);
  expect(await w.wait(done, 10_000)).toEqual(whole(100));
});

test('a reader is held no longer than the timeout', async () => {
  const w = await streamWorld(2);
  portOf(w.servers[0]).otherServers = () => new Promise(() => {});
  await w.wait(w.at(1).open(numbers, tokens(300), { id: 'a', user: 'ada' }));
  const { done } = collect(clientStreams(w.client('ada')).resume(numbers, 'a'));
  await w.h.clock.advance(500);
  await w.wait(w.stop(w.servers[0]), 22_000);
  expect(await w.wait(done, 15_000)).toEqual(whole(300));
});

test('a stream that a draining request opens is awaited', async () => {
  const w = await streamWorld(2);
  const [{ cluster }, other] = w.servers;
  let seen: unknown;
  cluster.handle(ask, async () => {
    await w.sleep(1000);
    ({ seen } = collect(await w.at(0).open(numbers, tokens(50))));
  });
  void other.cluster.request(cluster.id, ask, null);
  await w.h.clock.advance(100);
  const stopped = w.stop(w.servers[0]);
  const refused = collect(w.at(1).open(numbers, tokens(1), { member: cluster.id }));
  await w.wait(stopped, 8000);
  expect([seen, refused.seen]).toEqual([whole(50), ['ERR_UNREACHABLE']]);
});

test.each(['finally', 'listener', 'cancel'])('an aborted handler saves to a store: %s', async (how) => {
  const save = () => w.sleep(2000).then(() => stores[0]?.set('answer', 'partial'));
  const w = await streamWorld(2, async function* ({ signal }): AsyncGenerator<number> {
    if (how === 'listener') signal.addEventListener('abort', save);
    try {
      for (;;) yield await w.sleep(100).then(() => 1);
    } finally {
      if (how !== 'listener') await save();
      if (how === 'finally') await new Promise(() => {});
    }
  });
  const stores = await w.wait(Promise.all(w.servers.map(({ cluster }) => createStore(cluster))));
  const streams = clientStreams(w.client('ada'));
  const { seen } = collect(streams.open(custom, null, { id: 'a' }));
  await w.h.clock.advance(500);
  if (how === 'cancel') await w.wait(streams.cancel(custom, 'a'));
  await w.wait(w.stop(w.servers[0]), how === 'cancel' ? 3500 : 23_000);
  expect(stores[1]?.get('answer')).toBe('partial');
  expect(seen.at(-1)).toBe(how === 'cancel' ? 'ERR_ABORTED' : 'ERR_CLOSED');
  expect(w.servers[0].log.lines.filter((line) => line.startsWith('error'))).toEqual([]);
});

test('a store hands over during and after the drain', async () => {
  const w = await streamWorld(2);
  const [store] = await w.wait(Promise.all(w.servers.map(({ cluster }) => createStore(cluster))));
  await w.wait(Promise.resolve(store?.set('a', 1)));
  collect(w.at(0).open(numbers, tokens(100)));
  await w.h.clock.advance(500);
  const request = vi.spyOn(w.servers[0].cluster, 'request');
  const handovers = () => request.mock.calls.filter(([, , data]) => 'z' in Object(data)).length;
  const stopped = w.stop(w.servers[0]);
  await w.h.clock.advance(5000);
  const early = handovers();
  await w.wait(stopped, 7000);
  expect([early > 0, handovers() > early]).toEqual([true, true]);
});

test('the reason of the signal is an AbortError', async () => {
  const own = Object.freeze(new RequestError('no-credit'));
  const signals: AbortSignal[] = [];
  const w = await streamWorld(1, ({ data, signal }) => {
    signals.push(signal);
    if (data === 'throw') throw own;
    return new ReadableStream();
  });
  for (const id of ['throw', 'cancel', 'close']) await w.wait(w.at(0).open(custom, id, { id }));
  await w.wait(w.at(0).cancel(custom, 'cancel'));
  await w.wait(w.stop(w.servers[0]), 25_000);
  expect(signals.map(({ reason }) => [reason.name, reason.constructor, reason.code])).toEqual([
    ['AbortError', RequestError, 'no-credit'],
    ['AbortError', GossipError, 'ERR_ABORTED'],
    ['AbortError', GossipError, 'ERR_CLOSED'],
  ]);
});

test('slow requests of a reader survive a rolling update', async () => {
  const w = await streamWorld(2);
  for (const { cluster } of w.servers) cluster.handle(ask, ({ data }) => w.sleep(8000).then(() => data));
  const client = w.client('ada');
  const { seen } = collect(clientStreams(client).open(numbers, tokens(190)));
  await w.h.clock.advance(500);
  void w.stop(w.servers[0]);
  const responses = range(22).map((at) => w.sleep(at * 1000).then(() => client.request(ask, at).catch(String)));
  expect(await w.wait(Promise.all(responses), 40_000)).toEqual(range(22));
  expect(seen).toEqual(whole(190));
});

test('a listener saves after Stop during a shutdown', async () => {
  let isSaved = false;
  const w = await streamWorld(1, ({ signal }) => {
    signal.addEventListener('abort', () => w.sleep(2000).then(() => (isSaved = true)));
    return new ReadableStream();
  });
  const streams = clientStreams(w.client('ada'));
  collect(streams.open(custom, null, { id: 'a' }));
  await w.h.clock.advance(500);
  void w.sleep(3000).then(() => streams.cancel(custom, 'a'));
  const stopped = w.stop(w.servers[0]).then(() => isSaved);
  expect(await w.wait(stopped, 7000)).toBe(true);
});

test("a held reader's handler can call its own member", async () => {
  const w = await streamWorld(2);
  for (const { cluster } of w.servers)
    cluster.handle(ask, ({ data }) => (data === 'outer' ? cluster.request(cluster.id, ask, 'inner') : data));
  const client = w.client('ada');
  collect(clientStreams(client).open(numbers, tokens(50)));
  await w.h.clock.advance(500);
  void w.stop(w.servers[0]);
  await w.h.clock.advance(2000);
  expect(await w.wait(client.request(ask, 'outer').catch(String))).toBe('inner');
});

test.each([
  { stops: 1, handlerMs: 0, requests: 50, options: { id: 'a' } },
  { stops: 1, handlerMs: 8000, requests: 50, options: { id: 'a' } },
  { stops: 1, handlerMs: 0, requests: 10, options: {} },
  { stops: 2, handlerMs: 2000, requests: 32, options: {} },
])('a closing gateway serves its held leaf (%#)', async ({ stops, handlerMs, requests, options }) => {
  const w = await streamWorld(2);
  const handler = vi.fn(({ data }: { data: unknown }) => w.sleep(handlerMs).then(() => data));
  for (const { cluster } of w.servers) cluster.handle(ask, handler);
  const { leaf } = await w.leaf('ada');
  const { done } = collect(createStreams(leaf).open(numbers, tokens(190), options));
  await w.h.clock.advance(500);
  for (const server of w.servers.slice(0, stops)) void w.stop(server);
  const request = (at: number) => leaf.request(leaf.self.via ?? '', ask, at).catch(String);
  const responses = range(requests).map((at) => w.sleep(10 + at * 500).then(() => request(at)));
  expect(await w.wait(Promise.all(responses), 40_000)).toEqual(range(requests));
  expect(handler).toHaveBeenCalledTimes(requests);
  expect(await w.wait(done, 20_000)).toEqual(whole(190));
});

test("a reader's ring requests never run at a former owner", async () => {
  const w = await streamWorld(2, undefined, {}, { tags: ['api'] });
  for (const { cluster } of w.servers) {
    const ring = createRing(cluster, { tag: 'api' });
    cluster.handle(ask, ({ data }) => data === null || ring.owner(`${data}`)?.id === cluster.id);
  }
  const { leaf } = await w.leaf('ada');
  const ring = createRing(leaf, { tag: 'api' });
  const key = `${range(100).find((at) => ring.owner(`${at}`)?.id === leaf.self.via)}`;
  const { done } = collect(createStreams(leaf).open(numbers, tokens(50), { id: 'a' }));
  await w.h.clock.advance(500);
  const request = () => ring.request(key, ask, key).catch(String);
  const atOwner = [request(), ...range(8).map((at) => w.sleep(500 + at * 1000).then(request))];
  void w.stop(w.servers[0]);
  const plain = w.sleep(500).then(() => leaf.request(leaf.self.via ?? '', ask, null));
  expect(await w.wait(Promise.all(atOwner), 20_000)).not.toContain(false);
  expect([await atOwner.at(-1), await plain, await done]).toEqual([true, true, whole(50)]);
});

test('a shutdown waits for a slow open on the server', async () => {
  const w = await streamWorld(2);
  const { cluster } = w.servers[0];
  const request = cluster.request.bind(cluster);
  vi.spyOn(cluster, 'request').mockImplementation((...given) => w.sleep(2000).then(() => request(...given)));
  const { done } = collect(w.at(0).open(numbers, tokens(3), { id: 'a' }));
  await w.h.clock.advance(100);
  await w.wait(w.stop(w.servers[0]));
  expect(await w.wait(done)).toEqual(whole(3));
});

test('no handler starts after the others were aborted', async () => {
  const w = await streamWorld(1);
  collect(w.at(0).open(numbers, tokens(1000)));
  await w.h.clock.advance(100);
  void w.stop(w.servers[0]);
  await w.h.clock.advance(20_000);
  await w.wait(collect(w.at(0).open(numbers, tokens(1))).done);
  expect(w.runs.length).toBe(1);
});

test('a reader that has stopped does not delay a shutdown', async () => {
  const w = await streamWorld(1);
  await w.wait(clientStreams(w.client('ada')).open(numbers, tokens(3), { id: 'a' }));
  await w.h.clock.advance(6000);
  await w.wait(w.stop(w.servers[0]), 5000);
  expect(w.servers[0].cluster.status).toBe('closed');
});

test('a postponed renewal happens once another server can open', async () => {
  const authorize = (): object => ({ user: 'ada', expiresAt: w.h.clock.epochMs + w.h.clock.now() + 30_000 });
  const w = await streamWorld(2, undefined, { authorize });
  const client = w.client('ada');
  const { done } = collect(clientStreams(client).open(numbers, tokens(350)));
  // The renewal is due at 20 s, before the gateway has checked which servers stay.
  await w.h.clock.advance(19_500);
  void w.stop(w.servers[0]);
  await w.h.clock.advance(900);
  expect(client.route.connections).toBe(1);
  await w.h.clock.advance(2000);
  expect(client.route.connections).toBe(2);
  expect(await w.wait(done, 20_000)).toEqual(whole(350));
});

test('a closing producer waits between the pages of a reader', async () => {
  // Each chunk fills a page.
  const chunks = range(8).map((at) => `${at}`.repeat(256 * 1024));
  const w = await streamWorld(2, async function* () {
    yield* chunks;
  });
  await w.wait(w.at(0).open(custom, null, { id: 'a' }));
  const stream = await w.wait(w.at(1).resume(custom, 'a'));
  async function* slowly() {
    for await (const chunk of stream ?? []) yield await w.sleep(1500).then(() => chunks.indexOf(`${chunk}`));
  }
  const { done } = collect(slowly());
  await w.h.clock.advance(100);
  await w.wait(w.stop(w.servers[0]), 15_000);
  expect(await w.wait(done, 30_000)).toEqual(whole(8));
});
