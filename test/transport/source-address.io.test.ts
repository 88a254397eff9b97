/** The local address of a member's connections. */
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { sourceAddress } from '../../src/transport/address.js';
import { readBody } from '../../src/transport/http/body.js';
import { DirectFetch } from '../../src/transport/http/direct-fetch.node.js';
import { httpTransport } from '../../src/transport/http/http.node.js';
import { httpListener } from '../../src/transport/http/listener.node.js';
import { socketTransport } from '../../src/transport/socket/socket.node.js';
import { webSocketListener } from '../../src/transport/websocket/listener.node.js';
import { webSocketTransport } from '../../src/transport/websocket/websocket.js';
import { createFakeHost } from '../support/contract/fake-host.js';

/** Two loopback addresses stand in for those of other interfaces, which a test cannot add. */
const [OWN, PEER] = ['127.0.0.21', '127.0.0.22'];
vi.mock('../../src/transport/address.js', async (original) => {
  const real = await original<typeof import('../../src/transport/address.js')>();
  const outside = (host: string) => host.replace(/^127\.0\.0\.2(\d)$/, '192.0.2.2$1');
  const sourceAddress: typeof real.sourceAddress = (bound, peer) =>
    real.sourceAddress(bound && outside(bound), outside(peer)) && bound;
  return { ...real, sourceAddress };
});
const onLinux = test.runIf(process.platform === 'linux');

async function serve(listener?: RequestListener) {
  const server = createServer(listener).listen(0, PEER);
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  return { server, at: `${PEER}:${(server.address() as AddressInfo).port}` };
}

test.each([
  ['10.0.0.1', '10.0.0.2', '10.0.0.1'],
  ['fd00::1', 'fd00::2', 'fd00::1'],
  ['0.0.0.0', '10.0.0.2', undefined],
  ['::', 'fd00::2', undefined],
  ['127.0.0.1', '10.0.0.2', undefined],
  ['10.0.0.1', '127.0.0.1', undefined],
  ['10.0.0.1', 'fd00::2', undefined],
  ['10.0.0.1', 'web2', undefined],
])('bound to %s, it dials %s from %s', (bound, peer, source) => {
  expect(sourceAddress(bound, peer)).toBe(source);
});

const bind = `${OWN}:0`;
onLinux.each([
  ['TCP', '', () => socketTransport({ bind })],
  ['HTTP', 'http://', () => httpTransport({ listen: httpListener({ bind }) })],
  ['WebSocket', 'ws://', () => webSocketTransport({ listen: webSocketListener({ bind }) })],
])('%s comes from the bound address', async (_, scheme, create) => {
  const { server, at } = await serve((_request, response) => response.end());
  const transport = create();
  onTestFinished(() => transport.close());
  await transport.start(createFakeHost());
  transport.send(scheme + at, new Uint8Array(20), { reliable: true, connection: 'shared' }).catch(() => {});
  const [socket] = (await once(server, 'connection')) as [Socket];
  expect(socket.remoteAddress).toBe(OWN);
});

onLinux('direct requests share a connection, and can be aborted', async () => {
  const ports = new Set<number | undefined>();
  const { server, at } = await serve((request, response) => {
    ports.add(request.socket.remotePort);
    if (request.url === '/echo') request.pipe(response);
    else if (request.url === '/empty') response.writeHead(204).end();
  });
  const direct = new DirectFetch(() => OWN);
  onTestFinished(() => direct.close());
  const post = (path: string, signal?: AbortSignal) =>
    direct.fetch(`http://${at}${path}`, { method: 'POST', body: new Uint8Array(200_000), signal });
  for (const [path, bytes] of [
    ['/echo', 200_000],
    ['/empty', 0],
    ['/echo', 200_000],
  ] as const) {
    expect(await readBody(await post(path), bytes)).toHaveLength(bytes);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  expect(ports.size).toBe(1);

  const stop = new AbortController();
  const silent = post('/silent', stop.signal);
  const [request, response] = await once(server, 'request');
  request.resume();
  stop.abort(new Error('too late'));
  await Promise.all([expect(silent).rejects.toThrow('too late'), once(response, 'close')]);
});
