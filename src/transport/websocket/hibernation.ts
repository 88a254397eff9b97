/**
 * Connects the WebSockets of a Durable Object to a `webSocketTransport` or a gateway, using the
 * hibernation API. These sockets outlive the object's memory, but a member does not. Sockets left
 * by an earlier member are therefore closed, so that their peers reconnect.
 */
import { CLOSE, closeSocket } from './connection.js';
import {
  type PushedSocket,
  unavailable,
  upgradeHeaders,
  upgradeRequired,
  type WebSocketAcceptor,
  WrappedSocket,
} from './pushed.js';

export type { WebSocketAcceptor } from './pushed.js';

/** The subset of workerd's `WebSocket` that is needed. */
export interface HibernatableSocket {
  readonly readyState: number;
  send(data: string | Uint8Array<ArrayBuffer>): void;
  close(code?: number, reason?: string): void;
}

/** The subset of `DurableObjectState` that is needed. */
export interface HibernationContext {
  acceptWebSocket(socket: HibernatableSocket, tags: string[]): void;
  getWebSockets(tag: string): HibernatableSocket[];
}

/** Handlers to call from the Durable Object's methods of the same names, and from its `fetch`. */
export interface HibernatingWebSockets {
  /** Call this from `fetch` for the cluster's path, and return the response. A closing gateway responds with 503. */
  upgrade(request: Request): Response;
  /** Ignores sockets that `upgrade` did not create, as do the other two handlers. */
  webSocketMessage(socket: HibernatableSocket, message: string | ArrayBuffer): void;
  webSocketClose(socket: HibernatableSocket, code: number, reason: string): void;
  webSocketError(socket: HibernatableSocket, error: unknown): void;
}

/** A global of workerd, for responding to a request with a WebSocket. */
declare const WebSocketPair: new () => { 0: object; 1: HibernatableSocket };

// Distinguishes our sockets from the object's other ones.
const TAG = 'isogossip';

/**
 * Creates the adapter; call it in the object's constructor. It passes each socket to `acceptor`,
 * with its request.
 * @example
 * ```ts
 * import { webSocketTransport } from 'isogossip/transport/websocket';
 * import { hibernatingWebSockets } from 'isogossip/transport/websocket-hibernation';
 *
 * // In the constructor of a Durable Object; context is its first argument.
 * const sockets = hibernatingWebSockets(context, webSocketTransport({ advertise: 'wss://example.com/' }));
 * ```
 */
export function hibernatingWebSockets(context: HibernationContext, acceptor: WebSocketAcceptor): HibernatingWebSockets {
  for (const left of context.getWebSockets(TAG)) closeSocket(left, CLOSE.restart, 'the member restarted');
  const known = new WeakMap<HibernatableSocket, PushedSocket>();
  return {
    upgrade(request) {
      if (request.headers.get('upgrade')?.toLowerCase() !== 'websocket') return upgradeRequired();
      if (acceptor.isClosing?.()) return unavailable();
      const { 0: theirs, 1: ours } = new WebSocketPair();
      context.acceptWebSocket(ours, [TAG]);
      const headers = upgradeHeaders(acceptor, request);
      const socket = new WrappedSocket(ours, headers);
      known.set(ours, socket);
      acceptor.accept(socket, request);
      const init = { status: 101, headers, webSocket: theirs };
      return new Response(null, init);
    },
    webSocketMessage: (socket, data) => known.get(socket)?.emit({ type: 'message', data }),
    webSocketClose: (socket, code, reason) => known.get(socket)?.emit({ type: 'close', code, reason }),
    webSocketError: (socket, error) => known.get(socket)?.emit({ type: 'error', error, message: String(error) }),
  };
}
