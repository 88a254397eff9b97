/** Compression between browsers and gateways, for clients and leaves alike. */

import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { CLIENT_REVISION } from '../../src/base/features.js';
import { clientStreams } from '../../src/client/index.js';
import type { Compressor } from '../../src/compressor/compressor.js';
import { deflate } from '../../src/compressor/deflate.js';
import { snappy } from '../../src/compressor/snappy.js';
import { GatewayCompression } from '../../src/gateway/compression.js';
import type { Gateway, GatewayInput } from '../../src/gateway/gateway.js';
import type { ClusterOptions } from '../../src/index.js';
import { createChannels } from '../../src/modules/channel/index.js';
import { createStore } from '../../src/modules/store/store.js';
import { createStreams } from '../../src/modules/streams/index.js';
import { TO_CLIENT, TO_GATEWAY } from '../../src/wire/client-packets.js';
import { COMPRESSED_FRAME, compressFrame, ENVELOPE, encodeEnvelope } from '../../src/wire/envelope.js';
import { Writer } from '../../src/wire/native/bytes.js';
import { collect, custom } from '../client/streams-world.js';
import { ask, chat, clientWorld, type Route, range, record } from '../client/world.js';
import { recorder } from '../support/cluster-harness.js';
import { tries } from '../support/effort.js';
import { type PairSocket, socketPair } from '../support/socket-pair.js';

const TEXT = 'the quick brown fox '.repeat(6000);
const MEGABYTE = 1_000_000;

function spied() {
  const { name, compress, decompress } = deflate();
  return { name, compress: vi.fn(compress), decompress: vi.fn(decompress) };
}

async function world(options: GatewayInput = {}, member: Partial<ClusterOptions> = {}) {
  const compressor = spied();
  const w = await clientWorld(
    1,
    { expose: [chat, ask, custom, { leaves: 'none' }], ...options },
    { compressor, ...member },
  );
  const [server] = w.servers;
  server.cluster.handle(ask, ({ data }) => data);
  async function leaf(user: string, own: Compressor | null = deflate()) {
    const { route, accept } = w.route(0);
    const log = recorder();
    const gateways = new Map([['wss://balancer/', { accept } as Gateway]]);
    const cluster = await w.h.leaf(gateways, { compressor: own ?? undefined, logger: log }, async () => user);
    await w.wait(cluster.join());
    const room = await w.wait(createChannels(cluster).subscribe('room'));
    const echo = (data: unknown) => cluster.request(server.cluster.id, ask, data);
    return { cluster, route, log, room, echo, open: () => createStreams(cluster).open(custom, null) };
  }
  async function client(user: string, own: Compressor | null = deflate()) {
    const one = w.client(user, 0, { compressor: own ?? undefined });
    const room = await w.wait(one.subscribe('room'));
    const echo = (data: unknown) => one.request(ask, data);
    return { route: one.route, log: one.log, room, echo, open: () => clientStreams(one).open(custom, null) };
  }
  return { ...w, server, compressor, leaf, client };
}

/** Counts the bytes of a connection in both directions, from now on. */
function traffic({ socket }: Route) {
  const counted = { bytes: 0 };
  for (const end of [socket, socket.peer])
    end?.addEventListener('message', (event) => {
      counted.bytes += (event as MessageEvent).data.byteLength ?? 0;
    });
  return counted;
}

/** A ping, padded to a size. */
function paddedPing(size: number) {
  const frame = new Uint8Array(size);
  frame.set(TO_GATEWAY.encode({ kind: 'ping' }, new Writer()));
  return frame;
}

const sendRaw = ({ socket }: Route, frame: Uint8Array<ArrayBuffer>) => (socket.peer as PairSocket).send(frame);

