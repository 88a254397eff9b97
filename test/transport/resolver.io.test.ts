import { assert, test } from 'vitest';
import { GossipError } from '../../src/base/errors.js';
import { parseAddress } from '../../src/transport/address.js';
import { createLookup } from '../../src/transport/resolver.js';
import { systemResolver } from '../../src/transport/resolver.node.js';
import { socketTransport } from '../../src/transport/socket/socket.node.js';
import { createFakeHost } from '../support/contract/fake-host.js';
import { startDnsServer } from '../support/io/dns-server.js';
import { freePort } from '../support/io/free-port.js';
import { needsLoopbackRange } from '../support/io/loopback.js';

const SHARED = { reliable: true, connection: 'shared' } as const;
const BEST_EFFORT = { reliable: false, connection: 'shared' } as const;

test('A, AAAA and SRV are read from a DNS server', async () => {
  const dns = await startDnsServer([
    { type: 'A', name: 'a.test', data: '10.0.0.1' },
    { type: 'A', name: 'a.test', data: '10.0.0.2' },
    { type: 'AAAA', name: 'a.test', data: 'fd00::1' },
    { type: 'AAAA', name: 'six.test', data: 'fd00::6' },
    { type: 'SRV', name: '_g._tcp.test', data: { target: 'a.test', port: 81, priority: 1, weight: 2 } },
  ]);
  try {
    const resolver = systemResolver({ servers: [dns.address] });
    assert.sameMembers(await resolver.lookupIp('a.test'), ['10.0.0.1', '10.0.0.2', 'fd00::1']);
    assert.deepEqual(await resolver.lookupIp('six.test'), ['fd00::6']);
    const [srv, ...more] = await resolver.lookupSrv('_g._tcp.test');
    assert.deepEqual(more, []);
    assert.deepInclude(srv, { host: 'a.test', port: 81, priority: 1, weight: 2 });
    const failed = await resolver.lookupSrv('none.test').catch((error) => error.code);
    assert.equal(failed, 'ENOTFOUND');
  } finally {
    await dns.close();
  }
});

test('localhost is found though DNS does not know it, with and without own servers', async () => {
  const dns = await startDnsServer([]);
  try {
    for (const resolver of [systemResolver(), systemResolver({ servers: [dns.address] })]) {
      const ips = await resolver.lookupIp('localhost');
      assert.ok(ips.includes('127.0.0.1') || ips.includes('::1'), ips.join());
    }
  } finally {
    await dns.close();
  }
});

test('an unknown SRV name asks for the full name', async () => {
  const dns = await startDnsServer([]);
  const error = await systemResolver({ servers: [dns.address] })
    .lookupSrv('_g._tcp.shop')
    .catch((reason) => reason);
  await dns.close();
  assert.match(error.message, /_g\._tcp\.shop.*search domains do not apply.*full name/);
});

test('a server that is no IP address is refused', () => {
  assert.throws(() => systemResolver({ servers: ['dns.example'] }), GossipError, /dns\.example/);
});

test('caches results briefly, but not failures', async () => {
  const dns = await startDnsServer([]);
  try {
    const lookup = createLookup({ resolver: systemResolver({ servers: [dns.address] }) });
    const find = () => lookup.endpoints('srv+_g._tcp.test', parseAddress('srv+_g._tcp.test'));
    assert.equal(await find().catch((error) => error.code), 'ERR_RESOLVE');
    dns.zone = [
      { type: 'SRV', name: '_g._tcp.test', data: { target: 'a.test', port: 81 } },
      { type: 'A', name: 'a.test', data: '10.0.0.1' },
    ];
    assert.deepEqual(await find(), [{ host: '10.0.0.1', port: 81 }]);
    const questions = dns.questions.length;
    assert.deepEqual(await find(), [{ host: '10.0.0.1', port: 81 }]);
    assert.equal(dns.questions.length, questions);
  } finally {
    await dns.close();
  }
});

test('falls back to the second SRV target', async () => {
  const host = createFakeHost();
  host.answer = async (frame) => frame;
  const b = socketTransport({ bind: '127.0.0.1:0' });
  const port = Number((await b.start(host)).split(':')[1]);
  const dns = await startDnsServer([
    { type: 'SRV', name: '_g._tcp.test', data: { target: 'down.test', port: await freePort(), priority: 1 } },
    { type: 'SRV', name: '_g._tcp.test', data: { target: 'up.test', port, priority: 2 } },
    { type: 'A', name: 'down.test', data: '127.0.0.1' },
    { type: 'A', name: 'up.test', data: '127.0.0.1' },
  ]);
  const a = socketTransport({ bind: '127.0.0.1:0', resolver: systemResolver({ servers: [dns.address] }) });
  await a.start(createFakeHost());
  try {
    const address = 'srv+_g._tcp.test';
    const answer = await a.request(address, new Uint8Array([1, 2, 3]), { timeoutMs: 5_000 });
    assert.deepEqual(answer, new Uint8Array([1, 2, 3]));
    await a.send(address, new Uint8Array([4, 4]), SHARED);
    // The endpoint that worked is remembered, so the datagram takes it too.
    await a.send(address, new Uint8Array([5, 5]), BEST_EFFORT);
    await host.frames(3);
    const datagram = host.received.find(({ frame }) => frame[0] === 5);
    assert.equal(datagram?.source.reliable, false);
    const missing = await a.send('srv+_none._tcp.test', new Uint8Array(2), SHARED).catch((error) => error.code);
    assert.equal(missing, 'ERR_RESOLVE');
  } finally {
    await a.close();
    await b.close();
    await dns.close();
  }
});

test('a name with several A records is tried in turn until one answers', async (context) => {
  await needsLoopbackRange(context);
  const host = createFakeHost();
  // Every 127.x.y.z is this machine; only 127.0.0.1 listens.
  const b = socketTransport({ bind: '127.0.0.1:0' });
  const port = Number((await b.start(host)).split(':')[1]);
  const dns = await startDnsServer([
    { type: 'A', name: 'many.test', data: '127.0.0.9' },
    { type: 'A', name: 'many.test', data: '127.0.0.8' },
    { type: 'A', name: 'many.test', data: '127.0.0.1' },
    { type: 'A', name: 'down.test', data: '127.0.0.9' },
    { type: 'A', name: 'down.test', data: '127.0.0.8' },
  ]);
  const a = socketTransport({
    bind: '127.0.0.1:0',
    defaultPort: port,
    resolver: systemResolver({ servers: [dns.address] }),
  });
  await a.start(createFakeHost());
  try {
    await a.send(`many.test:${port}`, new Uint8Array([1, 1]), SHARED);
    await a.send('many.test', new Uint8Array([2, 2]), { reliable: true, connection: 'single' });
    await host.frames(2);
    const error = await a.send('down.test', new Uint8Array([3, 3]), SHARED).catch((reason) => reason);
    assert.equal(error.code, 'ERR_UNREACHABLE');
    assert.match(error.message, /127\.0\.0\.9:\d+: .*ECONNREFUSED.*127\.0\.0\.8/);
    assert.equal(error.cause.code, 'ECONNREFUSED');
  } finally {
    await a.close();
    await b.close();
    await dns.close();
  }
});
