/** The HTTP transport on `node:http`: kept connections, TLS, and unusual responses. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { isCut } from '../../../src/base/cut.js';
import type { HttpListenFunction } from '../../../src/transport/http/http.js';
import { httpTransport } from '../../../src/transport/http/http.node.js';
import { httpListener } from '../../../src/transport/http/listener.node.js';
import { createFakeHost } from '../../support/contract/fake-host.js';

const SEND = { reliable: true, connection: 'shared' } as const;
const FRAME = new Uint8Array(8);
const bind = '127.0.0.1:0';

afterEach(() => void vi.unstubAllGlobals());

async function member(listen: HttpListenFunction = httpListener({ bind })) {
  const transport = httpTransport({ listen });
  const host = createFakeHost({ frameBytesMax: 100_000 });
  onTestFinished(() => transport.close());
  return { transport, host, address: await transport.start(host) };
}

async function serve(listener: RequestListener) {
  const server = createServer(listener).listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/` };
}

/** A member that has an idle connection to a server, which resets it when the next request arrives. */
async function connected() {
  const paths: unknown[] = [];
  const { server, url } = await serve((request, response) => {
    if (paths.push(request.url) === 2) return void response.destroy();
    request.resume().on('end', () => response.writeHead(204).end());
  });
  const { transport } = await member();
  await transport.send(url, FRAME, SEND);
  await new Promise(setImmediate);
  return { server, url, transport, paths };
}

test('a send uses no fetch, Request or Response', async () => {
  const [a, b] = [await member(), await member()];
  for (const name of ['fetch', 'Request', 'Response', 'ReadableStream']) vi.stubGlobal(name, undefined);
  await a.transport.send(b.address, FRAME, SEND);
  expect(b.host.received).toHaveLength(1);
});

test('a wrapped handler gets a standard Request', async () => {
  const seen: unknown[] = [];
  const b = await member((handler, context) =>
    httpListener({ bind })((request) => {
      seen.push(request);
      return handler(request);
    }, context),
  );
  await (await member()).transport.send(b.address, FRAME, SEND);
  expect(seen).toEqual([expect.any(Request)]);
  expect(b.host.received).toHaveLength(1);
});

test('a wrapper that inherits properties is not skipped', async () => {
  const refuse = async () => new Response(null, { status: 403 });
  const b = await member((handler, context) => httpListener({ bind })(new Proxy(handler, { apply: refuse }), context));
  await expect((await member()).transport.send(b.address, FRAME, SEND)).rejects.toThrow(/status 403/);
  expect(b.host.received).toEqual([]);
});

test("a page's request without any host is refused", async () => {
  const request = new Request('http://localhost/', { method: 'POST', headers: { origin: 'http://localhost' } });
  // As on Bun.
  Object.defineProperty(request, 'url', { value: '/' });
  expect((await (await member()).transport.handler(request)).status).toBe(403);
});

test.each(['http://localhost:1/', 'https://localhost:1/'])('an imitation of Node sends %s with fetch', async (url) => {
  const versions = vi.spyOn(process, 'versions', 'get').mockReturnValue({ ...process.versions, v8: '' });
  onTestFinished(() => versions.mockRestore());
  vi.stubGlobal('fetch', async () => new Response(FRAME));
  expect(await (await member()).transport.request(url, FRAME, { timeoutMs: 60_000 })).toEqual(FRAME);
});

test.each([8, 20_000])('%i bytes survive a connection that has just closed', async (bytes) => {
  const { url, transport, paths } = await connected();
  await transport.send(url, new Uint8Array(bytes), SEND);
  expect(paths).toHaveLength(3);
});

test('a frame for a Go peer is never repeated', async () => {
  const { url, transport, paths } = await connected();
  await expect(transport.send(url, FRAME, { ...SEND, connection: 'single' })).rejects.toSatisfy(isCut);
  expect(paths).toHaveLength(2);
});

test('a reset of a new connection is not repeated', async () => {
  const reset = vi.fn<RequestListener>((_, out) => out.destroy());
  const { url } = await serve(reset);
  await expect((await member()).transport.send(url, FRAME, SEND)).rejects.toMatchObject({ code: 'ERR_UNREACHABLE' });
  expect(reset).toHaveBeenCalledOnce();
});

test('a refused repeat does not prove that nothing arrived', async () => {
  const { server, url, transport } = await connected();
  server.once('request', () => server.close());
  await expect(transport.send(url, FRAME, SEND)).rejects.toSatisfy(isCut);
  await expect(transport.send(url, FRAME, SEND)).rejects.toMatchObject({ isNotRun: true });
});

test.each<[string, RequestListener, object]>([
  ['a redirect', (_, out) => out.writeHead(307, { location: '/' }).end(), { message: expect.stringContaining('307') }],
  [
    'an upgrade',
    (_, out) => out.writeHead(101, { connection: 'upgrade', upgrade: 'other' }).end(),
    { message: expect.stringContaining('101') },
  ],
  ['an endless body', (_, out) => out.write(new Uint8Array(200_000)), { code: 'ERR_TOO_LARGE' }],
  ['half a body', (_, out) => out.write(FRAME, () => out.destroy()), { code: 'ERR_UNREACHABLE' }],
])('%s fails the request and ends its connection', async (_, listener, error) => {
  const { server, url } = await serve(listener);
  const closed = new Promise((resolve) => server.once('connection', (socket) => socket.once('close', resolve)));
  const { transport } = await member();
  await expect(transport.request(url, FRAME, { timeoutMs: 60_000 })).rejects.toMatchObject(error);
  await closed;
});

test('an aborted request ends its silent connection', async () => {
  const { server, url } = await serve((request) => request.resume());
  const { transport } = await member();
  const caller = new AbortController();
  const sent = transport.request(url, FRAME, { timeoutMs: 60_000, signal: caller.signal });
  const [{ socket }] = await once(server, 'request');
  const closed = new Promise((resolve) => socket.once('close', resolve));
  caller.abort();
  await expect(sent).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  await closed;
});

test('a silent connection does not delay closing with TLS', async () => {
  const fixture = (name: string) => readFileSync(new URL(`../../support/fixtures/${name}`, import.meta.url), 'utf8');
  const b = await member(httpListener({ bind, tls: { key: fixture('test-key.pem'), cert: fixture('test-cert.pem') } }));
  const silent = connect(Number(new URL(b.address).port), '127.0.0.1').on('error', () => {});
  const closed = new Promise((resolve) => silent.once('close', resolve));
  // The server accepts connections in order.
  await expect((await member()).transport.send(b.address, FRAME, SEND)).rejects.toThrow(/self.signed/);
  await Promise.all([b.transport.close(), closed]);
  expect(silent.destroyed).toBe(true);
});

test('a certificate that nobody has signed is refused', async () => {
  const fixture = (name: string) => readFileSync(new URL(`../../support/fixtures/${name}`, import.meta.url), 'utf8');
  const b = await member(httpListener({ bind, tls: { key: fixture('test-key.pem'), cert: fixture('test-cert.pem') } }));
  await expect((await member()).transport.send(b.address, FRAME, SEND)).rejects.toThrow(/self.signed/);
  expect(b.host.received).toEqual([]);
});