describe.each(['client', 'leaf'] as const)('a %s', (kind) => {
  test('compresses messages, requests, snapshots, state and streams', async () => {
    const sharedState = () => ({ entries: () => new Map([['key', TEXT]]).entries(), watch: () => () => {} });
    const w = await world({ snapshot: () => TEXT, sharedState });
    createStreams(w.server.cluster).handle(custom, async function* () {
      yield TEXT;
    });
    const { route, room, echo, open } = await w[kind]('ada');
    const [seen, counted] = [record(room), traffic(route)];
    const atServer = record(await w.wait(w.server.channels.subscribe('room')));
    room.on('snapshot', (text) => seen.push(text));
    room.on('state', (entries) => seen.push(entries.get('key')));
    await w.wait(room.publish(chat, TEXT));
    await w.wait(w.server.channels.publish('room', chat, TEXT));
    expect(await w.wait(echo(TEXT))).toBe(TEXT);
    expect(await w.wait(collect(open()).done)).toEqual([TEXT, 'END']);
    expect([seen.length >= 3, new Set(seen), atServer]).toEqual([true, new Set([TEXT]), [TEXT, TEXT]]);
    expect(counted.bytes).toBeLessThan(TEXT.length / 10);
  });

  test.each([
    ['the browser has none', null, deflate()],
    ['the gateway has none', deflate(), undefined],
    ['the compressors differ', snappy(), deflate()],
  ])('works uncompressed if %s', async (_, own, compressor) => {
    const w = await world({}, { compressor });
    const { route, echo } = await w[kind]('ada', own);
    const counted = traffic(route);
    expect(await w.wait(echo(TEXT))).toBe(TEXT);
    expect(counted.bytes).toBeGreaterThan(2 * TEXT.length);
  });

  test('leaves tickets, small and random payloads uncompressed', async () => {
    const w = await world({ authorize: () => ({ user: 'ada' }) });
    const own = spied();
    const { route, echo } = await w[kind]('t'.repeat(3000), own);
    route.socket.terminate();
    await w.h.clock.advance(5000);
    await w.wait(echo('a'.repeat(150)));
    expect([route.connections, own.compress.mock.calls, w.compressor.compress.mock.calls]).toEqual([2, [], []]);
    await w.wait(echo(crypto.getRandomValues(new Uint8Array(3000))));
    expect([own.decompress.mock.calls, w.compressor.decompress.mock.calls]).toEqual([[], []]);
  });

  test('gets missed messages compressed one by one', async () => {
    const w = await world();
    const own = spied();
    const { route, room } = await w[kind]('ada', own);
    const seen = record(room);
    route.to = undefined;
    route.socket.terminate();
    const missed = [...range(30).map((n) => `short ${n}`), ...range(5).map((n) => `${n}`.repeat(2000))];
    await w.h.clock.advance(10);
    await w.wait(Promise.all(missed.map((text) => w.server.channels.publish('room', chat, text))));
    route.to = 0;
    await w.h.clock.advance(10_000);
    expect(seen).toEqual(missed);
    expect(own.decompress).toHaveBeenCalledTimes(5);
  });

  test('keeps the order of frames that must wait', async () => {
    const w = await world();
    const [ada, other] = [await w[kind]('ada'), await w[kind]('ada')];
    const seen = record(await w.wait(w.server.channels.subscribe('room')));
    const large = compressFrame(paddedPing(MEGABYTE), deflate());
    for (const _ of range(20)) sendRaw(other.route, large);
    const texts = range(20).map((n) => `${n}`.repeat(n % 2 ? 1 : 2000));
    const published = Promise.all(texts.map((text) => ada.room.publish(chat, text)));
    await w.h.clock.advance(0);
    expect(w.compressor.decompress.mock.calls.length).toBeLessThan(8);
    await w.wait(published);
    expect([seen, ada.route.connections]).toEqual([texts, 1]);
  });

  test('sends uncompressed what the gateway would not decompress', async () => {
    const w = await world({}, { limits: { decompressedBytesMax: 100_000 } });
    const { route, room } = await w[kind]('ada');
    await w.wait(room.publish(chat, TEXT).catch(() => {}));
    expect([route.connections, w.compressor.decompress.mock.calls]).toEqual([1, []]);
  });

  test.each([
    ['too little', 5000, 1],
    ['too much', 500_000, 1],
    ['more than the limit', 2 * MEGABYTE, 0],
    ['less than its block', 10, 0],
  ])('is disconnected alone for declaring %s', async (_, size, calls) => {
    const w = await world();
    const [eve, ada] = [await w[kind]('eve'), await w[kind]('ada')];
    const { socket } = eve.route;
    sendRaw(eve.route, encodeEnvelope(COMPRESSED_FRAME, size, deflate().compress(paddedPing(100_000))));
    await w.h.clock.advance(10);
    expect([socket.readyState, w.server.cluster.stats().framesNotDecompressed]).toEqual([3, 1]);
    expect(w.compressor.decompress).toHaveBeenCalledTimes(calls);
    expect([await w.wait(ada.echo(TEXT)), ada.route.connections]).toEqual([TEXT, 1]);
  });

  test('is disconnected for a flood of compressed frames', async () => {
    const w = await world();
    const { route } = await w[kind]('eve');
    const { socket } = route;
    const large = compressFrame(paddedPing(MEGABYTE), deflate());
    for (const _ of range(100)) sendRaw(route, large);
    await w.h.clock.advance(3000);
    expect(socket.readyState).toBe(3);
    expect(w.compressor.decompress.mock.calls.length).toBeLessThan(8);
  });

  test('logs a compressor that throws, and still delivers', async () => {
    const compress = () => {
      throw new Error('out of order');
    };
    const w = await world({}, { compressor: { ...deflate(), compress } });
    const { echo, log } = await w[kind]('ada', { ...deflate(), compress });
    expect(await w.wait(echo(TEXT))).toBe(TEXT);
    for (const one of [log, w.server.log]) expect(JSON.stringify(one)).toContain('out of order');
  });

  test('ignores an envelope with an unknown subtype', async () => {
    const w = await world();
    const { route, echo } = await w[kind]('ada');
    route.socket.send(TO_CLIENT.encode({ kind: 'envelope', subtype: 9, body: Uint8Array.of(1) }, new Writer()));
    expect([await w.wait(echo(1)), route.connections]).toEqual([1, 1]);
  });
});

