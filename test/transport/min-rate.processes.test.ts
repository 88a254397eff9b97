/** Deadlines count progress. The timeouts here are short, so the minimum rate is high. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { httpTransport } from '../../src/transport/http/http.node.js';
import { httpListener } from '../../src/transport/http/listener.node.js';
import type { DialFunction } from '../../src/transport/socket/dial.node.js';
import type { Transport } from '../../src/transport/transport.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { createFakeHost } from '../support/contract/fake-host.js';
import { cleanups, code, member, SHARED, SINGLE, server } from '../support/io/peers.js';
import { throttle } from '../support/io/throttle.js';

const timeoutMs = 600;
const bind = '127.0.0.1:0';
/** Takes 1.5 s at `STEADY`, and is above the high-water mark of a WebSocket. */
const LARGE = new Uint8Array(1_800_000).fill(7);
const SMALL = Uint8Array.of(1, 0, 7);
const STEADY = 1_200_000;
const TRICKLE = 20_000;

async function start(transport: Transport) {
  const host = createFakeHost();
  cleanups.push(() => transport.close());
  const address = await transport.start(host);
  return { transport, host, port: Number(new URL(address).port) };
}

const KINDS = {
  tcp: { scheme: '', start: () => member({ timeoutMs }) },
  http: {
    scheme: 'http://',
    start: () => start(httpTransport({ timeoutMs, listen: httpListener({ bind, timeoutMs }) })),
  },
  websocket: {
    scheme: 'ws://',
    start: () => start(webSocketTransport({ timeoutMs, listen: webSocketListener({ bind }) })),
  },
};

async function pairOf(kind: keyof typeof KINDS, bytesPerS: number) {
  const [a, b] = [await KINDS[kind].start(), await KINDS[kind].start()];
  const proxy = await throttle(() => b.port, bytesPerS);
  cleanups.push(proxy.close);
  return { a, b, to: `${KINDS[kind].scheme}${proxy.address}` };
}

describe('a frame that takes longer than the timeout', () => {
  test.each([
    ['tcp', SHARED],
    ['tcp', SINGLE],
    ['http', SHARED],
    ['websocket', SHARED],
  ] as const)('arrives above the minimum rate: %s %o', async (kind, how) => {
    const { a, b, to } = await pairOf(kind, STEADY);
    await Promise.all([a.transport.send(to, LARGE, how), a.transport.send(to, SMALL, how)]);
    const frames = await b.host.frames(2);
    expect(frames.map(({ length }) => length).sort()).toEqual([LARGE.length, SMALL.length]);
    expect([...a.host.counts, ...b.host.counts]).toEqual([]);
  });

  test.each(['tcp', 'http'] as const)('is dropped below the minimum rate: %s', async (kind) => {
    const { a, b, to } = await pairOf(kind, TRICKLE);
    void code(a.transport.send(to, LARGE, SHARED));
    await b.host.until(() => b.host.counts.has('slowConnections'), 'the end of the connection');
    expect(b.host.received).toEqual([]);
  });

  test.each(['http', 'websocket'] as const)('is overtaken by an urgent frame: %s', async (kind) => {
    const { a, b, to } = await pairOf(kind, STEADY / 2);
    await a.transport.send(to, SMALL, SHARED);
    await b.host.frames(1);
    void code(a.transport.send(to, LARGE, SHARED));
    void code(a.transport.send(to, SMALL, { ...SHARED, urgent: true }));
    expect(await b.host.frames(2)).toEqual([SMALL, SMALL]);
  });
});

describe('a TCP write', () => {
  /** A stream that takes `takenBytes` at once, like the system's buffer, and then `bytesPerS`. */
  const narrow = (takenBytes: number, bytesPerS: number): DialFunction => {
    let bytes = 0;
    const write = ({ length }: Buffer, _encoding: string, done: () => void) => {
      bytes += length;
      setTimeout(done, bytes <= takenBytes ? 0 : (length / bytesPerS) * 1000).unref();
    };
    return async () => new Duplex({ read() {}, write });
  };

  test('continues while the stream takes its bytes', async () => {
    const a = await member({ timeoutMs, dial: narrow(0, STEADY) });
    expect(await code(a.transport.send('127.0.0.1:1', LARGE, SHARED))).toBe('resolved');
  });

  test.each([
    [true, 'resolved'],
    [false, 'ERR_UNREACHABLE'],
  ])('waits for a full buffer only if the peer is alive: %s', async (isAlive, outcome) => {
    const a = await member({ timeoutMs, dial: narrow(1_770_000, 25_000) });
    a.host.isAlive = () => isAlive;
    expect(await code(a.transport.send('127.0.0.1:1', LARGE, SHARED))).toBe(outcome);
  });
});

test('an HTTP upload ends when its peer stops answering probes', async () => {
  const a = await KINDS.http.start();
  a.host.isAlive = () => false;
  const { address } = await server();
  expect(await code(a.transport.send(`http://${address}`, LARGE, SHARED))).toBe('ERR_UNREACHABLE');
});

test('a slow handshake by name continues across lookups', async () => {
  const b = await member();
  let dials = 0;
  const dial: DialFunction = async ({ host, port }, signal) => {
    dials++;
    await delay(900, undefined, { signal });
    const socket = connect({ host, port, signal });
    await once(socket, 'connect');
    return socket;
  };
  const resolver = { lookupIp: async () => ['127.0.0.1'], lookupSrv: async () => [] };
  const a = await member({ dial, resolver, timeoutMs: 1600 });
  await a.transport.send(`b.test:${b.port}`, SMALL, SHARED);
  expect([await b.host.frames(1), dials]).toEqual([[SMALL], 1]);
});
