/** The Socket.IO adapter with real servers and clients, whose members are connected in memory. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Server, type ServerOptions, type Socket } from 'socket.io';
import { type Socket as Client, io as connectTo } from 'socket.io-client';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import {
  type AdapterOptions,
  type ClusterWideAdapter,
  createAdapter,
} from '../../../src/adapters/socket.io/adapter.node.js';
import { json } from '../../../src/codec/json.js';
import { type Cluster, createCluster } from '../../../src/index.js';
import { createTestCluster, type TestMemberOptions } from '../../../src/testing/index.js';
import { createMemoryNetwork } from '../../../src/transport/memory.js';

const until = <T>(check: () => T | Promise<T>) => vi.waitFor(check, 20_000);
const next = (client: Client, event: string) => new Promise((resolve) => client.once(event, resolve));

async function serve(member: Cluster, options: Partial<ServerOptions> = {}, adapter: AdapterOptions = {}) {
  const http = createServer().listen(0, '127.0.0.1');
  await once(http, 'listening');
  const io = new Server(http, { ...options, adapter: createAdapter(member, adapter) });
  const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}`;
  onTestFinished(() => io.close());
  const connect = async (namespace = '/', auth = {}) => {
    const accepted = new Promise<Socket>((resolve) => io.of(namespace).once('connection', resolve));
    const client = connectTo(url + namespace, { transports: ['websocket'], forceNew: true, reconnection: false, auth });
    const events: unknown[][] = [];
    client.onAny((...event) => events.push(event));
    onTestFinished(() => void client.close());
    await next(client, 'connect');
    return { client, socket: await accepted, events, names: () => events.map(([name]) => name) };
  };
  return { io, connect, member };
}

async function three(options: Partial<ServerOptions> = {}, memberOptions: TestMemberOptions = {}) {
  const cluster = await createTestCluster(3, { preset: 'local', ...memberOptions });
  onTestFinished(() => cluster.close());
  const servers = await Promise.all(cluster.members.map((member) => serve(member, options)));
  await until(async () => {
    for (const { io } of servers) expect(await io.of('/').adapter.serverCount()).toBe(3);
  });
  const [a, b, c] = await Promise.all(servers.map(async (server) => ({ ...server, ...(await server.connect()) })));
  if (!a || !b || !c) throw new Error('three servers were started');
  return { cluster, a, b, c };
}

describe('events', () => {
  test('respect rooms, exceptions, namespaces and the local flag', async () => {
    const { a, b, c } = await three();
    const admin = await b.connect('/admin');
    await b.socket.join('red');
    a.io.to('red').emit('red');
    a.io.except('red').emit('not red');
    a.io.local.emit('local');
    a.io.emit('all');
    a.io.of('/admin').emit('admin');
    await until(() =>
      expect([a, b, c, admin].map(({ names }) => names())).toEqual([
        ['not red', 'local', 'all'],
        ['red', 'all'],
        ['not red', 'all'],
        ['admin'],
      ]),
    );
  });

  test.each([100, 1_500_000])('of %i bytes are parsed only where the room is', async (bytes) => {
    const { a, b, c } = await three();
    await b.socket.join('red');
    const parse = vi.spyOn(JSON, 'parse');
    onTestFinished(() => parse.mockRestore());
    a.io.to('red').emit('for red', 'x'.repeat(bytes));
    a.io.emit('all');
    await until(() => expect([b.names(), c.names()]).toEqual([['for red', 'all'], ['all']]));
    // A client parses the event without its envelope.
    expect(parse.mock.calls.filter(([text]) => text.includes('"uid"') && text.includes('for red'))).toHaveLength(1);
  });

  test('stay in order with direct emits to local sockets', async () => {
    const { a } = await three();
    a.io.emit('first');
    a.socket.emit('second');
    await until(() => expect(a.names()).toEqual(['first', 'second']));
  });

  test('stay in order with room changes on every server', async () => {
    const { a, b } = await three();
    a.io.socketsJoin('staff');
    a.io.to('staff').emit('joined');
    a.io.socketsLeave('staff');
    a.io.to('staff').emit('left');
    a.io.disconnectSockets();
    a.io.emit('disconnected');
    expect(a.socket.connected).toBe(false);
    await until(() => expect([a.client.connected, b.client.connected]).toEqual([false, false]));
    expect([a.names(), b.names()]).toEqual([['joined'], ['joined']]);
  });

  test('reach a room that another server has just created', async () => {
    const { a, b } = await three();
    void b.socket.join(['new', a.socket.id]);
    a.io.to(['nobody', 'new']).emit('room');
    a.io.to(a.socket.id).emit('id');
    await until(() => expect(b.names()).toEqual(['room', 'id']));
  });

  test('of a new namespace keep their order with serverSideEmit', async () => {
    const { a, b } = await three();
    const { socket } = await b.connect('/new');
    const order: string[] = [];
    socket.onAnyOutgoing((name) => order.push(name));
    b.io.of('/new').on('first', () => order.push('first'));
    a.io.of('/new').serverSideEmit('first');
    a.io.of('/new').emit('second');
    await until(() => expect(order).toEqual(['first', 'second']));
  });

  test('are sent after their namespace was cleaned up', async () => {
    const { a, b } = await three({ cleanupEmptyChildNamespaces: true });
    const [here, there] = await Promise.all(
      [a, b].map(({ io, connect }) => {
        io.of(/^\/document$/);
        return connect('/document');
      }),
    );
    const count = () => b.io.of('/document').adapter.serverCount();
    await until(async () => expect(await count()).toBe(2));
    here?.client.close();
    await until(async () => expect(await count()).toBe(1));
    here?.socket.nsp.socketsJoin('red');
    here?.socket.to('red').emit('left');
    await until(() => expect(there?.names()).toEqual(['left']));
    expect(await count()).toBe(1);
  });

  test.each([{}, { codec: json() }])('look the same at local and remote clients (%#)', async (options) => {
    const { a, b } = await three({}, options);
    a.io.emit('file', { bytes: Buffer.from('abc'), raw: new Uint8Array([1]).buffer, at: new Date(0), set: new Set() });
    await until(() => expect([a.events.length, b.events.length]).toEqual([1, 1]));
    expect(b.events).toEqual(a.events);
    expect(b.events[0]?.[1]).toMatchObject({ bytes: Buffer.from('abc') });
  });

  test('collect acknowledgements from clients and from servers', async () => {
    const { a, b, c } = await three();
    for (const [i, { client, io }] of [a, b, c].entries()) {
      client.on('ask', (respond) => respond(Buffer.from([i])));
      io.on('ask', (respond) => respond(i));
    }
    const responses = await a.io.timeout(10_000).emitWithAck('ask');
    expect(responses.sort(Buffer.compare)).toEqual([0, 1, 2].map((i) => Buffer.from([i])));
    expect((await a.io.serverSideEmitWithAck('ask')).sort()).toEqual([1, 2]);
  });

  test.each([{}, { codec: json() }])('larger than a frame arrive in order (%#)', async (options) => {
    const { a, b } = await three({}, options);
    const [text, bytes] = ['é"'.repeat(1_200_000), Buffer.alloc(1_000_000, 7)];
    a.io.to(b.socket.id).emit('large', text, bytes);
    a.io.emit('small');
    await until(() => expect(b.names()).toEqual(['large', 'small']));
    expect([b.events[0]?.[1] === text, bytes.equals(b.events[0]?.[2] as Buffer)]).toEqual([true, true]);
  });

  test('log a warning when they are too large to send', async () => {
    const warn = vi.fn();
    const { a } = await three({}, { logger: { ...console, debug() {}, info() {}, warn } });
    a.io.to('nobody').emit('large', Buffer.alloc(34_000_000));
    await until(() => expect(warn.mock.calls.join()).toMatch(/was not sent.*exceeds/));
  });
});

describe('servers', () => {
  test('join, fetch and disconnect sockets of other servers', async () => {
    const { a, b } = await three();
    b.socket.data = { user: 'ben' };
    a.io.in(b.socket.id).socketsJoin('red');
    expect(await a.io.in('red').fetchSockets()).toMatchObject([{ id: b.socket.id, data: { user: 'ben' } }]);
    a.io.in('red').disconnectSockets();
    expect(await next(b.client, 'disconnect')).toBe('io server disconnect');
  });

  test('fetch sockets whose data exceeds a frame', async () => {
    const { a, b } = await three();
    b.socket.data = 'x'.repeat(4_000_000);
    expect((await a.io.in(b.socket.id).fetchSockets()).map(({ data }) => data.length)).toEqual([4_000_000]);
  });

  test('list the rooms of all servers without their sockets', async () => {
    const { a, b, c } = await three();
    await Promise.all([a.socket.join('red'), b.socket.join(['red', 'blue'])]);
    b.socket.data = 'too large to send'.repeat(2_000_000);
    const rooms = await (a.io.of('/').adapter as ClusterWideAdapter).allRooms();
    expect(rooms).toEqual(new Set(['red', 'blue', a.socket.id, b.socket.id, c.socket.id]));
  });

  test('name the minimum version of Socket.IO', async () => {
    const { a } = await three();
    // Before 4.6.0, a server had no `_opts`.
    expect(() => createAdapter(a.member)({ name: '/', server: {} })).toThrow(/4\.6\.0 or newer/);
  });

  test('stop waiting for a server when it is declared dead', async () => {
    const { cluster, a, c } = await three();
    const order: string[] = [];
    a.member.on('state', ({ member }) => {
      if (member.state !== 'dead') return;
      order.push('dead');
      setTimeout(() => order.push('a later timer'), 100);
    });
    await cluster.crash(c.member);
    expect(await a.io.timeout(60_000).fetchSockets()).toHaveLength(2);
    expect(order).toEqual(['dead']);
  });

  test('find each other after a late join, by key', async () => {
    const network = createMemoryNetwork();
    const start = async (key: string) => {
      const member = await createCluster({ transport: network.transport() });
      onTestFinished(() => member.close());
      const server = await serve(member, {}, { key });
      await server.connect();
      return server;
    };
    const [a, b, other] = [await start('shop'), await start('shop'), await start('blog')];
    for (const { member } of [other, b]) await member.join(a.member.address);
    await until(async () => expect(await a.io.fetchSockets()).toHaveLength(2));
    expect(await other.io.fetchSockets()).toHaveLength(1);
  });
});

describe('connection state recovery', () => {
  /** Gives the client of `b` an offset, and breaks its connection. */
  async function disconnected(options = {}) {
    const servers = await three({ connectionStateRecovery: options });
    const { a, b } = servers;
    await b.socket.join('red');
    a.io.emit('seen');
    await next(b.client, 'seen');
    b.client.io.engine.close();
    await until(() => expect(b.socket.connected).toBe(false));
    const reconnect = async () => {
      await next(b.client.connect(), 'connect');
      return b.client.recovered;
    };
    return { ...servers, reconnect };
  }

  test('replays events of all servers at the same server', async () => {
    const { a, b, c, reconnect } = await disconnected();
    a.io.to('red').emit('missed');
    a.io.to('blue').emit('other');
    await a.io.fetchSockets();
    b.io.local.emit('local');
    expect(await reconnect()).toBe(true);
    c.io.to('red').emit('live');
    await until(() => expect(b.names()).toEqual(['seen', 'missed', 'local', 'live']));
  });

  test('keeps socket.emit on its server, and replays it', async () => {
    const { b, c, reconnect } = await disconnected();
    await c.socket.join(b.socket.id);
    b.socket.emit('while away');
    expect(await reconnect()).toBe(true);
    b.io.of('/').sockets.get(b.socket.id)?.emit('private');
    b.io.to(b.socket.id).emit('room');
    await until(() => expect(c.names()).toEqual(['seen', 'room']));
    await until(() => expect(b.names()).toEqual(['seen', 'while away', 'private', 'room']));
  });

  test('fails after another server has dropped an event', async () => {
    const { a, reconnect } = await disconnected();
    a.client.close();
    a.io.to('red').emit('dropped', 'x'.repeat(34_000_000));
    await a.io.fetchSockets();
    expect(await reconnect()).toBe(false);
  });

  test('includes events that arrive while a middleware runs', async () => {
    const { b, reconnect } = await disconnected({ skipMiddlewares: false });
    b.io.use((_, done) => {
      b.io.emit('meanwhile');
      done();
    });
    expect(await reconnect()).toBe(true);
    await until(() => expect(b.names()).toEqual(['seen', 'meanwhile']));
  });

  test('does not recover at another server', async () => {
    const { b, c } = await disconnected();
    const { _pid: pid, _lastOffset: offset } = b.client as unknown as Record<string, string>;
    expect((await c.connect('/', { pid, offset })).socket.recovered).toBe(false);
  });

  test('does not recover a room that the socket had to leave', async () => {
    const { a, reconnect } = await disconnected();
    a.io.socketsLeave('red');
    await a.io.fetchSockets();
    expect(await reconnect()).toBe(false);
  });

  test('does not recover after losing another server’s events', async () => {
    const { cluster, a, b, reconnect } = await disconnected();
    cluster.partition(a.member);
    a.io.emit('lost');
    await cluster.crash(a.member);
    await until(() => expect(b.member.member(a.member.id)?.state).toBe('dead'));
    expect(await reconnect()).toBe(false);
  });
});
