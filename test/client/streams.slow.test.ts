/** Streamed responses in browsers: order, resuming, owners, limits, and how they end. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Turns } from '../../src/base/turns.js';
import { clientStreams, defineStream, RequestError } from '../../src/client/index.js';
import { ModuleHost } from '../../src/cluster/module-host.js';
import { createStreams } from '../../src/modules/streams/index.js';
import { moduleRequest } from '../../src/modules/wire-types.js';
import { emptyPage, PAGE, PAGE_CHUNKS_MAX, READ } from '../../src/wire/stream-reads.js';
import { KINDS, openLeaf } from './both-kinds.js';
import { collect, custom, numbers, portOf, streamWorld } from './streams-world.js';
import { ask, chat, clientWorld, range } from './world.js';

const slow = { count: 100, everyMs: 100 };
const endless = { count: Number.MAX_SAFE_INTEGER };

test.each(['client', 'leaf'])('a %s reads all chunks in order', async (kind) => {
  const w = await streamWorld();
  const streams = kind === 'client' ? clientStreams(w.client('ada')) : createStreams((await w.leaf('ada')).leaf);
  for (const options of [{}, { id: 'a' }])
    expect(await w.wait(collect(streams.open(numbers, { count: 5000 }, options)).done)).toEqual([
      ...range(5000),
      'END',
    ]);
  expect(w.runs.map(({ user }) => user)).toEqual(['ada', 'ada']);
});

test('a paused reader stops the handler and keeps it alive', async () => {
  const w = await streamWorld();
  const reader = (await w.wait(clientStreams(w.client('ada')).open(numbers, endless))).getReader();
  await w.wait(reader.read());
  await w.h.clock.advance(200_000);
  // The page that is being read, two that were requested ahead, and one at the producer.
  expect([w.runs[0]?.sent, w.runs[0]?.signal.aborted]).toEqual([4 * PAGE_CHUNKS_MAX, false]);
  await reader.cancel();
  await w.h.clock.advance(100);
  expect([w.runs[0]?.signal.aborted, w.servers[0].cluster.stats()['streams.bytes']]).toEqual([true, 0]);
});

test.each([
  ['client', 'full', endless],
  ['member', 'full', endless],
  ['member', 'short', { count: 20 }],
])('a busy %s lets the event loop run in a %s page', async (kind, _, data) => {
  const w = await streamWorld(1);
  const stream = await w.wait((kind === 'client' ? clientStreams(w.client('ada')) : w.at(0)).open(numbers, data));
  const yielded = vi.spyOn(Turns.prototype, 'yield');
  onTestFinished(() => yielded.mockRestore());
  const reader = stream.getReader();
  for (const _ of range(10)) await w.wait(reader.read());
  yielded.mockReturnValueOnce(w.sleep(500).then(() => undefined));
  let next: unknown;
  const read = reader.read().then(({ value }) => (next = value));
  await w.h.clock.advance(100);
  expect(next).toBeUndefined();
  expect(await w.wait(read)).toBe(10);
});

test('one chunk is not copied for all waiting reads at once', async () => {
  const w = await streamWorld(1, async function* () {
    await w.sleep(500);
    yield new Uint8Array(600_000);
  });
  const port = portOf(w.servers[0]);
  const run = (await w.wait(port.call({ action: 'open', type: 'custom', id: 'a' }, { id: 'tab' }, 'ada'))) as string;
  const read = () => port.read({ action: 'read', run, type: 'custom', owner: 'ada', after: 0, bytesMax: 1000 });
  const pages = await w.wait(Promise.all(range(5).map(read)));
  expect(pages.map((page) => PAGE.decode(page).lengths.length)).toEqual([1, 1, 0, 0, 0]);
  const readers = range(5).map(() => collect(w.at(0).open(custom, null, { id: 'b' })).done);
  expect((await w.wait(Promise.all(readers))).map(({ length }) => length)).toEqual(Array(5).fill(2));
});

test('a broken connection aborts only streams without an id', async () => {
  const w = await streamWorld();
  const client = w.client('ada');
  const [plain, kept] = [{}, { id: 'a' }].map((options) => collect(clientStreams(client).open(numbers, slow, options)));
  await w.h.clock.advance(1050);
  client.route.socket.terminate();
  await w.h.clock.advance(100);
  expect(w.runs.map(({ signal }) => signal.aborted)).toEqual([true, false]);
  await w.h.clock.advance(10_000);
  expect([plain?.seen, kept?.seen]).toEqual([
    [...range(10), 'ERR_UNREACHABLE'],
    [...range(100), 'END'],
  ]);
});

test('a kept stream survives the crash of its gateway', async () => {
  const w = await streamWorld(3);
  await w.wait(w.at(2).open(numbers, slow, { id: 'a', user: 'ada' }));
  const { done } = collect(clientStreams(w.client('ada')).resume(numbers, 'a'));
  await w.h.clock.advance(3000);
  await w.kill(w.servers[0]);
  expect([await w.wait(done, 20_000), w.runs.length]).toEqual([[...range(100), 'END'], 1]);
});

test('a crash of the producer fails the reader without a restart', async () => {
  const w = await streamWorld(3);
  const { done } = collect(clientStreams(w.client('ada')).open(numbers, slow, { id: 'a' }));
  await w.h.clock.advance(1050);
  await w.kill(w.servers[0]);
  expect([await w.wait(done, 30_000), w.runs.length]).toEqual([[...range(10), 'ERR_UNREACHABLE'], 1]);
});

test('other tabs resume, reopen and cancel at another replica', async () => {
  const w = await streamWorld();
  const [first, second] = [clientStreams(w.client('ada')), clientStreams(w.client('ada', 1))];
  const readers = [collect(first.open(numbers, slow, { id: 'a' }))];
  await w.h.clock.advance(500);
  readers.push(collect(second.open(numbers, slow, { id: 'a' })), collect(second.resume(numbers, 'a', { after: 7 })));
  await w.h.clock.advance(550);
  expect(await w.wait(second.cancel(numbers, 'a'))).toBe(true);
  const all = [...range(10), 'ERR_ABORTED'];
  expect(await w.wait(Promise.all(readers.map(({ done }) => done)))).toEqual([all, all, all.slice(7)]);
  expect(w.runs.map(({ signal }) => signal.aborted)).toEqual([true]);
});

test('a kept stream runs without readers, and expires', async () => {
  const w = await streamWorld();
  const streams = clientStreams(w.client('ada'));
  await (await w.wait(streams.open(numbers, slow, { id: 'a' }))).cancel();
  await w.h.clock.advance(305_000);
  expect(await w.wait(collect(streams.resume(numbers, 'a')).done)).toEqual([...range(100), 'END']);
  await w.h.clock.advance(10_000);
  expect(await w.wait(streams.resume(numbers, 'a'))).toBeUndefined();
  expect(w.servers[0].cluster.stats()['streams.bytes']).toBe(0);
});

test('another user or type cannot find, cancel or read it', async () => {
  const w = await streamWorld();
  await w.wait(clientStreams(w.client('ada')).open(numbers, slow, { id: 'a' }));
  const eve = w.client('eve', 1);
  const streams = clientStreams(eve);
  const results = [streams.resume(numbers, 'a'), streams.cancel(numbers, 'a'), w.at(0).resume(numbers, 'a')];
  results.push(w.at(0).cancel(custom, 'a', { user: 'ada' }));
  expect(await w.wait(Promise.all(results))).toEqual([undefined, false, undefined, false]);
  await expect(streams.resume(numbers, 'a', { user: 'ada' } as object)).rejects.toMatchObject({ code: 'ERR_OPTION' });

  const port = portOf(w.servers[0]);
  const run = (await port.call({ action: 'resume', type: 'numbers', id: 'a' }, undefined, 'ada')) as string;
  const read = { action: 'read', run, type: 'numbers', owner: 'ada', after: 0, bytesMax: 100 } as const;
  const [{ calls }] = Reflect.get(eve, Symbol.for('isogossip.connection'))();
  const packet = { kind: 'request', call: calls.nextNumber, type: 127, payload: READ.encode(read) };
  const page = new Promise((resolve) => calls.add(packet, (_: unknown, bytes: Uint8Array) => resolve(bytes)));
  expect(await w.wait(page)).toEqual(emptyPage('lost'));
  expect(PAGE.decode(await w.wait(port.read(read))).state).toBe('open');
});

test('a leaf cannot make the calls of servers', async () => {
  const w = await streamWorld(1);
  const { leaf } = await w.leaf('eve');
  const to = w.servers[0].cluster.id;
  await w.wait(w.at(0).open(numbers, slow, { id: 'a', user: 'ada' }));
  const call = { action: 'resume', type: 'numbers', id: 'a' } as const;
  const run = (await portOf(w.servers[0]).call(call, undefined, 'ada')) as string;
  const payload = READ.encode({ action: 'read', run, type: 'numbers', owner: 'ada', after: 0, bytesMax: 100 });
  const host = new ModuleHost(leaf, { kind: 'streams', name: 'default' });
  const results = [
    leaf.request(to, moduleRequest('shared'), { ...call, n: host.sharedName, owner: 'ada' }),
    host.requestEncoded(to, { messageType: 127, payload }, 1000),
  ];
  expect(await w.wait(Promise.all(results.map((one) => one.catch(({ code }) => code))))).toEqual(
    Array(2).fill('ERR_REFUSED'),
  );
});

test("a client that reads a stream sees no server's id", async () => {
  const w = await streamWorld();
  await w.wait(w.at(1).open(numbers, { count: 1 }, { id: 'a', user: 'ada' }));
  const client = w.client('ada');
  expect(await w.wait(collect(clientStreams(client).resume(numbers, 'a')).done)).toEqual([0, 'END']);
  expect(Buffer.concat(client.route.received).includes(w.servers[1].cluster.id)).toBe(false);
});

test('leaving a loop unlocks the stream, also in Safari', async () => {
  const w = await streamWorld(1);
  const { prototype } = ReadableStream;
  const native = Object.getOwnPropertyDescriptor(prototype, Symbol.asyncIterator) as PropertyDescriptor;
  Reflect.deleteProperty(prototype, Symbol.asyncIterator);
  const stream = await w.wait(w.at(0).open(numbers, endless)).finally(() => {
    Object.defineProperty(prototype, Symbol.asyncIterator, native);
  });
  const first = async () => {
    for await (const number of stream) return number;
  };
  expect([await w.wait(first()), stream.locked]).toEqual([0, false]);
});

test('a browser without a user cannot pass an id', async () => {
  const w = await streamWorld(1, undefined, { authorize: () => true });
  const streams = clientStreams(w.client(''));
  expect(await w.wait(collect(streams.open(numbers, { count: 1 })).done)).toEqual([0, 'END']);
  expect(await w.wait(collect(streams.open(numbers, { count: 1 }, { id: 'a' })).done)).toEqual(['ERR_REFUSED']);
});

describe.each(KINDS)('at a %s', (kind) => {
  async function start() {
    const w = await streamWorld();
    let user = 'ada';
    const ticket = async () => user;
    const browser = kind === 'leaf' ? await openLeaf(w, ticket) : w.client('', 0, { ticket });
    const logIn = (next: string) => {
      user = next;
      browser.reconnect().catch(() => {});
    };
    return { w, logIn, streams: 'leaf' in browser ? createStreams(browser.leaf) : clientStreams(browser) };
  }

  test.each([{}, { id: 'a' }])('a change of user ends the reader of %j', async (options) => {
    const { w, logIn, streams } = await start();
    const waiting = collect(streams.open(numbers, slow, options));
    const paused = (await w.wait(streams.open(numbers, { count: 9 }))).getReader();
    await w.wait(paused.read());
    await w.h.clock.advance(250);
    const before = [...waiting.seen];
    logIn('eve');
    const next = paused.read().catch(({ code }) => code);
    expect(await w.wait(Promise.all([waiting.done, next]))).toEqual([
      [0, ...before.slice(1), 'ERR_REFUSED'],
      'ERR_REFUSED',
    ]);
  });

  test('a logout ends a kept reader at once', async () => {
    const { w, logIn, streams } = await start();
    const { done } = collect(streams.open(numbers, slow, { id: 'a' }));
    await w.h.clock.advance(250);
    logIn('');
    expect(await w.wait(done, 1000)).toEqual([0, 1, 'ERR_REFUSED']);
  });
});

test('cancel and resume wait for an earlier open', async () => {
  const w = await streamWorld();
  const streams = clientStreams(w.client('ada'));
  const readers = [streams.open(numbers, slow, { id: 'a' }), streams.resume(numbers, 'a')].map(collect);
  expect(await w.wait(streams.cancel(numbers, 'a'))).toBe(true);
  for (const { done } of readers) expect(await w.wait(done)).toEqual(['ERR_ABORTED']);
});

test.each([{}, { id: 'a' }])('the reader of %j goes on across renewals', async (options) => {
  const authorize = () => ({ user: 'ada', expiresAt: w.h.clock.epochMs + w.h.clock.now() + 20_000 });
  const w: Awaited<ReturnType<typeof streamWorld>> = await streamWorld(2, undefined, { authorize });
  const client = w.client('ada');
  const { done } = collect(clientStreams(client).open(numbers, { count: 600, everyMs: 100 }, options));
  await w.h.clock.advance(1000);
  client.route.to = 1;
  expect(await w.wait(done, 70_000)).toEqual([...range(600), 'END']);
  expect(client.route.connections).toBeGreaterThan(2);
});

test('the last page may overtake an earlier read', async () => {
  const page = 'a'.repeat(70_000);
  const w = await streamWorld(1, async function* () {
    yield page;
  });
  const port = portOf(w.servers[0]);
  const read = port.read.bind(port);
  let reads = 0;
  // As if the second read had gone through a former gateway.
  port.read = async (one) => (++reads === 2 ? w.sleep(100).then(() => read(one)) : read(one));
  const { done } = collect(clientStreams(w.client('ada')).open(custom, null));
  expect(await w.wait(done)).toEqual([page, 'END']);
});

test.each([1, 2])('a shutdown among %i servers uses most of its timeout', async (count) => {
  const w = await streamWorld(count);
  const streams = clientStreams(w.client('ada'));
  const readers = [{}, { id: 'a' }].map((options) =>
    collect(streams.open(numbers, { count: 30, everyMs: 100 }, options)),
  );
  const long = collect(streams.open(numbers, { count: 1000, everyMs: 100 }, { id: 'b' }));
  await w.h.clock.advance(500);
  w.servers[0].isUp = false;
  await w.wait(w.servers[0].cluster.leave({ timeoutMs: 10_000 }), 9000);
  expect(readers.map(({ seen }) => seen)).toEqual(Array(2).fill([...range(30), 'END']));
  expect(long.seen).toEqual([...range(long.seen.length - 1), 'ERR_CLOSED']);
  expect(long.seen.length).toSatisfy((length: number) => length > 70 && length <= 76);
});

test('errors follow the chunks, and exceptions stay private', async () => {
  const w = await streamWorld(1, async function* ({ data }) {
    yield 1;
    if (data === 'large') for (;;) yield new Uint8Array(3_000_000);
    if (data === 'cycle') yield ((one: unknown[]) => one.push(one) && one)([]);
    throw data === 'own' ? new RequestError('no-credit') : new Error('secret');
  });
  const client = w.client('ada');
  const read = (id: string) => w.wait(collect(clientStreams(client).open(custom, id, { id })).done);
  expect(await read('own')).toEqual([1, 'no-credit']);
  expect(await read('other')).toEqual([1, 'ERR_HANDLER']);
  expect(await read('cycle')).toEqual([1, 'ERR_CODEC']);
  expect((await read('large')).slice(3)).toEqual(['ERR_TOO_LARGE']);
  expect(JSON.stringify(w.servers[0].log)).toContain('secret');
  expect(Buffer.concat(client.route.received).includes('secret')).toBe(false);
});

test('100 streams of a user block no request or channel', async () => {
  const w = await streamWorld(1, undefined, { limits: { messagesPerS: 100 } });
  w.servers[0].cluster.handle(ask, () => 'pong');
  const client = w.client('ada');
  const open = () => clientStreams(client).open(numbers, { count: 1000, everyMs: 20 });
  for (const stream of await w.wait(Promise.all(range(100).map(open)))) collect(stream);
  await w.h.clock.advance(2000);
  expect(await w.wait(collect(open()).done, 50)).toEqual(['ERR_OVERLOADED']);
  expect(await w.wait(Promise.all([client.request(ask, 1), client.publish('room', chat, 1)]), 50)).toContain('pong');
  expect(await w.wait(collect(clientStreams(w.client('eve')).open(numbers, { count: 0 })).done)).toEqual(['END']);
});

test("pages count against the user's rate of deliveries", async () => {
  async function* pages() {
    for (;;) yield new Uint8Array(100 * 1024);
  }
  const w = await streamWorld(1, pages, { limits: { deliveriesPerS: 100 } });
  const reader = (await w.wait(clientStreams(w.client('ada')).open(custom, null))).getReader();
  const sinceMs = w.h.clock.now();
  for (const _ of range(20)) await w.wait(reader.read());
  expect(w.h.clock.now() - sinceMs).toBeGreaterThan(10_000);
});

test("a user's kept streams are limited in bytes", async () => {
  const w = await streamWorld(1, async function* () {
    yield new Uint8Array(4_000_000);
  });
  const streams = clientStreams(w.client('ada'));
  for (const id of range(8)) await w.wait(streams.open(custom, null, { id: `${id}` }));
  expect(await w.wait(collect(streams.open(custom, null, { id: 'more' })).done)).toEqual(['ERR_OVERLOADED']);
});

test.each([
  ['expose', { expose: [{ leaves: 'none' }] }],
  ['limits.types', { limits: { types: [] } }],
  ['policy.send', { policy: { send: () => false } }],
])('%s keeps clients and leaves from a stream', async (option, options) => {
  const w = await streamWorld(1, undefined, options);
  for (const streams of [clientStreams(w.client('ada')), createStreams((await w.leaf('ada')).leaf)])
    expect(await w.wait(streams.open(numbers, slow).catch(String))).toContain(option);
  expect(w.runs).toEqual([]);
});

test('schemas check the request and each chunk', async () => {
  const validate = (value: unknown) => (value === 'bad' ? { issues: [{ message: 'is bad' }] } : { value });
  const schema = { '~standard': { version: 1 as const, vendor: 'test', validate } };
  const checked = defineStream('checked', { request: schema, response: schema });
  const w = await streamWorld(1, undefined, { expose: [checked] });
  w.at(0).handle(checked, async function* () {
    yield* ['good', 'bad', 'good'];
  });
  const read = (data: string) => w.wait(collect(clientStreams(w.client('ada')).open(checked, data)).done);
  expect([await read('bad'), await read('good')]).toEqual([['ERR_INVALID_DATA'], ['good', 'ERR_INVALID_DATA']]);
});

test('a gateway without streams names the missing call', async () => {
  const w = await clientWorld(1, { expose: [numbers] });
  expect(await w.wait(clientStreams(w.client('ada')).open(numbers, slow).catch(String))).toContain('createStreams');
});
