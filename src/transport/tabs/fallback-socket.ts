/**
 * A socket of `sharedTabs()`. It is a channel of the shared connection, unless that connection
 * cannot be opened, for example because the server does not select its subprotocol. It then
 * connects with an ordinary WebSocket.
 */

import type { WebSocketLike } from '../websocket/connection.js';
import { CONNECTION_ENDED } from '../websocket/mux.js';

const CONNECTING = 0;
const CLOSED = 3;

/** The two ways to connect. */
export interface FallbackOptions {
  shared: WebSocketLike;
  /** Returns the ordinary socket, or `undefined` if it should not be tried. May throw. */
  plain(): WebSocketLike | undefined;
}

/** Presents whichever socket is in use. */
export class FallbackSocket extends EventTarget implements WebSocketLike {
  /** Messages are always `ArrayBuffer`s. */
  binaryType = 'arraybuffer';
  #socket: WebSocketLike;
  #mayFallBack = true;
  #isClosed = false;

  constructor({ shared, plain }: FallbackOptions) {
    super();
    this.#socket = shared;
    this.#forward(shared);
    shared.addEventListener('close', ({ code, reason }) => {
      const isFailedDial = this.#mayFallBack && reason?.startsWith(CONNECTION_ENDED);
      if (!isFailedDial || !this.#fallBack(plain, () => this.#closed(code, reason))) this.#closed(code, reason);
    });
  }

  get readyState(): number {
    if (this.#isClosed) return CLOSED;
    return this.#mayFallBack ? CONNECTING : this.#socket.readyState;
  }

  get bufferedAmount(): number {
    return this.#socket.bufferedAmount ?? 0;
  }

  send(data: string | Uint8Array<ArrayBuffer>): void {
    this.#socket.send(data);
  }

  close(code?: number, reason?: string): void {
    this.#mayFallBack = false;
    this.#socket.close(code, reason);
  }

  terminate(): void {
    this.#mayFallBack = false;
    if (this.#socket.terminate) this.#socket.terminate();
    else this.#socket.close();
  }

  /** @returns whether an ordinary socket is connecting. */
  #fallBack(plain: FallbackOptions['plain'], onFailed: () => void): boolean {
    let socket: WebSocketLike | undefined;
    try {
      socket = plain();
    } catch {
      // The caller reports why the shared connection failed.
    }
    if (!socket) return false;
    this.#socket = socket;
    socket.binaryType = 'arraybuffer';
    this.#forward(socket);
    // The client built into Node.js emits no `close` after a failed connection attempt.
    socket.addEventListener('error', () => this.#mayFallBack && onFailed());
    socket.addEventListener('close', ({ code, reason }) => this.#closed(code, reason));
    return true;
  }

  #forward(socket: WebSocketLike): void {
    socket.addEventListener('open', () => {
      this.#mayFallBack = false;
      this.#emit('open', {});
    });
    socket.addEventListener('message', ({ data }) => this.#emit('message', { data }));
  }

  #closed(code: number | undefined, reason: string | undefined): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#emit('close', { code, reason });
  }

  #emit(type: string, fields: object): void {
    this.dispatchEvent(Object.assign(new Event(type), fields));
  }
}
