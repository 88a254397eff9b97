/**
 * Replaces the timers, clocks, random numbers and sockets of Node.js with those of the simulated
 * process that is running. The library therefore runs with its default clock and its real transport.
 */
import dgram from 'node:dgram';
import { EventEmitter } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import os from 'node:os';
import { Duplex } from 'node:stream';
import timers from 'node:timers';
// The library imports these on demand. A first import takes real time, and would finish at a different virtual time in each run.
import '../../../../src/cluster/create-leaf.js';
import '../../../../src/compressor/deflate.js';
import '../../../../src/compressor/snappy.js';
import '../../../../src/modules/admin/agent.js';
import '../../../../src/modules/store/durable.js';
import { REAL_TIMERS } from '../../../../src/base/frozen-timers.js';
import { Timer } from './event-loop.js';
import type { Host, Socket, World } from './host.js';

/** The wall clock at virtual time 0. */
export const EPOCH_MS = Date.UTC(2030, 0, 1);

const realQueueMicrotask = queueMicrotask;

type Callback = (...args: unknown[]) => void;

/** @returns a function that restores the originals. Code outside of simulated processes still gets them. */
export function replacePlatform(world: World): () => void {
  const undo: (() => void)[] = [];
  function replace<A extends unknown[]>(owner: object, name: string, simulated: (host: Host, ...args: A) => unknown) {
    const before = Object.getOwnPropertyDescriptor(owner, name);
    const real = Reflect.get(owner, name);
    const value = (...args: A) => {
      const host = world.time.current as Host | undefined;
      return host ? simulated(host, ...args) : real.apply(owner, args);
    };
    Object.defineProperty(owner, name, { value, configurable: true, writable: true, enumerable: true });
    undo.push(() => (before ? Object.defineProperty(owner, name, before) : Reflect.deleteProperty(owner, name)));
  }

  for (const owner of [globalThis, timers]) {
    for (const name of ['setTimeout', 'setInterval']) {
      replace(owner, name, (host, run: Callback, ms: number | undefined, ...args: unknown[]) => {
        return new Timer(host, () => run(...args), ms ?? 0, name === 'setInterval');
      });
    }
    replace(owner, 'setImmediate', (host, run: Callback, ...args: unknown[]) => new Timer(host, () => run(...args)));
    for (const name of ['clearTimeout', 'clearInterval', 'clearImmediate']) {
      replace(owner, name, (_, timer?: Timer) => timer && Object.assign(timer, { isCleared: true }));
    }
  }
  // A real timer would resume the code of a paused or killed process, inside another one.
  replace(REAL_TIMERS, 'schedule', (host, ms: number, run: Callback) => {
    const timer = new Timer(host, run, ms);
    return () => Object.assign(timer, { isCleared: true });
  });
  replace(AbortSignal, 'timeout', (host, ms: number) => {
    const controller = new AbortController();
    new Timer(host, () => controller.abort(new DOMException('timed out', 'TimeoutError')), ms);
    return controller.signal;
  });
  // A getter may queue a microtask, which must run in its own process, and not while that is paused.
  replace(globalThis, 'queueMicrotask', (host, run: Callback) =>
    host.isInspected ? host.queue('immediates', run) : realQueueMicrotask(run),
  );
  replace(performance, 'now', (host) => host.readClock() - host.startMs - host.stoppedMs);
  // Only browsers sleep here, and they have no clock that counts it.
  replace(os, 'uptime', (host) => (host.nowMs - host.startMs - host.stoppedMs) / 1000);
  replace(Date, 'now', (host) => Math.floor(EPOCH_MS + host.skewMs + host.nowMs));
  replace(os, 'hostname', (host) => host.hostname);
  replace(os, 'networkInterfaces', ({ ip, ipv6 }) => ({
    eth0: [
      { address: ip, family: 'IPv4', internal: false },
      { address: ipv6, family: 'IPv6', internal: false },
    ],
  }));
  replace(Math, 'random', () => world.random.unit());
  replace(crypto, 'getRandomValues', (_, array: ArrayBufferView) => {
    const bytes = new Uint8Array(array.buffer, array.byteOffset, array.byteLength);
    for (let at = 0; at < bytes.length; at++) bytes[at] = world.random.uint32();
    return array;
  });
  replace(dgram, 'createSocket', createUdpSocket);
  replace(net, 'createServer', createServer);
  replace(net, 'connect', connect);
  syncBuiltinESMExports();
  return () => {
    for (const restore of undo.splice(0)) restore();
    syncBuiltinESMExports();
  };
}

