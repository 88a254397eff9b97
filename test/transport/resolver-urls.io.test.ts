/** Members that advertise URLs with names, on real sockets, while the system's DNS fails. */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { createCluster, defineRequest } from '../../src/index.js';
import { readBody } from '../../src/transport/http/body.js';
import { DirectFetch } from '../../src/transport/http/direct-fetch.node.js';
import { httpTransport } from '../../src/transport/http/http.node.js';
import { httpListener } from '../../src/transport/http/listener.node.js';
import { createLookup } from '../../src/transport/resolver.js';
import { systemResolver } from '../../src/transport/resolver.node.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.node.js';
import { freePort } from '../support/io/free-port.js';

const dns = vi.hoisted(() => ({ code: '', ips: [] as string[], asked: [] as string[] }));
vi.mock('node:dns/promises', async (original) => ({
  ...(await original<object>()),
  async lookup(host: string) {
    dns.asked.push(host);
    if (dns.code) throw Object.assign(new Error(dns.code), { code: dns.code });
    return dns.ips.map((address) => ({ address }));
  },
}));
beforeEach(() => void Object.assign(dns, { code: '', ips: ['127.0.0.1'], asked: [] }));

const hello = defineRequest<null, number>('hello');
const TRANSPORTS = {
  http: (bind: string, advertise: string) => httpTransport({ advertise, listen: httpListener({ bind }) }),
  ws: (bind: string, advertise: string) => webSocketTransport({ advertise, listen: webSocketListener({ bind }) }),
};

describe.each(['http', 'ws'] as const)('%s members', (scheme) => {
  async function start() {
    const port = await freePort();
    const transport = TRANSPORTS[scheme](`127.0.0.1:${port}`, `${scheme}://localhost:${port}/`);
    const warnings: string[] = [];
    const cluster = await createCluster({ transport, logger: { warn: (line) => warnings.push(line) } });
    onTestFinished(() => cluster.close());
    cluster.handle(hello, () => 1);
    return { cluster, transport, warnings, port };
  }

  test('open new connections while DNS fails', async () => {
    const [a, b] = [await start(), await start()];
    await a.cluster.join(b.cluster.address);
    dns.code = 'EAI_AGAIN';
    await vi.waitFor(async () => {
      a.transport.disconnect?.(b.cluster.address);
      b.transport.disconnect?.(a.cluster.address);
      await a.cluster.request(b.cluster.id, hello, null, { timeoutMs: 1000 });
      expect([...a.warnings, ...b.warnings].join()).toContain('DNS gives no answer');
    }, 10_000);
    expect(await a.cluster.request(b.cluster.id, hello, null)).toBe(1);
  });

  test('look up a member before the first dial', async () => {
    const { transport } = await start();
    transport.prepare?.(`other.test:1 ${scheme}://peer.test:1/`);
    await vi.waitFor(() => expect(dns.asked).toContain('peer.test'));
    expect(dns.asked).not.toContain('other.test');
  });

  test('report a refusal at every address of a name', async () => {
    const { transport } = await start();
    dns.ips = ['127.0.0.1', '127.0.0.2'];
    const sent = transport.send(`${scheme}://localhost:${await freePort()}/`, new Uint8Array(8), {
      reliable: true,
      connection: 'shared',
    });
    await expect(sent).rejects.toMatchObject({ code: 'ERR_UNREACHABLE', cause: { code: 'ECONNREFUSED' } });
    if (scheme === 'http') await expect(sent).rejects.toThrow('ECONNREFUSED');
  });
});

test('servers that are away are not reported as "not found"', async () => {
  dns.code = 'ENOTFOUND';
  const resolver = systemResolver({ servers: [`127.0.0.1:${await freePort()}`], timeoutMs: 100 });
  await expect(resolver.lookupIp('peer.test')).rejects.toMatchObject({
    code: expect.stringMatching(/REFUSED|TIMEOUT/),
  });
});

test('a proxy that responds early and resets throws nothing', async () => {
  const proxy = createServer((socket) => {
    socket.on('error', () => {});
    socket.once('data', () => {
      socket.write('HTTP/1.1 413 Content Too Large\r\ncontent-length: 2\r\n\r\nno');
      socket.destroy();
    });
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void proxy.close());
  await once(proxy, 'listening');
  const direct = new DirectFetch(undefined, createLookup({ resolver: systemResolver() }));
  onTestFinished(() => direct.close());
  const uncaught = vi.fn();
  process.on('uncaughtException', uncaught);
  onTestFinished(() => void process.off('uncaughtException', uncaught));
  const url = `http://proxy.test:${(proxy.address() as AddressInfo).port}/`;
  for (let n = 0; n < 5; n++) {
    const sent = direct.fetch(url, { method: 'POST', body: new Uint8Array(8_000_000) });
    await sent.then((response) => readBody(response, 100)).catch(() => {});
  }
  await new Promise((resolve) => setTimeout(resolve, 50));
  expect(uncaught).not.toHaveBeenCalled();
});

test.each([
  ['204 No Content', 32_000_000],
  ['205 Reset Content\r\ntransfer-encoding: chunked', 1],
])('an unfinished exchange ends its connection: %j', async (head, bytes) => {
  const peer = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void peer.close());
  await once(peer, 'listening');
  const direct = new DirectFetch(undefined, createLookup({ resolver: systemResolver() }));
  onTestFinished(() => direct.close());
  const url = `http://peer.test:${(peer.address() as AddressInfo).port}/`;
  const sent = direct.fetch(url, { method: 'POST', body: new Uint8Array(bytes) });
  const [socket] = (await once(peer, 'connection')) as [Socket];
  socket.on('error', () => {});
  await once(socket, 'readable');
  socket.write(`HTTP/1.1 ${head}\r\n\r\n`);
  await sent;
  await new Promise((resolve) => setTimeout(resolve, 50));
  await new Promise((resolve) => socket.resume().once('close', resolve));
  expect(socket.bytesRead).toBeLessThan(32_000_000);
});

test('after a refused request, a slow answer is awaited', async () => {
  const server = createServer((socket) => socket.once('data', () => socket.end('HTTP/1.1 204 No Content\r\n\r\n')));
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const lookupIp = vi.fn(() => new Promise<string[]>((resolve) => setTimeout(resolve, 300, ['127.0.0.1'])));
  lookupIp.mockResolvedValueOnce(['::1']);
  const direct = new DirectFetch(undefined, createLookup({ resolver: { lookupIp, lookupSrv: async () => [] } }));
  onTestFinished(() => direct.close());
  const url = `http://moved.test:${(server.address() as AddressInfo).port}/`;
  await expect(direct.fetch(url, {})).rejects.toThrow();
  expect((await direct.fetch(url, {})).status).toBe(204);
});
