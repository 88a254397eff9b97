/** A silent connection is replaced, and its frames arrive exactly once when it recovers. */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { afterEach, expect, test, vi } from 'vitest';
import { DEFAULT_LIMITS } from '../../src/base/limits.js';
import { resolveLogger } from '../../src/base/logger.js';
import { httpTransport } from '../../src/transport/http/http.node.js';
import { httpListener } from '../../src/transport/http/listener.node.js';
import { socketTransport } from '../../src/transport/socket/socket.node.js';
import type { Transport, TransportHost } from '../../src/transport/transport.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0)) await close();
  vi.useRealTimers();
});

const bind = '127.0.0.1:0';
const carriers = {
  sockets: () => socketTransport({ bind }),
  WebSocket: () => webSocketTransport({ listen: webSocketListener({ bind }) }),
  HTTP: () => httpTransport({ listen: httpListener({ bind }) }),
};
type Carrier = keyof typeof carriers;

/** A transport and the numbers of the frames that it has received. */
async function station(carrier: Carrier): Promise<{ transport: Transport; address: string; got: number[] }> {
  const transport = carriers[carrier]();
  const got: number[] = [];
  const host: TransportHost = {
    receive: (frame) => void got.push(frame[2] as number),
    disconnected() {},
    count() {},
    logger: resolveLogger(),
    limits: DEFAULT_LIMITS,
  };
  const address = await transport.start(host);
  closing.push(() => transport.close());
  return { transport, address, got };
}

interface Path {
  address: string;
  /** How many have been opened. */
  connections(): number;
  /** Whether it holds back data. */
  holds(): boolean;
  cut(): void;
  /** Refuses new connections until it is told to accept them. @returns resolves at the first refusal. */
  refuse(): Promise<void>;
  accept(): Promise<void>;
  heal(first?: 'new connections'): void;
}

/** A proxy to a port that can be cut. It then holds back the data of old and new connections. */
async function path(to: string): Promise<Path> {
  const port = /\d+(?=\/?$)/.exec(to)?.[0] ?? '';
  let open = true;
  const pairs: [Socket, Socket][] = [];
  const server: Server = createServer({ allowHalfOpen: true }, (near) => {
    const far = connect({ port: Number(port), host: '127.0.0.1', allowHalfOpen: true });
    for (const socket of [near, far]) socket.on('error', () => {});
    near.pipe(far);
    far.pipe(near);
    pairs.push([near, far]);
    if (!open) near.unpipe(far);
  });
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening));
  closing.push(() => {
    for (const socket of pairs.flat()) socket.destroy();
    server.close();
  });
  const own = { port: (server.address() as { port: number }).port, host: '127.0.0.1' };
  return {
    address: to.replace(port, String(own.port)),
    async refuse() {
      server.close();
      await new Promise((refused) => connect(own).on('error', refused));
    },
    accept: () => new Promise((listening) => server.listen(own, listening)),
    connections: () => pairs.length,
    holds: () => pairs.some(([near]) => near.readableLength > 0),
    cut() {
      open = false;
      for (const [near, far] of pairs) near.unpipe(far);
    },
    heal(first) {
      open = true;
      if (!first) for (const [near, far] of pairs) near.pipe(far);
    },
  };
}

const frame = (number: number) => new Uint8Array([1, 0, number]);
const reliably = { reliable: true, connection: 'shared' } as const;

/** A WebSocket that was dialled a moment ago is not replaced. */
const grownOld = () => vi.advanceTimersByTime(20_000);

test.each(['sockets', 'WebSocket'] as const)(
  'replaces a silent connection, which still delivers exactly once: %s',
  async (carrier) => {
    vi.useFakeTimers({ toFake: ['performance'] });
    const [from, to] = [await station(carrier), await station(carrier)];
    const way = await path(to.address);
    await from.transport.send(way.address, frame(1), reliably);
    await vi.waitFor(() => expect(to.got).toEqual([1]));
    grownOld();
    way.cut();
    await from.transport.send(way.address, frame(2), reliably);
    way.heal('new connections');
    from.transport.renew?.(way.address);
    await vi.waitFor(async () => {
      await from.transport.send(way.address, frame(3), reliably);
      expect(to.got).toContain(3);
    });
    expect(to.got).not.toContain(2);
    way.heal();
    await vi.waitFor(() => expect(to.got).toContain(2));
    expect(to.got.filter((number) => number === 2)).toHaveLength(1);
  },
);

test.each(['sockets', 'WebSocket'] as const)(
  'a silent connection that could not be replaced is replaced when it is used again: %s',
  async (carrier) => {
    vi.useFakeTimers({ toFake: ['performance'] });
    const [from, to] = [await station(carrier), await station(carrier)];
    const way = await path(to.address);
    await from.transport.send(way.address, frame(1), reliably);
    await vi.waitFor(() => expect(to.got).toEqual([1]));
    grownOld();
    way.cut();
    const refused = way.refuse();
    from.transport.renew?.(way.address);
    await refused;
    await way.accept();
    way.heal('new connections');
    await vi.waitFor(async () => {
      grownOld();
      await from.transport.send(way.address, frame(2), reliably);
      expect(to.got).toContain(2);
    });
    way.heal();
  },
);

test('HTTP repeats a POST after an outage until it succeeds', async () => {
  const [from, to] = [await station('HTTP'), await station('HTTP')];
  const way = await path(to.address);
  await from.transport.send(way.address, frame(1), reliably);
  way.cut();
  const sent = [2, 3].map((number) => from.transport.send(way.address, frame(number), reliably));
  await vi.waitFor(() => expect(way.holds()).toBe(true));
  way.heal('new connections');
  from.transport.renew?.(way.address);
  await Promise.all(sent);
  expect(to.got).toEqual([1, 2, 3]);
});

test.each(['sockets', 'WebSocket'] as const)('a connection that carries a flood is kept: %s', async (carrier) => {
  vi.useFakeTimers({ toFake: ['performance'] });
  const [from, to] = [await station(carrier), await station(carrier)];
  const way = await path(to.address);
  await from.transport.send(way.address, frame(1), reliably);
  grownOld();
  await from.transport.send(way.address, new Uint8Array(100_000).fill(2), reliably);
  way.cut();
  way.heal('new connections');
  from.transport.renew?.(way.address);
  await from.transport.send(way.address, frame(3), reliably);
  way.heal();
  await vi.waitFor(() => expect(to.got).toEqual([1, 2, 3]));
  expect(way.connections()).toBe(1);
});

test.each(['sockets', 'WebSocket'] as const)('force replaces a connection despite a flood: %s', async (carrier) => {
  vi.useFakeTimers({ toFake: ['performance'] });
  const [from, to] = [await station(carrier), await station(carrier)];
  const way = await path(to.address);
  await from.transport.send(way.address, frame(1), reliably);
  await vi.waitFor(() => expect(to.got).toEqual([1]));
  grownOld();
  way.cut();
  await from.transport.send(way.address, new Uint8Array(100_000).fill(2), reliably);
  way.heal('new connections');
  await vi.waitFor(async () => {
    from.transport.renew?.(way.address, true);
    await from.transport.send(way.address, frame(3), reliably);
    expect(to.got).toContain(3);
  });
  way.heal();
  await vi.waitFor(() => expect(to.got).toContain(2));
});
