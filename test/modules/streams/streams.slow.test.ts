/** Streamed responses between members. */
import { PassThrough } from 'node:stream';
import { expect, test, vi } from 'vitest';
import { STARTING_MS } from '../../../src/cluster/starting.js';
import { defineRequest, RequestError } from '../../../src/index.js';
import { createStreams } from '../../../src/modules/streams/index.js';
import type { Core } from '../../../src/protocol/member.js';
import { collect, custom, numbers, portOf, streamWorld } from '../../client/streams-world.js';
import { range } from '../../client/world.js';

const slow = { count: 1000, everyMs: 100 };

test('another member reads all chunks in order', async () => {
  const w = await streamWorld();
  const member = w.servers[1].cluster.self;
  const { done } = collect(w.at(0).open(numbers, { count: 30_000 }, { member }));
  expect(await w.wait(done)).toEqual([...range(30_000), 'END']);
  expect(w.servers.map(({ cluster }) => cluster.stats()['streams.started'])).toEqual([0, 1]);
});

test('pages wait for room in the send queue', async () => {
  const w = await streamWorld(1);
  const producer = await w.h.member({ limits: { sendQueueBytesMax: 100_000 } });
  await w.wait(producer.join(w.servers[0].cluster.address));
  const together = w.sleep(500);
  createStreams(producer).handle(custom, async function* () {
    await together;
    for (const _ of range(2)) yield new Uint8Array(60_000);
  });
  const readers = range(30).map(() => collect(w.at(0).open(custom, null, { member: producer.id })).done);
  expect((await w.wait(Promise.all(readers))).map((seen) => seen[2])).toEqual(Array(30).fill('END'));
});

test('a RequestError whose message is no string fails the reader', async () => {
  const w = await streamWorld(1, async function* () {
    yield 1;
    throw Object.assign(new RequestError('UPSTREAM'), { message: null });
  });
  expect(await w.wait(collect(w.at(0).open(custom, null)).done)).toEqual([1, 'UPSTREAM']);
});

test('2,000 waiting streams hold up no other stream', async () => {
  const w = await streamWorld();
  const open = (everyMs: number) => w.at(0).open(numbers, { count: 1, everyMs }, { member: w.servers[1].cluster.id });
  for (const stream of await w.wait(Promise.all(range(2000).map(() => open(60_000))))) collect(stream);
  await w.h.clock.advance(100);
  expect(await w.wait(collect(open(0)).done, 100)).toEqual([0, 'END']);
});

test('a server runs at most 10,000 handlers', async () => {
  const w = await streamWorld(1, () => new Promise(() => {}));
  const open = () => portOf(w.servers[0]).call({ action: 'open', type: 'custom' }, { id: 'reader' }, '');
  await w.wait(Promise.all(range(10_000).map(open)));
  expect(await w.wait(open().catch(String))).toContain('10000 running streams in all');
});

test('the death of a reader aborts the handler', async () => {
  const w = await streamWorld(3);
  collect(w.at(0).open(numbers, slow, { member: w.servers[1].cluster.id }));
  await w.h.clock.advance(1000);
  await w.kill(w.servers[0]);
  await w.h.clock.advance(15_000);
  expect(w.runs[0]?.signal.aborted).toBe(true);
});

test('a stream that nobody reads or touches is aborted', async () => {
  const w = await streamWorld(1);
  const port = portOf(w.servers[0]);
  await w.wait(port.call({ action: 'open', type: 'numbers', data: slow }, { id: 'gone' }, 'ada'));
  await w.h.clock.advance(92_000);
  expect(w.runs[0]?.signal.aborted).toBe(true);
});

test('the death of the producer fails the reader', async () => {
  const w = await streamWorld(3);
  const { done } = collect(w.at(0).open(numbers, slow, { member: w.servers[1].cluster.id }));
  await w.h.clock.advance(550);
  await w.kill(w.servers[1]);
  expect(await w.wait(done, 20_000)).toEqual([...range(5), 'ERR_UNREACHABLE']);
});

test('cancelling reaches a ReadableStream that waits for its source', async () => {
  const cancel = vi.fn();
  const w = await streamWorld(1, () => new ReadableStream({ start: (out) => out.enqueue(1), cancel }));
  const read = async () => {
    for await (const chunk of await w.at(0).open(custom, null)) return chunk;
  };
  expect(await w.wait(read())).toBe(1);
  await w.h.clock.advance(10);
  expect(cancel).toHaveBeenCalledOnce();
});

test.each([0, 100])('cancelling destroys a Node stream returned after %i ms', async (delayMs) => {
  let source: PassThrough | undefined;
  const w = await streamWorld(1, async ({ signal }) => {
    await w.sleep(delayMs);
    // With an aborted signal, it emits an error before anybody reads it.
    source = new PassThrough(delayMs ? { signal } : {});
    return source;
  });
  const stream = await w.wait(w.at(0).open(custom, null));
  await w.h.clock.advance(10);
  await stream.cancel();
  await w.h.clock.advance(200);
  expect([source?.destroyed, source?.listenerCount('error')]).toEqual([true, expect.toSatisfy((count) => count > 0)]);
  expect(JSON.stringify(w.servers[0].log)).not.toContain('handler of stream');
});