test('a message for many browsers is compressed once', async () => {
  const w = await world();
  const leaves = [await w.leaf('a'), await w.leaf('b')];
  const seen = [...leaves, await w.client('c'), await w.client('d', null)].map(({ room }) => record(room));
  for (const [at, { cluster }] of leaves.entries()) cluster.on(chat, ({ data }) => void seen[at]?.push(data));
  await w.wait(w.server.channels.publish('room', chat, TEXT));
  await w.wait(w.server.cluster.broadcast(chat, TEXT));
  expect(seen).toEqual([[TEXT, TEXT], [TEXT, TEXT], [TEXT], [TEXT]]);
  expect(w.compressor.compress).toHaveBeenCalledTimes(2);
});

test('a leaf downloads a store compressed', async () => {
  const w = await world({ expose: '*' });
  const map = (await w.wait(createStore(w.server.cluster))).map('rows');
  await w.wait(Promise.all(range(200).map((n) => map.set(`row ${n}`, TEXT.slice(0, 1000)))));
  const { cluster, route } = await w.leaf('ada');
  const counted = traffic(route);
  const copy = (await w.wait(createStore(cluster))).map('rows');
  await w.h.until(() => [...copy.entries()].length === 200, 10_000);
  expect(counted.bytes).toBeLessThan(30_000);
});

test("a closing page's last compressed message is published", async () => {
  const w = await world();
  const seen = record(await w.wait(w.server.channels.subscribe('room')));
  const { route, room } = await w.client('ada');
  const large = compressFrame(paddedPing(MEGABYTE), deflate());
  for (const _ of range(10)) sendRaw(route, large);
  room.publish(chat, TEXT).catch(() => {});
  await w.h.clock.advance(0);
  sendRaw(route, TO_GATEWAY.encode({ kind: 'leave' }, new Writer()));
  route.to = undefined;
  route.socket.peer?.close();
  expect(seen).toEqual([]);
  await w.h.clock.advance(1000);
  expect(seen).toEqual([TEXT]);
});

test('decompressed frames no longer count as waiting', async () => {
  const w = await world({ limits: { bytesPerS: 10_000 } });
  const { route } = await w.client('ada');
  const large = compressFrame(paddedPing(MEGABYTE), deflate());
  for (const _ of range(8)) {
    sendRaw(route, large);
    await w.h.clock.advance(100);
  }
  expect([w.compressor.decompress.mock.calls.length, route.connections]).toEqual([8, 1]);
});

test("waiting frames count against their user's memory", async () => {
  const w = await world({ limits: { memoryBytesPerUserMax: MEGABYTE } });
  const { route } = await w.client('eve');
  const large = compressFrame(paddedPing(MEGABYTE), deflate());
  for (const _ of range(10)) sendRaw(route, large);
  for (const _ of range(200)) sendRaw(route, paddedPing(60_000));
  await w.h.clock.advance(0);
  expect([route.socket.readyState, w.server.cluster.stats().leafOverRate]).toEqual([3, 1]);
});

test('slow decompression keeps the next frame waiting', async () => {
  const w = await world();
  const { route } = await w.client('eve');
  const { clock } = w.server.cluster.shell.options;
  const now = clock.now.bind(clock);
  const { calls } = w.compressor.decompress.mock;
  vi.spyOn(clock, 'now').mockImplementation(() => now() + 200 * calls.length);
  for (const _ of range(2)) sendRaw(route, compressFrame(paddedPing(5000), deflate()));
  await w.h.clock.advance(100);
  expect(calls).toHaveLength(1);
  await w.h.until(() => calls.length === 2, 1000);
});

