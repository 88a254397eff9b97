/** One WebSocket path of the application's HTTP servers, which belongs to a gateway or to the transport. */
import type { Server } from 'node:http';
import { formatHostPort } from '../transport/address.js';
import { schemeOf } from '../transport/http/scheme.node.js';
import { CLOSE, closeSocket, refuseSocket, type WebSocketLike } from '../transport/websocket/connection.js';
import { addRoute } from '../transport/websocket/routes.node.js';
import {
  type AttachedMember,
  createSharedUpgrader,
  evacuatingMembers,
} from '../transport/websocket/shared-server.node.js';
import type {
  AcceptedInfo,
  WebSocketListenContext,
  WebSocketListenFunction,
} from '../transport/websocket/websocket.js';

export class Endpoint {
  #context: WebSocketListenContext | undefined;
  /** Each ends the route and the connections of one `node:http` server. */
  readonly #routes: (() => void)[] = [];
  /** Each tells whether one such server has stopped listening. */
  readonly #hasStopped: (() => boolean)[] = [];
  /** The sockets that came through `fetch`. */
  readonly #sockets = new Set<WebSocketLike>();

  constructor(
    readonly path: string,
    readonly url: string,
  ) {}

  /** The option `listen` of its owner. */
  readonly listen: WebSocketListenFunction = async (context) => {
    this.#context = context;
    return { url: this.url, close: async () => this.close() };
  };

  get isOpen(): boolean {
    return this.#context !== undefined;
  }

  /** Whether it takes new connections. A gateway that hands its browsers over is open, but takes none. */
  get isAccepting(): boolean {
    return this.isOpen && !this.#context?.isClosing?.();
  }

  get frameBytesMax(): number | undefined {
    return this.#context?.limits.frameBytesMax;
  }

  /** @param member - given for the members' path. */
  attach(server: Server, member?: AttachedMember): void {
    const context = this.#context;
    if (!context) return;
    // The server's origin is not known until it listens.
    const accept: typeof context.accept = (socket, info) =>
      context.accept(socket, { ...info, url: originOf(server) + info?.url });
    const servesElsewhere = () => this.#sockets.size > 0 || this.#hasStopped.some((hasStopped) => !hasStopped());
    const members = member && { evacuate: evacuatingMembers(server, (): number => upgrader.size(), member) };
    const upgrader = createSharedUpgrader(server, { ...context, ...members, accept }, '', this.path, servesElsewhere);
    this.#hasStopped.push(upgrader.hasStopped);
    const remove = addRoute(server, upgrader, (message) => context.warn?.(message), true);
    this.#routes.push(remove, upgrader.close);
  }

  accept(socket: WebSocketLike, info: AcceptedInfo | undefined): void {
    if (!this.#context) {
      refuseSocket(socket, CLOSE.going, 'the server is closed');
      return;
    }
    this.#sockets.add(socket);
    socket.addEventListener('close', () => this.#sockets.delete(socket));
    this.#context.accept(socket, info);
  }

  /** Ends all connections at once. */
  close(): void {
    this.#context = undefined;
    for (const end of this.#routes.splice(0)) end();
    for (const socket of this.#sockets) {
      if (socket.terminate) socket.terminate();
      else closeSocket(socket, CLOSE.going, 'the server is closed');
    }
    this.#sockets.clear();
  }
}

function originOf(server: Server): string {
  const address = server.address();
  // A Unix socket has no host.
  const host = address && typeof address === 'object' ? formatHostPort(address.address, address.port) : 'localhost';
  return `${schemeOf(server)}://${host}`;
}
