/** Failures of the platform and of callbacks never escape from the socket transport. */
import { createSocket, Socket } from 'node:dgram';
import { Server } from 'node:net';
import { networkInterfaces } from 'node:os';
import { Duplex } from 'node:stream';
import { afterEach, expect, test, vi } from 'vitest';
import { isRefused } from '../../../src/base/errors.js';
import { dialableHost, followAddress, wildcardHost } from '../../../src/transport/interfaces.node.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { createFakeHost } from '../../support/contract/fake-host.js';
import { freePort } from '../../support/io/free-port.js';
import { BEST_EFFORT, cleanups, code, member, SHARED, within } from '../../support/io/peers.js';

vi.mock('node:os', { spy: true });
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  vi.mocked(networkInterfaces).mockReset();
});

const FRAME = Uint8Array.of(1, 2);
const errno = (code: string) => Object.assign(new Error(code), { code });
const fail = (code: string) => (): never => {
  throw errno(code);
};
const face = (address: string) => [
  { address, family: address.includes(':') ? 'IPv6' : 'IPv4', internal: false } as never,
];
const resolving = (lookupIp: () => Promise<string[]>) => ({ lookupIp, lookupSrv: async () => [] });

test('following the address survives a failed interface listing', () => {
  vi.useFakeTimers();
  const moved = vi.fn();
  const list = vi
    .fn()
    .mockImplementationOnce(fail('EMFILE'))
    .mockReturnValue({ eth0: face('192.0.2.2') });
  cleanups.push(followAddress('0.0.0.0', false, '192.0.2.1', moved, list));
  vi.advanceTimersByTime(3000);
  expect(moved.mock.calls).toEqual([['192.0.2.2']]);
});

test('unlistable interfaces ask for advertise, which then works', async () => {
  vi.mocked(networkInterfaces).mockImplementation(fail('NotCapable'));
  await expect(member({ bind: ':0' })).rejects.toThrow(
    /cannot list the network interfaces.*NotCapable.*pass advertise/,
  );
  expect((await member({ bind: ':0', advertise: '127.0.0.1' })).address).toMatch(/^127\.0\.0\.1:/);
});

test('a link-local IPv4 address is the last choice', () => {
  const eth0 = face('169.254.1.1');
  expect(dialableHost('0.0.0.0', false, { eth0, eth1: face('192.0.2.2') })).toBe('192.0.2.2');
  const withV6 = { eth0, eth1: face('fd00::2') };
  expect(dialableHost(wildcardHost(false, withV6), false, withV6)).toBe('fd00::2');
  expect(dialableHost('0.0.0.0', false, { eth0 })).toBe('169.254.1.1');
});

test('a link-local address is replaced when another appears', () => {
  vi.useFakeTimers();
  const moved = vi.fn();
  const eth0 = face('169.254.1.1');
  const list = vi
    .fn()
    .mockReturnValueOnce({ eth0 })
    .mockReturnValue({ eth0, eth1: face('192.0.2.2') });
  cleanups.push(followAddress('0.0.0.0', false, '169.254.1.1', moved, list));
  vi.advanceTimersByTime(3000);
  expect(moved.mock.calls).toEqual([['192.0.2.2']]);
});

test.each([
  ['::1', async () => [], '::'],
  ['127.0.0.1', async () => [], '0.0.0.0'],
  ['pod.test', async () => ['::1'], '::'],
  ['pod.test', async () => ['::1', '127.0.0.1'], '0.0.0.0'],
  ['unknown.test', fail('ENOTFOUND'), '::'],
])('binds the IP family of the advertised %s (%#)', async (advertise, lookupIp, bound) => {
  vi.mocked(networkInterfaces).mockReturnValue({ eth0: face('192.0.2.2'), eth1: face('fd00::2') });
  const listen = vi.fn(async (_host: string) => ({ port: 1, close() {} }));
  await member({ bind: ':0', advertise, resolver: resolving(lookupIp), listen });
  expect(listen.mock.calls[0]?.[0]).toBe(bound);
});

test('warns when it advertises IPv6 but binds IPv4', async () => {
  const host = createFakeHost();
  const warn = vi.spyOn(host.logger, 'warn');
  const transport = socketTransport({ bind: '127.0.0.1:0', advertise: '::1' });
  cleanups.push(() => transport.close());
  await transport.start(host);
  expect(warn).toHaveBeenCalledWith(expect.stringContaining('listens on IPv4 only'));
});

const failSend =
  (code: string) =>
  (...args: unknown[]) =>
    process.nextTick(args.at(-1) as () => void, errno(code));

