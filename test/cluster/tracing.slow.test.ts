/** What `tracing.around` sees, and how trace contexts travel between members and from clients. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { clientStreams } from '../../src/client/streams.js';
import { SMALL_MSGPACK } from '../../src/codec/msgpack-small.js';
import { createGateway, type GatewayOptions } from '../../src/gateway/gateway.js';
import {
  type Cluster,
  type ClusterOptions,
  createCluster,
  defineMessage,
  defineRequest,
  defineStream,
  type TracedCall,
  type Tracing,
} from '../../src/index.js';
import { NAMED } from '../../src/messages/message-types.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createRing } from '../../src/modules/ring/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { createStreams } from '../../src/modules/streams/index.js';
import { createTestCluster } from '../../src/testing/test-cluster.js';
import { createMemoryNetwork } from '../../src/transport/memory.js';

const span = new AsyncLocalStorage<string>();
const note = defineMessage('note');
const save = defineRequest('save');
const tokens = defineStream<number, unknown[]>('tokens');
const error = new Error('no space left');
const fail = () => {
  throw error;
};

let calls: TracedCall[];
const inject = () => span.getStore();
const tracing: Tracing = {
  inject,
  around(call, run) {
    calls.push(call);
    return span.run(`in ${call.name}`, run);
  },
};

beforeEach(() => {
  calls = [];
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
});

/** Waits for a call, and for what it causes. */
async function finish<T>(work: T, ms = 1000): Promise<Awaited<T>> {
  return (await Promise.all([work, vi.advanceTimersByTimeAsync(ms)]))[0];
}

async function readAll(stream: AsyncIterable<unknown> | Promise<AsyncIterable<unknown>>) {
  const chunks = [];
  for await (const chunk of await stream) chunks.push(chunk);
  return chunks;
}

async function start(options: Partial<ClusterOptions> = {}, rules: Partial<GatewayOptions> = {}) {
  const logged: unknown[] = [];
  const logger = { debug() {}, info() {}, warn() {}, error: () => void logged.push(span.getStore()) };
  const all = await createTestCluster(2, { tracing, logger, tags: ['api'], ...options });
  onTestFinished(() => finish(all.close(), 5000));
  const [a, b] = all.members as [Cluster, Cluster];
  const [channels, remote] = [createChannels(a), createChannels(b)];
  const streams = [createStreams(a), createStreams(b)] as const;
  const gateway = await createGateway(a, {
    url: 'ws://localhost/gossip',
    expose: [note, save, tokens, { leaves: 'none' }],
    channels,
    authorize: () => ({ user: 'ada' }),
    authorizeChannel: () => true,
    ...rules,
  });
  const room = await finish(remote.subscribe('room'), 5000);
  return { a, b, channels, streams, room, logged, client: all.connect(gateway, { tracing: { inject }, logger: {} }) };
}

test('requests, messages and publishes carry the context', async () => {
  const { a, b, channels, room } = await start();
  const checked = defineMessage('checked', {
    '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) },
  });
  b.handle(save, inject);
  for (const type of [note, checked]) b.on(type, () => {});
  room.on(note, () => {});
  expect(await finish(span.run('1', () => a.request(b.id, save, 1)))).toBe('in save');
  await finish(span.run('2', () => a.send(b.id, note, 1)));
  await finish(span.run('3', () => a.send(b.id, checked, 1)));
  await finish(span.run('4', () => channels.publish('room', note, 1)));
  await finish(channels.publish('room', note, 2));
  await finish(
    span.run('5', () => a.broadcast(note, 1)),
    60_000,
  );
  expect(calls).toEqual([
    { kind: 'request', name: 'save', context: '1' },
    { kind: 'message', name: 'note', context: '2' },
    { kind: 'message', name: 'checked', context: '3' },
    { kind: 'channel', name: 'note', context: '4' },
    { kind: 'channel', name: 'note' },
    { kind: 'message', name: 'note' },
  ]);
});

test("a ring's request carries the context to each owner", async () => {
  const { a, b } = await start();
  const [ring] = [createRing(a, { tag: 'api' }), createRing(b, { tag: 'api' })];
  for (const member of [a, b]) member.handle(save, () => member.id);
  const keys = [...'abcdefghijklmnop'];
  const owners = await finish(Promise.all(keys.map((key) => span.run(key, () => ring.request(key, save, 1)))), 5000);
  expect(new Set(owners).size).toBe(2);
  expect(calls.map(({ context }) => context).sort()).toEqual(keys);
});

