/**
 * A WebSocket server for `webSocketTransport({ listen })` and `createGateway(cluster, { listen })`
 * on Node.js. It opens its own port, or serves one path of an existing HTTP server.
 */
import { once } from 'node:events';
import type { RequestListener, Server } from 'node:http';
import type { Server as TlsServer } from 'node:https';
import { errorMessage, GossipError } from '../../base/errors.js';
import { readOptions } from '../../base/read-options.js';
import { checkRuntimeVersion } from '../../base/runtime-version.js';
import { formatHostPort } from '../address.js';
import { schemeOf } from '../http/scheme.node.js';
import { HTTP_SERVER_KINDS, type HttpServerOptions, type OpenHttpServer, openHttpServer } from '../http/server.node.js';
import { dialableHost, followAddress } from '../interfaces.node.js';
import type { ListenContext } from '../transport.js';
import { readPath } from '../url-address.js';
import type { WebSocketListening } from './base-transport.js';
import { addRoute } from './routes.node.js';
import { createSharedUpgrader } from './shared-server.node.js';
import { createUpgrader, pathOf, UPGRADE_DROPPED } from './upgrader.node.js';
import type { WebSocketListenContext, WebSocketListenFunction } from './websocket.js';

/** Options of {@link webSocketListener}: an address to bind, or an existing server. */
export type WebSocketListenerOptions = {
  /** URL path at which connections are accepted. Default: `/`. */
  path?: string;
} & (
  | HttpServerOptions
  | {
      /**
       * An HTTP server whose `listen()` has been called. Upgrade requests for other paths are left to its
       * other `upgrade` listeners, and get a 404 response if none responds within 10 s. When it stops listening, a
       * gateway moves its browsers away.
       *
       * If two gateways or two transports use the same path, as after a hot reload, the newer one
       * gets all new connections and logs a warning.
       */
      server: Server | TlsServer;
    }
);

/** Both forms of the options in one type. */
interface ListenerOptions extends HttpServerOptions {
  path?: string;
  server?: Server | TlsServer;
}

/**
 * Creates the `listen` option of `webSocketTransport` or `createGateway`.
 * @throws {GossipError} `ERR_OPTION` or `ERR_ADDRESS` for an invalid option. Starting fails with
 *   `ERR_ADDRESS_IN_USE` if the port is taken, or if a transport and a gateway use the same path
 *   of one server. It fails with `ERR_OPTION` on an unsupported runtime.
 * @example
 * ```ts
 * import { webSocketTransport } from 'isogossip/transport/websocket';
 * import { webSocketListener } from 'isogossip/transport/websocket-listener';
 *
 * const listen = webSocketListener({ bind: '127.0.0.1:0' });
 * const member = await createCluster({ transport: webSocketTransport({ listen }) });
 * ```
 */
export function webSocketListener(options: WebSocketListenerOptions): WebSocketListenFunction {
  const kinds = { ...HTTP_SERVER_KINDS, path: 'text', server: 'object' } as const;
  const { path: typed = '/', server, ...own } = readOptions<ListenerOptions>(options as ListenerOptions, kinds);
  const path = readPath(typed);
  if (server) return (context) => listenOnServer(server, path, context);
  const open = openHttpServer(own);
  const listen: WebSocketListenFunction = (context) => listenOnPort(open, path, context);
  return Object.assign(listen, { ownPort: open.ownPort });
}

async function listenOnPort(
  open: OpenHttpServer,
  path: string,
  context: WebSocketListenContext,
): Promise<WebSocketListening> {
  checkRuntimeVersion();
  const server = await open(reportingUrls(context, path), upgradeRequired(context));
  const upgrader = createUpgrader(context, server.origin, path);
  server.onUpgrade((request, stream, head) => {
    if (pathOf(request) === upgrader.path) upgrader.accept(request, stream, head);
    else upgrader.notFound(request, stream, head);
  });
  return {
    url: urlAt(server.origin, path),
    boundHost: server.boundHost,
    close() {
      upgrader.close();
      return server.close();
    },
  };
}

/** The application owns the server, and closes it. */
async function listenOnServer(
  server: Server | TlsServer,
  path: string,
  context: WebSocketListenContext,
): Promise<WebSocketListening> {
  if (!server.address()) await whenListening(server);
  const address = server.address();
  if (typeof address !== 'object' || !address) {
    throw new GossipError('ERR_OPTION', 'option server must listen on a TCP port; call its listen() first');
  }
  const { advertised, moved } = reportingUrls(context, path);
  const host = advertised ? address.address : dialableHost(address.address, false);
  const scheme = schemeOf(server);
  const originAt = (host: string) => `${scheme}://${formatHostPort(host, address.port)}`;
  const upgrader = createSharedUpgrader(server, context, originAt(host), path);
  const removeRoute = addRoute(server, upgrader, (message) => context.warn?.(message));
  const unfollow = followAddress(address.address, false, host, moved && ((now) => moved(originAt(now))));
  return {
    url: urlAt(originAt(host), path),
    async close() {
      removeRoute();
      upgrader.close();
      unfollow();
    },
  };
}

/** `listen(port, host)` binds only after a lookup, and a server does not show whether it was called. */
async function whenListening(server: Server | TlsServer): Promise<void> {
  /** Source: guess, above the lookup of the host's own name. */
  const LISTEN_MS = 3000;
  const late = new AbortController();
  const timer = setTimeout(() => late.abort(), LISTEN_MS);
  try {
    await once(server, 'listening', { signal: late.signal });
  } catch (cause) {
    if (late.signal.aborted) return;
    const code = (cause as NodeJS.ErrnoException).code === 'EADDRINUSE' ? 'ERR_ADDRESS_IN_USE' : 'ERR_ADDRESS';
    throw new GossipError(code, `option server cannot listen: ${errorMessage(cause)}`, { cause });
  } finally {
    clearTimeout(timer);
  }
}

function urlAt(origin: string, path: string): string {
  return `${origin.replace(/^http/, 'ws')}${path}`;
}

/** The same context, with a `moved` that takes the server's new origin. */
function reportingUrls(context: ListenContext, path: string): ListenContext {
  return { ...context, ...(context.moved && { moved: (origin) => context.moved?.(urlAt(origin, path)) }) };
}

function upgradeRequired(context: WebSocketListenContext): RequestListener {
  let hasWarned = false;
  return ({ headers }, response) => {
    if (headers['sec-websocket-key'] && !hasWarned) {
      hasWarned = true;
      context.warn?.(UPGRADE_DROPPED);
    }
    response.writeHead(426, { 'content-type': 'text/plain', connection: 'Upgrade', upgrade: 'websocket' });
    response.end('this URL accepts only WebSocket connections\n');
  };
}