test.each(['ECONNREFUSED', 'EHOSTUNREACH'])('a datagram that inherits %s is sent again', async (inherited) => {
  const [a, b] = [await member(), await member()];
  vi.spyOn(Socket.prototype, 'send').mockImplementationOnce(failSend(inherited));
  await a.transport.send(b.address, FRAME, BEST_EFFORT);
  expect(await b.host.frames(1)).toEqual([FRAME]);
});

test('a refused datagram is no evidence against its addressee', async () => {
  const [a, b] = [await member(), await member()];
  vi.spyOn(Socket.prototype, 'send').mockImplementation(failSend('ECONNREFUSED'));
  const error = await a.transport.send(b.address, FRAME, BEST_EFFORT).catch((reason) => reason);
  expect([error.code, isRefused(error)]).toEqual(['ERR_UNREACHABLE', false]);
});

test('running out of descriptors is not blamed on the peer', async () => {
  const a = await member({ dial: fail('EMFILE') });
  expect(await code(a.transport.send(a.address, FRAME, SHARED))).toBe('ERR_OVERLOADED');
});

test('errors of a listener are counted, also on close', async () => {
  const a = await member({
    async listen(_host, _port, _accept, onError) {
      onError?.(errno('EMFILE'));
      return { port: 1, close: fail('EBADF') };
    },
  });
  await a.transport.close();
  expect(a.host.counts.get('socketErrors')).toBe(2);
});

test.each([
  ['throws on write', () => new Duplex({ read() {}, write: fail('EPIPE') })],
  ['is closed already', () => new Duplex({ read() {}, emitClose: false }).destroy()],
])('a dialled stream that %s fails the send', async (_name, stream) => {
  const a = await member({ dial: async () => stream() });
  expect(await code(a.transport.send(a.address, FRAME, SHARED))).toBe('ERR_UNREACHABLE');
  await a.host.until(() => a.host.disconnections.length === 1, 'a disconnection');
});

test.each([SHARED, BEST_EFFORT])('a receiver that throws is logged (reliable: $reliable)', async (options) => {
  const [a, b] = [await member(), await member()];
  const logged = vi.spyOn(b.host.logger, 'error');
  b.host.answer = vi.fn().mockImplementationOnce(fail('oops'));
  await a.transport.send(b.address, FRAME, options);
  await a.transport.send(b.address, FRAME, options);
  await b.host.frames(2);
  expect(logged).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('receive'), { reason: 'oops' });
});

test('a datagram does not wait for a lookup for ever', async () => {
  const a = await member({ timeoutMs: 20, resolver: resolving(() => new Promise(() => {})) });
  expect(await within(code(a.transport.send('stuck.test', FRAME, BEST_EFFORT)), 'the send')).toBe('ERR_TIMEOUT');
});

test('an infinite timeout does not expire at once', async () => {
  const slowly = () => new Promise<string[]>((resolve) => setTimeout(resolve, 5, ['127.0.0.1']));
  const a = await member({ timeoutMs: Number.POSITIVE_INFINITY, resolver: resolving(slowly) });
  await a.transport.send('self.test', FRAME, SHARED);
  expect(await a.host.frames(1)).toEqual([FRAME]);
});

test('a TCP-only transport leaves the UDP port free', async () => {
  const [a, b] = [await member(), await member()];
  const udp = createSocket('udp4');
  cleanups.push(() => udp.close());
  await b.transport.close();
  await new Promise<void>((resolve) => udp.bind(b.port, '127.0.0.1', resolve));
  const only = await member({ bind: b.address, tcpOnly: true });
  expect(only.transport.datagramBytesMax).toBe(0);
  await only.transport.send(a.address, FRAME, BEST_EFFORT);
  await a.host.frames(1);
  expect(a.host.received[0]?.source.reliable).toBe(true);
});

function denyBind(this: Socket): Socket {
  process.nextTick(() => this.emit('error', errno('EACCES')));
  return this;
}

test('port 0 jumps away from a reserved UDP port', async () => {
  vi.spyOn(Socket.prototype, 'bind').mockImplementationOnce(denyBind);
  const listen = vi.spyOn(Server.prototype, 'listen');
  await member();
  const [first, second] = listen.mock.calls.map(([options]) => options.port);
  expect(first).toBe(0);
  expect(second).toBeGreaterThanOrEqual(49_152);
});

test('a denied bind fails, at once for a chosen port', async () => {
  const port = await freePort();
  const bind = vi.spyOn(Socket.prototype, 'bind').mockImplementation(denyBind);
  await expect(member({ bind: `127.0.0.1:${port}` })).rejects.toThrow(/EACCES/);
  expect(bind).toHaveBeenCalledTimes(1);
  await expect(member()).rejects.toThrow(/cannot bind/);
});

test('Node asks the kernel for a large receive buffer', async () => {
  const set = vi.spyOn(Socket.prototype, 'setRecvBufferSize');
  await member();
  expect(set.mock.calls).toEqual([[1024 * 1024]]);
});
