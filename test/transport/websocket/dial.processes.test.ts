/**
 * The dialling side of the WebSocket transport: the contract with `ws` and with a client that mimics other runtimes, connection sharing, backoff,
 * backpressure, and foreign servers.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer as createHttpServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:net';
import type { Duplex } from 'node:stream';
import { assert, expect, test, vi } from 'vitest';
import type Client from 'ws';
import { isRefused } from '../../../src/base/errors.js';
import { resolveLogger } from '../../../src/base/logger.js';
import { webSocketListener } from '../../../src/transport/websocket/listener.node.js';
import {
  type WebSocketListenFunction,
  type WebSocketTransportOptions,
  webSocketTransport,
} from '../../../src/transport/websocket/websocket.js';
import { createFakeHost } from '../../support/contract/fake-host.js';
import { webSocketKind } from '../../support/contract/kinds.node.js';
import { transportContract } from '../../support/contract/transport.js';
import { after, listenTo, member, outcome, rawClient, rawServer, SEND } from '../../support/io/websocket-peers.js';
import { StrictWebSocket } from './strict-websocket.js';

const byWs = webSocketListener({ bind: '127.0.0.1:0' });
/** Its sockets behave like workerd's. */
const strictly: WebSocketListenFunction = (context) =>
  byWs({ ...context, accept: (socket, info) => context.accept(new StrictWebSocket(socket as Client), info) });

for (const [name, options] of [
  ['websocket by ws', { listen: byWs }],
  ['websocket by a strict client', { listen: byWs, WebSocket: StrictWebSocket }],
  ['websocket strict on both sides', { listen: strictly, WebSocket: StrictWebSocket }],
] as const) {
  transportContract({ test, assert }, { ...webSocketKind, name, create: () => webSocketTransport(options) });
}

const hello = (socket: Client, address = '-') => socket.send(`isogossip 1 ${address}`);