test.each([
  ['a request that got its signal', undefined, 0],
  ['another error', new Error('the database is down'), 1],
])('a cancelled handler rejects with %s', async (_, other, failures) => {
  const job = defineRequest('job', { cancellable: true });
  const w = await streamWorld(2, async function* ({ signal }) {
    const response = w.servers[0].cluster.request(w.servers[1].cluster.id, job, null, { signal });
    yield await response.catch((error) => Promise.reject(other ?? error));
  });
  const signals: AbortSignal[] = [];
  w.servers[1].cluster.handle(job, ({ signal }) => new Promise(() => signals.push(signal)));
  const stream = await w.wait(w.at(0).open(custom, null));
  await w.h.clock.advance(100);
  await stream.cancel();
  await w.h.clock.advance(100);
  expect([signals[0]?.aborted, w.servers[0].cluster.stats().handlersFailed]).toEqual([true, failures]);
});

test("a handler's own aborted request fails the reader", async () => {
  const w = await streamWorld(1, async function* () {
    const { cluster } = w.servers[0];
    yield await cluster.request(cluster.id, defineRequest('job'), null, { signal: AbortSignal.abort() });
  });
  expect(await w.wait(collect(w.at(0).open(custom, null)).done)).toEqual(['ERR_HANDLER']);
});

test('a long error follows a chunk of the largest size', async () => {
  const w = await streamWorld(2, async function* () {
    yield new Uint8Array(4 * 1024 * 1024 - 2053);
    throw new RequestError('own', '語'.repeat(2_000_000));
  });
  const { done } = collect(w.at(0).open(custom, null, { id: 'a', member: w.servers[1].cluster.id }));
  expect((await w.wait(done)).slice(1)).toEqual(['own']);
});

test('a cancelled handler counts its request until it returns', async () => {
  const w = await streamWorld(1, async function* () {
    yield await w.sleep(11_000);
  });
  const bytes = () => w.servers[0].cluster.stats()['streams.bytes'];
  await (await w.wait(w.at(0).open(custom, new Uint8Array(100_000)))).cancel();
  await w.h.clock.advance(10_000);
  expect(bytes()).toBeGreaterThanOrEqual(100_000);
  await w.h.clock.advance(2000);
  expect(bytes()).toBe(0);
});

test('resume waits until a crashed server is declared dead', async () => {
  const w = await streamWorld(3);
  await w.kill(w.servers[2] as never);
  expect(await w.wait(w.at(0).resume(numbers, 'a'), 15_000)).toBeUndefined();
});

test('resume rejects if a live server does not respond', async () => {
  const w = await streamWorld(2);
  w.servers[1].cluster.shell.responder.interceptors.set(125, () => {});
  expect(await w.wait(collect(w.at(0).resume(numbers, 'a')).done, 15_000)).toEqual(['ERR_UNREACHABLE']);
});

test('two opens of one id at a server run it once', async () => {
  const w = await streamWorld();
  await w.wait(Promise.all(range(2).map(() => w.at(0).open(numbers, slow, { id: 'a' }))));
  expect(w.runs.length).toBe(1);
});

test('mistakes get errors that name the fix', async () => {
  const w = await streamWorld(1, (() => ['no', 'stream']) as never);
  const plain = await w.h.member();
  await w.wait(plain.join(w.servers[0].cluster.address));
  const streams = w.at(0);
  const failure = (call: Promise<unknown>) => w.wait(call.catch(String));
  expect(await failure(streams.open('numbers' as never, null))).toContain('defineStream');
  expect(await failure(streams.open(numbers, slow, { id: '' }))).toContain('id must be non-empty');
  expect(await failure(streams.resume(numbers, 'a', { after: -1 }))).toContain('option after');
  expect(await failure(streams.open(numbers, slow, { member: plain.id }))).toContain('createStreams');
  expect(await w.wait(collect(streams.open(custom, null)).done)).toEqual(['ERR_HANDLER']);
  expect(JSON.stringify(w.servers[0].log)).toContain('async function*');
  expect(() => streams.handle(custom, async function* () {})).toThrow('already has a handler');
});

test('a stream is read from a producer that has not appeared', async () => {
  const w = await streamWorld();
  await w.h.clock.advance(STARTING_MS);
  const producer = await w.h.member({ metadata: { key: 'k'.repeat(2000) } });
  createStreams(producer).handle(custom, async function* () {
    yield 1;
  });
  const seed = w.servers[1].cluster;
  for (const { shell } of [seed, producer]) vi.spyOn((shell.core as Core).sync, 'onPull').mockReturnValue();
  await w.wait(producer.join(seed.address));
  await w.h.clock.advance(200);
  expect(await w.wait(collect(w.at(0).open(custom, null, { member: producer.id })).done)).toEqual([1, 'END']);
  expect(w.servers[0].cluster.member(producer.id)).toBeUndefined();
});
