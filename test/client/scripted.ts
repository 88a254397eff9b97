/** A client that sends what a test tells it to, on a socket that retains next to nothing. */

import { CLIENT_REVISION } from '../../src/base/features.js';
import type { Gateway } from '../../src/gateway/gateway.js';
import type { WebSocketLike, WebSocketLikeEvent } from '../../src/transport/websocket/connection.js';
import { TO_GATEWAY, type ToGateway } from '../../src/wire/client-packets.js';
import { Writer } from '../../src/wire/native/bytes.js';

export class ScriptedClient implements WebSocketLike {
  binaryType = '';
  readyState = 1;
  readonly bufferedAmount = 0;
  /** The latest frame from the gateway. */
  frame: unknown;
  closeCode: number | undefined;
  readonly #listeners: Record<string, (event: WebSocketLikeEvent) => void> = {};

  constructor(gateway: Gateway, ticket: string, secret = crypto.getRandomValues(new Uint8Array(16))) {
    gateway.accept(this, { headers: new Headers({ cookie: 'x'.repeat(4000) + ticket }) });
    this.#listeners.message?.({ type: 'message', data: 'isogossip 1 -' });
    this.say({ kind: 'hello', secret, codec: 'msgpack', ticket, revision: CLIENT_REVISION });
  }

  say(packet: ToGateway): void {
    this.#listeners.message?.({ type: 'message', data: TO_GATEWAY.encode(packet, new Writer()).slice().buffer });
  }

  subscribe(channel: string, presence?: Uint8Array): void {
    this.say({ kind: 'subscribe', call: 1, subscription: 1, channel, position: undefined, presence });
  }

  send(frame: unknown): void {
    this.frame = frame;
  }

  close(code?: number): void {
    this.closeCode = code;
    this.readyState = 3;
    queueMicrotask(() => this.#listeners.close?.({ type: 'close' }));
  }

  addEventListener(type: string, listener: (event: WebSocketLikeEvent) => void): void {
    this.#listeners[type] = listener;
  }
}