function createUdpSocket(host: Host) {
  const socket = new EventEmitter();
  return Object.assign(socket, {
    bind({ address, port }: { address: string; port: number }, bound: Callback) {
      const key = net.isIPv6(address) ? 'ipv6' : 'ip';
      host.onDatagram = (data, from) => socket.emit('message', data, { address: from[key], port });
      process.nextTick(bound);
    },
    setRecvBufferSize() {},
    send(data: Uint8Array, _port: number, ip: string, sent: Callback) {
      const [to, copy] = [host.world.find(ip), new Uint8Array(data)];
      if (to) host.write(() => host.sendDatagram(to, copy));
      process.nextTick(sent, null);
    },
    close(closed: Callback) {
      host.onDatagram = undefined;
      process.nextTick(closed);
    },
  });
}

/** The key of a listener. One of IPv4 gets no connection to the IPv6 address of its host. */
function listenerOf(ip: string, port: number): number {
  return net.isIPv6(ip) ? 65_536 + port : port;
}

function createServer(host: Host, _options: unknown, accept: (stream: Duplex) => void) {
  const server = new EventEmitter();
  let [bound, key] = [0, 0];
  return Object.assign(server, {
    listen({ host: ip, port }: { host: string; port: number }, listening: Callback) {
      [bound, key] = [port, listenerOf(ip, port)];
      // Any IPv6 address can be bound, as with `ip_nonlocal_bind`.
      const isForeign = net.isIPv4(ip) && ip !== '0.0.0.0' && ip !== host.ip;
      const code = isForeign ? 'EADDRNOTAVAIL' : host.listeners.has(key) && 'EADDRINUSE';
      if (code) {
        process.nextTick(() => server.emit('error', Object.assign(new Error(`listen ${code} ${ip}`), { code })));
        return;
      }
      host.listeners.set(key, (socket) => accept(new TcpStream(true).attach(socket)));
      process.nextTick(listening);
    },
    address: () => ({ port: bound }),
    close(closed: Callback) {
      host.listeners.delete(key);
      process.nextTick(closed);
    },
  });
}

function connect(host: Host, { host: ip, port }: { host: string; port: number }): Duplex {
  const stream = new TcpStream(false);
  const to = host.world.balancers.get(ip)?.(host) ?? host.world.find(ip);
  const done = (socket?: Socket) => {
    if (!socket) stream.destroy(Object.assign(new Error(`connect ECONNREFUSED ${ip}`), { code: 'ECONNREFUSED' }));
    else if (stream.destroyed) host.write(() => socket.close());
    else stream.attach(socket).emit('connect');
  };
  if (to) host.write(() => host.connect(to, listenerOf(ip, port), () => !stream.destroyed, done));
  return stream;
}

class TcpStream extends Duplex {
  #socket: Socket | undefined;

  constructor(allowHalfOpen: boolean) {
    super({ allowHalfOpen });
  }

  attach(socket: Socket): this {
    this.#socket = socket;
    return this;
  }

  override _read(): void {
    this.#socket?.read(({ bytes }) => this.push(bytes ?? null) || this.#socket?.read(undefined));
  }

  override _write(chunk: Uint8Array, _encoding: string, written: () => void): void {
    this.#socket?.write(new Uint8Array(chunk), written);
  }

  override _final(done: () => void): void {
    this.#socket?.host.write(() => this.#socket?.end());
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#socket?.read(undefined);
    this.#socket?.host.write(() => this.#socket?.close());
    done(error);
  }
}