test('invalid options are rejected by name', () => {
  const bad: [WebSocketTransportOptions, RegExp][] = [
    [{}, /advertise/],
    [{ advertise: 'https://me.test/' }, /wss:\/\//],
    [{ advertise: 'ws://me.test/#leaf' }, /wss:\/\//],
    [{ advertise: 'ws://a/', timeoutMs: 0 }, /timeoutMs/],
    [{ advertise: 'ws://a/', idleTimeoutMs: -1 }, /idleTimeoutMs/],
  ];
  for (const [options, says] of bad) assert.throws(() => webSocketTransport(options), says);
});

test('a refused dial keeps its error code', async () => {
  const [a, b] = [await member(), await member()];
  await b.transport.close();
  await expect(a.transport.send(b.address, new Uint8Array(4), SEND)).rejects.toSatisfy((error) => isRefused(error));
});

test('dials WebSocket URLs, in the native format only', async () => {
  const { transport } = await member();
  assert.equal(transport.carriage('ws://a/'), 'native');
  assert.equal(transport.carriage('WSS://a/b'), 'native');
  // The hosts behind it are resolved and dialled one by one.
  assert.equal(transport.carriage('srv+ws://a/'), 'native');
  assert.equal(await outcome(transport.send('srv+ws://a/', new Uint8Array(4), SEND)), 'ERR_ADDRESS');
  for (const other of ['a:1', 'http://a/', 'wss://a/#leaf']) {
    assert.equal(transport.carriage(other), undefined);
    assert.equal(await outcome(transport.send(other, new Uint8Array(4), SEND)), 'ERR_ADDRESS');
  }
  assert.equal(await outcome(transport.request('ws://a/', new Uint8Array(4), { timeoutMs: 1 })), 'ERR_ADDRESS');
});

test.each([
  ['Bun/1', true],
  ['Cloudflare-Workers', true],
  ['Node.js/26', false],
])('under %s, the global client is used: %s', async (userAgent, isUsed) => {
  vi.stubGlobal('navigator', { userAgent });
  const urls: string[] = [];
  vi.stubGlobal(
    'WebSocket',
    class extends StrictWebSocket {
      constructor(url: string, protocols: string[] = []) {
        super(url, protocols);
        urls.push(`${url} ${protocols}`);
      }
    },
  );
  after(() => vi.unstubAllGlobals());
  const [a, b] = [await member({ protocols: ['gossip'] }), await member()];
  await a.transport.send(b.address, new Uint8Array(4), SEND);
  await b.host.frames(1);
  assert.deepEqual(urls, isUsed ? [`${b.address} gossip`] : []);
});

test("sends its hello, then waits for the server's", async () => {
  let accepted = (_socket: Client) => {};
  const arrived = new Promise<Client>((resolve) => {
    accepted = resolve;
  });
  const heard = arrived.then(listenTo);
  const { url } = await rawServer(accepted);
  const { transport, address } = await member();
  const sent = transport.send(url, Uint8Array.of(1, 2, 3), SEND);
  const { message, messages } = await heard;
  assert.equal(await message(0), `isogossip 1 ${address}`);
  assert.equal(messages.length, 1);
  hello(await arrived);
  await sent;
  assert.deepEqual(await message(1), Uint8Array.of(1, 2, 3));
});

test('many sends at once share one dial, and both directions one connection', async () => {
  const [a, b] = [await member(), await member()];
  let dials = 0;
  const { url } = await rawServer((socket) => {
    dials++;
    hello(socket);
  });
  await Promise.all(Array.from({ length: 20 }, () => a.transport.send(url, new Uint8Array(9), SEND)));
  assert.equal(dials, 1);

  b.host.believes = true;
  await a.transport.send(b.address, new Uint8Array(4), SEND);
  await b.host.frames(1);
  expect(b.host.received[0]?.source).toEqual({
    respond: expect.any(Function),
    reliable: true,
    carriage: 'native',
    address: a.address,
  });
  await b.transport.send(a.address, new Uint8Array(4), SEND);
  await a.host.frames(1);
  expect(a.host.received[0]?.source).toEqual({
    respond: expect.any(Function),
    reliable: true,
    carriage: 'native',
    address: b.address,
  });
});

test('both sides report a broken connection, and sending reopens it', async () => {
  const [a, b] = [await member({ WebSocket: kill() }), await member()];
  b.host.believes = true;
  await a.transport.send(b.address, Uint8Array.of(1, 1), SEND);
  await b.host.frames(1);
  killAll();
  await a.host.until(() => a.host.disconnections.length > 0, 'a disconnection');
  await b.host.until(() => b.host.disconnections.length > 0, 'a disconnection');
  assert.deepEqual([a.host.disconnections, b.host.disconnections], [[b.address], [a.address]]);
  await a.transport.send(b.address, Uint8Array.of(2, 2), SEND);
  assert.deepEqual((await b.host.frames(2))[1], Uint8Array.of(2, 2));
});

/** A client whose connections `killAll` resets. */
const alive = new Set<Client>();
function kill(): NonNullable<WebSocketTransportOptions['WebSocket']> {
  return class extends StrictWebSocket {
    constructor(url: string, protocols: string[] = []) {
      super(url, protocols);
      alive.add(this.client);
    }
  };
}
function killAll(): void {
  for (const client of alive) client.terminate();
  alive.clear();
}

test('waits a random backoff after a failed dial', async () => {
  let random = 0.999;
  const a = await member({ random: () => random });
  const b = await member();
  await b.transport.close();
  const send = () => a.transport.send(b.address, new Uint8Array(4), SEND);
  const failure = async () => (await send().catch((error) => error)) as Error;
  assert.match((await failure()).message, /cannot connect/);
  const paused = await failure();
  assert.match(paused.message, /a moment ago/);
  assert.equal((paused as { code?: string }).code, 'ERR_UNREACHABLE');

  // With a zero backoff, each send dials again.
  random = 0;
  const c = await member({ random: () => 0 });
  const other = () => c.transport.send(b.address, new Uint8Array(4), SEND).catch((error) => error.message);
  assert.match(await other(), /cannot connect/);
  assert.match(await other(), /cannot connect/);
});

test('retries a stale workerd connection a limited number of times', async () => {
  let fail = 3;
  let dials = 0;
  class Kept extends StrictWebSocket {
    readonly lost: boolean;
    constructor(url: string) {
      const lost = fail-- > 0;
      super(lost ? 'ws://127.0.0.1:1/' : url);
      this.lost = lost;
      dials++;
    }
    override addEventListener(...[type, listener]: Parameters<StrictWebSocket['addEventListener']>): void {
      const named: typeof listener = (event) => listener({ ...event, message: 'Network connection lost.' });
      super.addEventListener(type, type === 'error' && this.lost ? named : listener);
    }
  }
  const [a, b] = [await member({ WebSocket: Kept, random: () => 0 }), await member()];
  const sends = [1, 2].map((n) => a.transport.send(b.address, Uint8Array.of(n), SEND));
  await Promise.all(sends);
  assert.deepEqual(await b.host.frames(2), [Uint8Array.of(1), Uint8Array.of(2)]);
  assert.equal(dials, 4);
  fail = Number.POSITIVE_INFINITY;
  dials = 0;
  const { url } = await rawServer(hello);
  assert.equal(await outcome(a.transport.send(url, Uint8Array.of(3), SEND)), 'ERR_UNREACHABLE');
  assert.equal(dials, 11);
});

test('a silent, foreign or closing server is unreachable in time', async () => {
  const a = await member({ timeoutMs: 200 });
  const rude: [string, (socket: Client) => void, string][] = [
    ['nothing', () => {}, ''],
    ['binary first', (socket) => socket.send(new Uint8Array(4)), 'badHellos'],
    ['another text', (socket) => socket.send('welcome'), 'badHellos'],
    ['another version', (socket) => socket.send('isogossip 2 -'), 'badHellos'],
    ['a hello without end', (socket) => socket.send(`isogossip 1 ${'x'.repeat(5_000)}`), 'badHellos'],
    ['goodbye', (socket) => socket.close(), ''],
  ];
  for (const [what, onSocket, counted] of rude) {
    const before = a.host.counts.get(counted) ?? 0;
    const { url } = await rawServer(onSocket);
    assert.equal(await outcome(a.transport.send(url, new Uint8Array(4), SEND)), 'ERR_UNREACHABLE', what);
    if (counted) assert.equal(a.host.counts.get(counted), before + 1, what);
  }
  const mute = createServer(() => {}).listen(0, '127.0.0.1');
  after(() => mute.close());
  await new Promise((resolve) => mute.once('listening', resolve));
  const url = `ws://127.0.0.1:${(mute.address() as AddressInfo).port}/`;
  await expect(a.transport.send(url, new Uint8Array(4), SEND)).rejects.toMatchObject({
    code: 'ERR_UNREACHABLE',
    message: expect.stringContaining('within 200 ms'),
  });
  assert.deepEqual(a.host.disconnections, []);
});

test('disconnect flushes queued frames and closes quietly', async () => {
  const a = await member();
  const b = await member();
  await a.transport.send(b.address, new Uint8Array([1]), SEND);
  const last = a.transport.send(b.address, new Uint8Array([2]), SEND);
  a.transport.disconnect?.(b.address);
  // What comes after it has a connection of its own.
  const after = a.transport.send(b.address, new Uint8Array([3]), SEND);
  await Promise.all([last, after]);
  await b.host.until(() => b.host.received.length === 3, 'three frames');
  assert.deepEqual(b.host.received.map(({ frame }) => frame[0]).sort(), [1, 2, 3]);
  assert.deepEqual(a.host.disconnections, []);
});

test('the dialling side closes an idle connection quietly', async () => {
  const a = await member({ idleTimeoutMs: 80 });
  let closedWith = 0;
  const { url } = await rawServer((socket) => {
    hello(socket);
    socket.on('close', (code) => {
      closedWith = code;
      a.host.count('seen');
    });
  });
  await a.transport.send(url, new Uint8Array(4), SEND);
  await a.host.until(() => closedWith !== 0, 'the idle close');
  assert.equal(closedWith, 4000);
  assert.deepEqual(a.host.disconnections, []);
});

for (const [name, client] of [
  ['ws', {}],
  ['a client that does not tell what it has queued', { WebSocket: StrictWebSocket }],
] as const) {
  test(`bounds the queue of a stalled peer, then closes it, by ${name}`, async () => {
    // More than the kernel's buffers hold, so that some accepted frames cannot leave.
    const a = await member({ timeoutMs: 1500, ...client }, { sendQueueBytesMax: 20_000_000 });
    const { url } = await rawServer((socket) => {
      hello(socket);
      socket.pause();
    });
    const frame = new Uint8Array(1_000_000);
    const sends = Array.from({ length: 34 }, () => outcome(a.transport.send(url, frame, SEND)));
    const outcomes = await Promise.all(sends);
    const overloaded = outcomes.filter((code) => code === 'ERR_OVERLOADED').length;
    assert.ok(overloaded >= 10 && overloaded <= 17, `${overloaded} of 34 were refused`);
    assert.ok(outcomes.includes('ERR_UNREACHABLE'), `${outcomes}`);
    assert.ok((a.host.counts.get('sendQueueFull') ?? 0) >= overloaded);
    assert.equal(a.host.counts.get('stalledConnections'), 1);
    assert.deepEqual(a.host.disconnections, [url]);
  });
}

test('a socket without bufferedAmount waits for byte reports', async () => {
  const a = await member({ WebSocket: StrictWebSocket });
  let greet = (_socket: Client) => {};
  const arrived = new Promise<Client>((resolve) => {
    greet = resolve;
  });
  const { url } = await rawServer((socket) => {
    hello(socket);
    greet(socket);
  });
  const sent: number[] = [];
  const send = (bytes: number) =>
    a.transport.send(url, new Uint8Array(bytes), SEND).then(() => {
      sent.push(bytes);
      a.host.count('sent');
    });
  // The unreported bytes plus those allowed in flight. One byte more has to wait.
  const window = 64 * 1024 + 1024 * 1024;
  await send(window);
  const waits = send(1);
  const socket = await arrived;
  const { message } = listenTo(socket);
  assert.equal(await message(0), `isogossip 1 ${a.address} window`);
  await message(2);
  assert.deepEqual(sent, [window]);
  socket.send('got 1');
  await waits;
  socket.send(`got ${window + 1}`);
  await send(window);
  assert.deepEqual(sent, [window, 1, window]);
});

test('byte reports count against the window too', async () => {
  const a = await member({ WebSocket: StrictWebSocket });
  let greet = (_socket: Client) => {};
  const arrived = new Promise<Client>((resolve) => {
    greet = resolve;
  });
  const { url } = await rawServer((socket) => {
    socket.send('isogossip 1 - window');
    greet(socket);
  });
  const sent = a.transport.send(url, new Uint8Array(8), SEND);
  const socket = await arrived;
  const { message } = listenTo(socket);
  await sent;
  socket.send(new Uint8Array(65_536));
  assert.equal(await message(2), 'got 65536');
  const [told, next] = ['got 17', 'got 131072'];
  assert.equal(8 + 'got 65536'.length, 17);
  socket.send(told);
  socket.send(new Uint8Array(65_536 - told.length));
  assert.equal(await message(3), next);
});

test('an impossible byte report ends the connection', async () => {
  const a = await member({ WebSocket: StrictWebSocket });
  const lies = [
    ['got 9'],
    ['got 5', 'got 5'],
    ['got 5', 'got 4'],
    ['got 0'],
    ['got -1'],
    ['got 1e0'],
    ['got'],
    ['hello'],
  ];
  for (const [i, texts] of lies.entries()) {
    const closed = new Promise<number>((resolve) => {
      void rawServer((socket) => {
        hello(socket);
        socket.on('close', resolve).once('message', () =>
          socket.once('message', () => {
            for (const text of texts) socket.send(text);
          }),
        );
      }).then(({ url }) => a.transport.send(url, new Uint8Array(8), SEND));
    });
    assert.equal(await closed, 4002, `${texts}`);
    assert.deepEqual([...a.host.counts], [['badWindows', i + 1]], `${texts}`);
  }
});

test('a redirect is not followed', async () => {
  const [a, b] = [await member({ random: () => 0 }), await member()];
  const server = createHttpServer().on('upgrade', (_request, stream: Duplex) => {
    stream.end(`HTTP/1.1 307 Elsewhere\r\nLocation: ${b.address}\r\nContent-Length: 0\r\n\r\n`);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  after(() => server.close());
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  assert.equal(await outcome(a.transport.send(url, new Uint8Array(4), SEND)), 'ERR_UNREACHABLE');
  assert.deepEqual([b.host.received, [...b.host.counts]], [[], []]);
});

test('at the limit, evicts the least recently used outgoing connection', async () => {
  const a = await member({}, { connectionsMax: 2 });
  const closed: string[] = [];
  const urls: string[] = [];
  for (const name of ['one', 'two', 'three']) {
    const { url } = await rawServer((socket) => {
      hello(socket);
      socket.on('close', () => {
        closed.push(name);
        a.host.count('seen');
      });
    });
    urls.push(url);
  }
  const [one, two, three] = urls as [string, string, string];
  await a.transport.send(one, new Uint8Array(4), SEND);
  await a.transport.send(two, new Uint8Array(4), SEND);
  await a.transport.send(one, new Uint8Array(4), SEND);
  await a.transport.send(three, new Uint8Array(4), SEND);
  await a.host.until(() => closed.length > 0, 'an eviction');
  assert.deepEqual(closed, ['two']);
  assert.deepEqual(a.host.disconnections, []);
});

test('drops a peer that closes but keeps its end open', async () => {
  const a = await member();
  let raw = (_stream: Duplex) => {};
  const arrived = new Promise<Duplex>((resolve) => {
    raw = resolve;
  });
  // Writes a raw hello and close frame, and then does nothing. A `ws` server would end the connection.
  const server = createHttpServer().on('upgrade', (request: IncomingMessage, stream: Duplex) => {
    const key = `${request.headers['sec-websocket-key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`;
    const accept = createHash('sha1').update(key).digest('base64');
    stream.write(
      `HTTP/1.1 101 Hello\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`,
    );
    const hello = 'isogossip 1 -';
    stream.write(Buffer.concat([Buffer.of(0x81, hello.length), Buffer.from(hello)]));
    stream.on('error', () => {});
    raw(stream);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  await a.transport.send(url, new Uint8Array(4), SEND);
  const stream = await arrived;
  after(() => {
    stream.destroy();
    server.close();
  });
  stream.write(Buffer.of(0x88, 2, 0x0f, 0xa9));
  await a.host.until(() => a.host.disconnections.length > 0, 'a disconnection');
});

test('a port that browsers block is named at start', async () => {
  const warnings: string[] = [];
  const host = { ...createFakeHost(), logger: resolveLogger({ warn: (message) => warnings.push(message) }) };
  for (const port of [8000, 6667]) {
    const transport = webSocketTransport({ advertise: `ws://a.test:${port}/` });
    await transport.start(host);
    await transport.close();
  }
  assert.lengthOf(warnings, 1);
  assert.match(warnings.join(), /port 6667/);
});

test('a client that throws while replacing a connection is retried', async () => {
  let isBroken = false;
  class Flaky extends StrictWebSocket {
    constructor(url: string) {
      if (isBroken) throw new Error('no more sockets');
      super(url);
    }
  }
  const [a, b] = [await member({ WebSocket: Flaky }), await member()];
  await a.transport.send(b.address, new Uint8Array(4), SEND);
  isBroken = true;
  vi.useFakeTimers({ toFake: ['performance'] });
  after(() => vi.useRealTimers());
  vi.advanceTimersByTime(200_000);
  a.transport.renew?.(b.address);
  vi.advanceTimersByTime(2_000);
  await a.transport.send(b.address, new Uint8Array(4), SEND);
  assert.equal(a.host.counts.get('socketErrors'), 2);
});

test('an error while a frame is delivered closes only its connection', async () => {
  const a = await member();
  a.host.answer = () => {
    throw new Error('broken');
  };
  const peer = await rawClient(a.address, 'isogossip 1 -', new Uint8Array(4));
  assert.deepEqual(await peer.closed, { code: 4002, reason: 'internal error' });
  assert.equal(a.host.counts.get('socketErrors'), 1);
});

test('close ends in time although a peer does not answer', async () => {
  const a = await member();
  const { url } = await rawServer((socket) => {
    hello(socket);
    socket.pause();
  });
  await a.transport.send(url, new Uint8Array(4), SEND);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const closed = vi.fn();
  void a.transport.close().then(closed);
  await vi.advanceTimersByTimeAsync(1999);
  vi.useRealTimers();
  expect(closed).toHaveBeenCalled();
});
