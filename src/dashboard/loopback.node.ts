/** Serves the dashboard's handler on loopback, for `isogossip dashboard`. */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { errorMessage, GossipError } from '../base/errors.js';

/**
 * A website can point its own name at 127.0.0.1 (DNS rebinding), but its requests then carry that
 * name. The port is not checked, because a tunnel may use another one.
 */
const LOOPBACK_HOST = /^(localhost|127\.0\.0\.1|\[::1\])(:\d+)?$/i;

/**
 * Starts an HTTP server on 127.0.0.1.
 * @throws {GossipError} `ERR_ADDRESS_IN_USE` if the port is taken, or `ERR_ADDRESS` if it is not allowed.
 */
export async function serveOnLoopback(
  handler: (request: Request) => Promise<Response>,
  port: number,
): Promise<{ url: string; close(): void }> {
  async function respond({ method, url, headers }: IncomingMessage): Promise<Response> {
    if (!LOOPBACK_HOST.test(headers.host ?? '')) {
      return new Response('Open the dashboard as localhost or 127.0.0.1.', { status: 421 });
    }
    return handler(new Request(new URL(url ?? '/', 'http://localhost'), { method }));
  }

  const server = createServer(async (incoming, outgoing) => {
    // `Request` throws for an invalid URL, and for methods such as TRACE.
    const response = await respond(incoming).catch(() => new Response('Bad request.', { status: 400 }));
    outgoing.writeHead(response.status, Object.fromEntries(response.headers)).end(await response.text());
  });
  await once(server.listen(port, '127.0.0.1'), 'listening').catch((cause: NodeJS.ErrnoException) => {
    const message = `cannot serve the dashboard (${errorMessage(cause)}); choose another port with --port`;
    throw new GossipError(cause.code === 'EADDRINUSE' ? 'ERR_ADDRESS_IN_USE' : 'ERR_ADDRESS', message, { cause });
  });
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    close() {
      server.close();
      server.closeAllConnections();
    },
  };
}