test("the hook wraps a stream's iteration and its cleanup", async () => {
  const { b, streams } = await start();
  const seen: unknown[] = [];
  streams[1].handle(tokens, async function* () {
    try {
      for (;;) yield [span.getStore(), new Uint8Array(100_000)];
    } finally {
      seen.push(span.getStore());
    }
  });
  const chunks = (await finish(span.run('1', () => streams[0].open(tokens, 1, { member: b.id }))))[
    Symbol.asyncIterator
  ]();
  seen.push((await finish(chunks.next())).value?.[0]);
  await finish(chunks.return?.());
  expect(seen).toEqual(['in tokens', 'in tokens']);
  expect(calls).toEqual([{ kind: 'stream', name: 'tokens', context: '1' }]);
});

test("a client's context arrives only as browserContext", async () => {
  const { a, client, room, streams } = await start({}, { onPublish() {} });
  a.handle(save, () => 1);
  room.on(note, () => {});
  streams[0].handle(tokens, async function* () {});
  await finish(span.run('1', () => client.request(save, 1)));
  await finish(span.run('2', () => client.publish('room', note, 1)));
  await finish(span.run('3', () => readAll(clientStreams(client).open(tokens, 1))));
  expect(calls).toEqual([
    { kind: 'gateway', name: 'authorize' },
    { kind: 'request', name: 'save', user: 'ada', browserContext: '1' },
    { kind: 'gateway', name: 'authorizeChannel', user: 'ada' },
    { kind: 'gateway', name: 'onPublish', user: 'ada', browserContext: '2' },
    { kind: 'channel', name: 'note', user: 'ada', browserContext: '2' },
    { kind: 'stream', name: 'tokens', user: 'ada', browserContext: '3' },
  ]);
});

test("a context inside a client's stream call is ignored", async () => {
  const { client, streams } = await start();
  streams[0].handle(tokens, async function* () {});
  const { encode } = SMALL_MSGPACK;
  const spy = vi.spyOn(SMALL_MSGPACK, 'encode');
  spy.mockImplementation((call) => encode({ ...(call as object), context: 'forged' }));
  onTestFinished(() => spy.mockRestore());
  await finish(readAll(clientStreams(client).open(tokens, 1)));
  expect(spy).toHaveBeenCalled();
  expect(calls.at(-1)).toEqual({ kind: 'stream', name: 'tokens', user: 'ada' });
});

test("a leaf's request with a context runs no handler", async () => {
  const { a, b } = await start();
  a.handle(save, () => 1);
  const payload = b.shell.options.tracer.addContext?.(a.id, b.shell.encode(1, 'save'), '1') as Uint8Array;
  expect(await a.shell.responder.call(NAMED, payload, b.self)).toMatchObject({ status: 'ok' });
  expect(await a.shell.responder.call(NAMED, payload, { ...b.self, via: a.id })).toMatchObject({
    status: 'no-handler',
  });
});

test('hooks get original errors, which are logged in context', async () => {
  const caught: unknown[] = [];
  const around: Tracing['around'] = ({ name }, run) =>
    span.run(name, async () => run()).catch((one) => caught.push(one));
  const { a, client, logged, streams } = await start({ tracing: { around } }, { onPublish: fail });
  a.handle(save, async () => fail());
  streams[0].handle(tokens, async function* () {
    yield fail();
  });
  await expect(finish(client.request(save, 1))).rejects.toMatchObject({ code: 'ERR_HANDLER' });
  await expect(finish(client.publish('room', note, 1))).rejects.toMatchObject({ code: 'ERR_REFUSED' });
  await expect(finish(readAll(streams[0].open(tokens, 1)))).rejects.toMatchObject({ code: 'ERR_HANDLER' });
  expect(caught.map((one) => one === error)).toEqual([true, true, true]);
  expect(logged).toEqual(['save', 'onPublish', 'tokens']);
});

test.each([fail, () => true])('a faulty hook cannot grant or deny access: %#', async (around) => {
  const { client, logged } = await start({ tracing: { around } }, { authorizeChannel: (_, name) => name === 'room' });
  await finish(client.subscribe('room'));
  await expect(finish(client.subscribe('private'))).rejects.toMatchObject({ code: 'ERR_REFUSED' });
  expect(logged).toHaveLength(1);
});

test("only the application's store watchers are wrapped", async () => {
  const { a, client } = await start({}, { sharedState: () => store.map('board') });
  const store = await finish(createStore(a, { name: 'boards' }), 20_000);
  (await finish(client.subscribe('room'))).on('state', () => {});
  await finish(store.watch('board', () => {}));
  await finish(store.map('board').set('x', 1));
  expect(calls.slice(2)).toEqual([
    { kind: 'gateway', name: 'sharedState', user: 'ada' },
    { kind: 'watch', name: 'boards' },
  ]);
});

