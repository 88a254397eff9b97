/** The options and types of `webSocketTransport`, shared by all its builds. */
import type { Kinds } from '../../base/read-options.js';
import type { AcceptedInfo } from '../accepted-request.js';
import type { Resolver } from '../resolver.js';
import type { ListenContext, Transport } from '../transport.js';
import type { WebSocketListening } from './base-transport.js';
import type { WebSocketConstructor } from './client.js';
import type { WebSocketLike } from './connection.js';

/** The limits and callbacks that a transport or gateway passes to its listener. */
export interface WebSocketListenContext extends ListenContext {
  /**
   * Returns whether a web page of this origin may connect to the requested host. Only browsers send
   * an origin.
   */
  allowsOrigin(origin: string, host: string): boolean;
  /**
   * Rejects browsers with a close frame instead of an HTTP status, which a page cannot read. The
   * listener then completes the upgrade: `accept` closes the socket if its origin is not allowed,
   * and the listener closes it if its path is wrong. Gateways set this.
   */
  tellsPages?: boolean;
  /** Selects one of the subprotocols that a client offers, or none. Default: the first. */
  protocol?(offered: readonly string[]): string | undefined;
  /** @internal While it returns `true`, handshakes get status 503, so that a load balancer can try another server. */
  isClosing?(): boolean;
  /**
   * @internal The application's HTTP server has stopped listening, and waits for its connections.
   * @param hasAll - whether no other server serves this path, so that a gateway can hand all its browsers over.
   * @returns whether to end those that are left. Otherwise it is asked again, unless a shutdown ends them.
   */
  evacuate?(hasAll: () => boolean): Promise<boolean>;
  /** Logs a warning. */
  warn?(message: string): void;
  /** Takes over an accepted socket. */
  accept(socket: WebSocketLike, info?: AcceptedInfo): void;
}

/**
 * Starts accepting connections, or rejects with a `GossipError`. `webSocketListener()` returns such
 * a function.
 */
export type WebSocketListenFunction = (context: WebSocketListenContext) => Promise<WebSocketListening>;

/** Options of {@link webSocketTransport}. */
export interface WebSocketTransportOptions {
  /**
   * The URL that peers connect to. A full member needs this or `listen`. Default: the listener's
   * URL.
   */
  advertise?: string;
  /**
   * Resolves the host name of a seed URL to all its addresses, and looks up the ports of
   * `srv+wss://` URLs. Default: `systemResolver()` on Node.js, Deno and Bun. Other runtimes have
   * none, and join one of the hosts behind a name.
   */
  resolver?: Resolver;
  /**
   * Accepts connections, such as `webSocketListener({ bind })`. Without it, pass your own server's
   * sockets to `accept`.
   */
  listen?: WebSocketListenFunction;
  /**
   * Gateway URLs, in order of preference. This makes the member a leaf: it accepts no connections,
   * and takes part through one of these gateways. Cannot be combined with `advertise` or `listen`.
   * In a browser, a URL may be a path such as `/gossip`.
   */
  gateways?: string | readonly string[];
  /**
   * A credential that a leaf sends to the gateway's `authorize`. A function is called before each
   * connection attempt, and may be async.
   */
  ticket?: string | (() => string | Promise<string>);
  /** Subprotocols to offer when connecting. Default: none. */
  protocols?: string[];
  /** Time without traffic after which a connection is closed. Default: 300,000 ms. */
  idleTimeoutMs?: number;
  /** Time allowed for opening a connection and for its handshake. Default: 10,000 ms. */
  timeoutMs?: number;
  /**
   * The WebSocket client. Default: `ws` on Node.js, and on Deno with `--allow-env`; otherwise the
   * global `WebSocket`.
   */
  WebSocket?: WebSocketConstructor;
  /** Returns a number in [0, 1), for the jitter of reconnect delays. Default: `Math.random`. */
  random?: () => number;
}

/** The kinds of its options. */
export const KINDS: Kinds<WebSocketTransportOptions> = {
  advertise: 'address',
  resolver: 'object',
  listen: 'function',
  gateways: 'any',
  ticket: 'any',
  protocols: 'texts',
  idleTimeoutMs: 'positive',
  timeoutMs: 'positive',
  WebSocket: 'function',
  random: 'function',
};

/** A transport that can take over sockets from your own server. */
export interface WebSocketTransport extends Transport {
  /**
   * Takes over an accepted socket, which may still be opening. Closes it if the connection limit
   * is reached. Never throws.
   * @param info - the socket's `Request`. Pass it so that web pages of other origins are rejected.
   *   On Deno, copy its URL and headers before the upgrade, which makes the request unreadable.
   */
  accept(socket: WebSocketLike, info?: AcceptedInfo): void;
}