test('nothing is decompressed before admission', async () => {
  const w = await world();
  const [own, theirs] = socketPair();
  w.server.gateway.accept(theirs, { headers: new Headers() });
  own.send('isogossip 1 -#deflate');
  own.send(compressFrame(paddedPing(5000), deflate()));
  await w.h.clock.advance(10);
  expect([own.readyState, w.compressor.decompress.mock.calls]).toEqual([3, []]);
});

test('responses are not compressed above the rate of their user', async () => {
  const w = await world({ snapshot: () => TEXT, limits: { deliveriesPerS: 1000 } });
  const seen: unknown[] = [];
  const browsers = [await w.client('ada'), await w.client('ada'), await w.client('ben')];
  for (const { room } of browsers) room.on('snapshot', (text) => seen.push(text));
  await w.h.clock.advance(100);
  expect(seen).toEqual([TEXT, TEXT, TEXT]);
  expect([w.compressor.compress.mock.calls.length, w.server.cluster.stats().leafFramesNotCompressed]).toEqual([2, 1]);
});

test('a gateway limits its compression, and then recovers', async () => {
  const w = await world({ snapshot: () => 'a'.repeat(3 * MEGABYTE) }, { compressor: snappy() });
  let loaded = 0;
  const browsers = [];
  for (const n of range(8)) browsers.push(await w.client(`user ${n}`, snappy()));
  for (const { room } of browsers.slice(1)) room.on('snapshot', () => loaded++);
  await w.h.clock.advance(2000);
  browsers[0]?.room.on('snapshot', () => loaded++);
  await w.h.clock.advance(100);
  expect([loaded, w.server.cluster.stats().leafFramesNotCompressed]).toEqual([8, 2]);
});

test('slow compression takes about half of the thread', () => {
  let [nowMs, busyMs] = [0, 0];
  const compress = () => {
    nowMs += 40;
    busyMs += 40;
    return new Uint8Array(1);
  };
  const options = { clock: { now: () => nowMs } as never, compressBytesMin: 0, skipped() {}, failed() {} };
  const compression = new GatewayCompression({ ...deflate(), compress }, options);
  for (; nowMs < 30_000; nowMs += 10) compression.compress(new Uint8Array(10_000), undefined);
  expect(busyMs / nowMs).toBeCloseTo(0.5, 1);
});

test('fuzzed envelopes end at most their own connection', async () => {
  const w = await world();
  const ada = await w.client('ada');
  const payload = new TextEncoder().encode(JSON.stringify(range(300)));
  const valid = compressFrame(
    TO_GATEWAY.encode({ kind: 'request', call: 1, type: 'ask', payload }, new Writer()),
    deflate(),
  );
  expect(valid[0]).toBe(ENVELOPE);
  const changes = fc.array(fc.tuple(fc.oneof(fc.nat(40), fc.nat(valid.length - 1)), fc.nat(255)), { maxLength: 4 });
  const sendChanged = async (bytes: [number, number][], length: number | null) => {
    const [own, theirs] = socketPair();
    w.server.gateway.accept(theirs, { headers: new Headers() });
    own.send('isogossip 1 -#deflate');
    own.send(
      TO_GATEWAY.encode(
        { kind: 'hello', secret: new Uint8Array(16), codec: 'msgpack', ticket: 'eve', revision: CLIENT_REVISION },
        new Writer(),
      ),
    );
    await w.h.clock.advance(1);
    const frame = valid.slice(0, length ?? undefined);
    for (const [at, byte] of bytes) frame[at] = byte;
    own.send(frame);
    own.close();
    await w.h.clock.advance(1);
  };
  await fc.assert(fc.property(changes, fc.option(fc.nat(valid.length), { freq: 2 }), sendChanged), {
    numRuns: tries(2000),
  });
  const stats = w.server.cluster.stats();
  expect([stats.framesNotDecompressed > 0, stats['leaf.socketErrors'] ?? 0]).toEqual([true, 0]);
  for (const [, bytesMax] of w.compressor.decompress.mock.calls) expect(bytesMax).toBeLessThan(1.1 * MEGABYTE);
  expect([await w.wait(ada.echo(TEXT)), ada.route.connections]).toEqual([TEXT, 1]);
});
