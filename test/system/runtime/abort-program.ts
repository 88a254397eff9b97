/** Aborts a request on a kept HTTP connection, and prints the paths that its server has seen. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { httpTransport } from '../../../src/transport/http/http.node.js';
import { createFakeHost } from '../../support/contract/fake-host.js';

const paths: unknown[] = [];
const server = createServer((request, response) => {
  paths.push(request.url);
  request.resume();
  if (request.url !== '/silent') response.end('response');
});
await once(server.listen(0, '127.0.0.1'), 'listening');
const url = `http://localhost:${(server.address() as AddressInfo).port}`;
const transport = httpTransport({ advertise: 'http://127.0.0.1/' });
await transport.start(createFakeHost());
const caller = new AbortController();
const post = (path: string, how = {}) =>
  transport.request(url + path, new Uint8Array(8), { timeoutMs: 60_000, ...how });

await post('/first');
await new Promise((resolve) => setTimeout(resolve));
const silent = post('/silent', { signal: caller.signal }).catch(() => {});
const [{ socket }] = await once(server, 'request');
caller.abort();
await Promise.all([silent, new Promise((resolve) => socket.once('close', resolve))]);
await post('/last');
console.log(paths.join(' '));
await transport.close();
server.close();
