/**
 * Support for servers that call handlers instead of providing a standard WebSocket (Bun, hibernating Durable Objects):
 * a socket whose events are pushed into it, and the parts of an upgrade that such servers leave to us.
 */

import type { AcceptedInfo } from '../accepted-request.js';
import type { WebSocketLike, WebSocketLikeEvent } from './connection.js';

/** An object that takes over accepted sockets: a `webSocketTransport` or a gateway. */
export interface WebSocketAcceptor {
  /** Takes over an accepted socket. `info` is its HTTP request. */
  accept(socket: WebSocketLike, info?: AcceptedInfo): void;
  /** Selects one of the subprotocols that a client offers, or none. Default: the first. */
  protocol?(offered: readonly string[]): string | undefined;
  /** @internal While it returns `true`, handshakes get status 503, so that a load balancer can try another server. */
  isClosing?(): boolean;
}

/** A socket whose events come from outside, by `emit`. */
export abstract class PushedSocket implements WebSocketLike {
  binaryType = 'arraybuffer';
  readonly protocol: string;
  readonly #listeners: { type: string; listener: (event: WebSocketLikeEvent) => void }[] = [];

  /** @param headers - those of the upgrade response. */
  constructor(headers: Headers) {
    this.protocol = headers.get('sec-websocket-protocol') ?? '';
  }

  abstract readonly readyState: number;
  abstract send(data: string | Uint8Array<ArrayBuffer>): void;
  abstract close(code?: number, reason?: string): void;

  addEventListener(type: string, listener: (event: WebSocketLikeEvent) => void): void {
    this.#listeners.push({ type, listener });
  }

  emit(event: WebSocketLikeEvent): void {
    for (const { type, listener } of this.#listeners) if (type === event.type) listener(event);
  }
}

/** A pushed socket that wraps the server's own. */
export class WrappedSocket<Socket extends Pick<PushedSocket, 'readyState' | 'send' | 'close'>> extends PushedSocket {
  constructor(
    protected readonly socket: Socket,
    headers: Headers,
  ) {
    super(headers);
  }

  get readyState(): number {
    return this.socket.readyState;
  }

  send(data: string | Uint8Array<ArrayBuffer>): void {
    this.socket.send(data);
  }

  close(code?: number, reason?: string): void {
    this.socket.close(code, reason);
  }
}

/** The headers of an upgrade response: the selected subprotocol, if any. */
export function upgradeHeaders(acceptor: WebSocketAcceptor, { headers }: Request): Headers {
  const offered = headers.get('sec-websocket-protocol')?.split(/\s*,\s*/) ?? [];
  const chosen = acceptor.protocol && offered.length > 0 ? acceptor.protocol(offered) : offered[0];
  return new Headers(chosen === undefined ? {} : { 'sec-websocket-protocol': chosen });
}

/** The response to a request that is not a WebSocket upgrade. */
export function upgradeRequired(): Response {
  return new Response('this URL accepts only WebSocket connections\n', {
    status: 426,
    headers: { connection: 'Upgrade', upgrade: 'websocket' },
  });
}

/** The response of a closing gateway to a handshake. */
export function unavailable(): Response {
  return new Response(null, { status: 503 });
}