test('the largest payloads travel without their context', async () => {
  const { a, b, client } = await start({ limits: { frameBytesMax: 65_536 } }, { limits: { payloadBytesMax: 2000 } });
  a.handle(save, () => 1);
  await finish(span.run('x'.repeat(255), () => client.request(save, new Uint8Array(1997))));
  await finish(span.run('x'.repeat(255), () => b.request(a.id, save, new Uint8Array(65_536 - 2048 - 9))));
  expect(calls.slice(1)).toEqual([
    { kind: 'request', name: 'save', user: 'ada' },
    { kind: 'request', name: 'save' },
  ]);
});

test("a stream's largest request travels without its context", async () => {
  const { a, b, streams } = await start({ limits: { frameBytesMax: 65_536 } });
  const upload = defineStream('upload');
  for (const one of streams) one.handle(upload, async function* () {});
  const data = new Uint8Array(65_536 - 2048 - 100);
  for (const member of [a.id, b.id])
    await finish(span.run('x'.repeat(255), () => readAll(streams[0].open(upload, data, { member }))));
  expect(calls.map(({ context }) => context)).toEqual([undefined, undefined]);
});

test.each([
  ['a failed cleanup', fail, [error]],
  ['no error', (signal: AbortSignal) => signal.throwIfAborted(), []],
])('the hook of a cancelled stream sees %s', async (_, cleanUp, expected) => {
  const caught: unknown[] = [];
  const around: Tracing['around'] = (_call, run) => Promise.resolve(run()).catch((one) => caught.push(one));
  const { a, streams } = await start({ tracing: { around } });
  streams[0].handle(tokens, async function* ({ signal }) {
    try {
      for (;;) yield [new Uint8Array(100_000)];
    } finally {
      cleanUp(signal);
    }
  });
  await finish((await finish(streams[0].open(tokens, 1))).cancel());
  expect(caught).toEqual(expected);
  expect(a.stats().handlersFailed).toBe(expected.length);
});

test('calls that wait for the first join keep their contexts', async () => {
  const network = createMemoryNetwork();
  const a = await createCluster({ transport: network.transport(), tracing });
  a.handle(save, () => 1);
  a.on(note, () => {});
  const b = await createCluster({ transport: network.transport(), tracing });
  for (const member of [a, b]) onTestFinished(() => member.close());
  const joined = b.join(a.address);
  expect(b.member(a.id)).toBeUndefined();
  await finish(
    Promise.all([joined, span.run('1', () => b.send(a.id, note, 1)), span.run('2', () => b.request(a.id, save, 1))]),
  );
  expect(calls.map(({ context }) => context)).toEqual(['1', '2']);
});

test('a misspelled hook is refused with a suggestion', async () => {
  await expect(createTestCluster(1, { tracing: { arround() {} } as Tracing })).rejects.toThrow('did you mean around');
});

test('a result that cannot be encoded fails inside around', async () => {
  const seen: string[] = [];
  const around: Tracing['around'] = async ({ name, user }, run) => {
    try {
      const result = await run();
      if (name === 'save') seen.push(`returned ${result}`);
    } catch (thrown) {
      seen.push(`${name} ${user} ${(thrown as { code: string }).code}`);
      throw thrown;
    }
  };
  const { a, client, streams } = await start({ tracing: { around } }, { snapshot: async () => new Map() });
  a.handle(save, ({ data }) => [new Map(), Promise.resolve(new Map()), 'fine'][data as number]);
  streams[0].handle(tokens, async function* () {
    yield [new Map()];
  });
  for (const at of [0, 1])
    await finish(expect(client.request(save, at)).rejects.toMatchObject({ code: 'ERR_HANDLER' }));
  expect(await finish(client.request(save, 2))).toBe('fine');
  await finish(expect(readAll(clientStreams(client).open(tokens, 1))).rejects.toMatchObject({ code: 'ERR_CODEC' }));
  await finish((await finish(client.subscribe('room'))).on('snapshot', () => {}));
  const failed = (name: string) => `${name} ada ERR_CODEC`;
  expect(seen).toEqual([failed('save'), failed('save'), 'returned fine', failed('tokens'), failed('snapshot')]);
  expect(a.stats().handlersFailed).toBe(3);
});

test.each([
  ['a value', () => ({ name: 'ada', secret: 1 })],
  ['a promise', async () => ({ name: 'ada', secret: 1 })],
])('fields that around deletes from %s stay hidden', async (_, load) => {
  const hide = (result: unknown) => Reflect.deleteProperty(Object(result), 'secret');
  const around: Tracing['around'] = (_call, run) => {
    const result = run();
    return result instanceof Promise ? result.then(hide) : hide(result);
  };
  const { a, client } = await start({ tracing: { around } }, { snapshot: load });
  a.handle(save, load);
  const seen = [await finish(client.request(save, 0))];
  await finish((await finish(client.subscribe('room'))).on('snapshot', (data) => seen.push(data)));
  expect(seen).toEqual([{ name: 'ada' }, { name: 'ada' }]);
});
