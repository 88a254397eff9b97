/**
 * One socket of a shared connection, with the interface of a WebSocket. It posts each message as a kind and a payload.
 * Messages beyond the flow-control window wait at the sender, so a socket that is not read costs only its own sender
 * memory, up to a limit, and does not block the others.
 */

import type { ConnectionCounter } from '../../base/core-metrics.js';
import type { Limits } from '../../base/limits.js';
import { BUFFER_BYTES } from '../../base/memory-costs.js';
import { CLOSE, type WebSocketLike } from './connection.js';

/** The kinds of payload. The numbers are part of the wire format. */
export const KIND = {
  /**
   * Opens a socket. The payload is one byte if the socket belongs to the page that owns the connection, and otherwise
   * empty.
   */
  open: 0,
  /** A text message, in UTF-8. */
  text: 1,
  /** A binary message. */
  binary: 2,
  /** Closes a socket from either end, with no response. `[u16 code][reason]`. */
  close: 3,
  /** `[u32]`: the {@link cost} of the messages received since the last acknowledgement. */
  taken: 4,
} as const;

/** Sends a payload to the other end of a socket. Never throws. */
export type Post = (kind: number, payload: Uint8Array<ArrayBuffer>) => void;

// The most unacknowledged bytes in flight. Source: guess, like the stream windows of HTTP/2 clients: 10 Mbit/s at 200
// ms.
const WINDOW_BYTES = 256 * 1024;
// The receiver acknowledges after half a window, so a blocked sender always gets an acknowledgement.
const REPORT_BYTES = WINDOW_BYTES / 2;
// A fixed cost for each message, so that empty ones are bounded too. Source: guess.
const MESSAGE_COST = 16;
// RFC 6455, 5.5.1: a control frame has at most 125 bytes, two of them the code.
const REASON_BYTES_MAX = 123;
// RFC 6455, 7.4.1: a close without a code, and a connection lost without a close.
const NO_CODE = 1005;
const ABNORMAL = 1006;
/** The page at one end has gone. */
export const GOING_AWAY = 1001;
// Values of `readyState`, which are the same in every runtime.
const [CONNECTING, OPEN, CLOSING, CLOSED] = [0, 1, 2, 3];
const UTF8 = new TextEncoder();
const FROM_UTF8 = new TextDecoder();
const FROM_STRICT_UTF8 = new TextDecoder('utf-8', { fatal: true });

/** What a message counts against the window and the queue. */
const cost = (payload: Uint8Array): number => payload.length + MESSAGE_COST;

/** Encodes a close payload. The default code is that of a broken connection. */
export function closePayload(reason: string, code: number = ABNORMAL): Uint8Array<ArrayBuffer> {
  const text = UTF8.encode(reason).subarray(0, REASON_BYTES_MAX);
  const payload = new Uint8Array(2 + text.length);
  new DataView(payload.buffer).setUint16(0, code, true);
  payload.set(text, 2);
  return payload;
}

/** The code in a {@link closePayload}. */
export function closeCodeOf(payload: Uint8Array): number {
  return payload.length < 2 ? NO_CODE : new DataView(payload.buffer, payload.byteOffset).getUint16(0, true);
}

/** The limits and callbacks of a socket. */
export interface MuxSocketOptions {
  limits: Pick<Limits, 'frameBytesMax' | 'sendQueueBytesMax'>;
  count(name: ConnectionCounter, detail?: string): void;
}

/** The user's side of a socket. */
export class MuxSocket extends EventTarget implements WebSocketLike {
  /** Messages are always `ArrayBuffer`s, whatever this is set to. */
  binaryType = 'arraybuffer';
  readonly #post: Post;
  readonly #options: MuxSocketOptions;
  /** Messages that wait for the window to open, oldest first. */
  readonly #queue = new Set<{ kind: number; payload: Uint8Array<ArrayBuffer> }>();
  #state = CONNECTING as number;
  #queuedBytes = 0;
  #inFlightBytes = 0;
  #unreportedBytes = 0;
  #closing: { code: number; reason: string } | undefined;

  constructor(post: Post, options: MuxSocketOptions) {
    super();
    this.#post = post;
    this.#options = options;
  }

  get readyState(): number {
    return this.#state;
  }

  /** The bytes not sent yet. Bytes in flight are excluded, as those in the kernel's buffer are for a real socket. */
  get bufferedAmount(): number {
    return this.#queuedBytes;
  }

  /**
   * Sends a message, as a copy. A socket whose queue is full is closed with {@link CLOSE.slow}.
   * @throws {Error} before it is open; once it is being closed messages are dropped, as WebSockets do.
   */
  send(data: string | Uint8Array<ArrayBuffer>): void {
    if (this.#state === CONNECTING) throw new Error('the socket is not open yet');
    if (this.#state !== OPEN) return;
    const message =
      typeof data === 'string'
        ? { kind: KIND.text, payload: UTF8.encode(data) }
        : { kind: KIND.binary, payload: new Uint8Array(data) };
    this.#queue.add(message);
    this.#queuedBytes += cost(message.payload);
    this.#pump();
    if (this.#queuedBytes + (this.#queue.size - 1) * BUFFER_BYTES > this.#options.limits.sendQueueBytesMax) {
      this.#fail('stalledConnections', CLOSE.slow, 'the peer reads too slowly');
    }
  }

  /** Closes after what has been sent. */
  close(code: number = NO_CODE, reason = ''): void {
    if (this.#state === CONNECTING) this.terminate();
    if (this.#state !== OPEN) return;
    this.#state = CLOSING;
    this.#closing = { code, reason };
    this.#pump();
  }

  /** Closes at once. */
  terminate(): void {
    this.#finish(ABNORMAL, '');
  }

  /** Handles an untrusted message from the other end. Never throws, and does not retain `payload`. */
  receive(kind: number, payload: Uint8Array): void {
    if (this.#state === CLOSED) return;
    if (kind === KIND.close) {
      this.#end(closeCodeOf(payload), FROM_UTF8.decode(payload.subarray(2, 2 + REASON_BYTES_MAX)));
    } else if (kind === KIND.open && this.#state === CONNECTING) {
      this.#state = OPEN;
      this.#dispatch('open', {});
    } else if (kind === KIND.taken && payload.length === 4) {
      const taken = new DataView(payload.buffer, payload.byteOffset, 4).getUint32(0, true);
      this.#inFlightBytes = Math.max(0, this.#inFlightBytes - taken);
      this.#pump();
    } else if ((kind === KIND.text || kind === KIND.binary) && this.#state !== CONNECTING) {
      this.#onMessage(kind, payload);
    } else {
      this.#fail(
        'badFrames',
        CLOSE.protocol,
        `unexpected message of kind ${kind} and ${payload.length} bytes in state ${this.#state}`,
      );
    }
  }

  #onMessage(kind: number, payload: Uint8Array): void {
    const { frameBytesMax } = this.#options.limits;
    if (payload.length > frameBytesMax) {
      this.#fail('oversizedFrames', CLOSE.tooLarge, `the frame exceeds the limit of ${frameBytesMax} bytes`);
      return;
    }
    let data: string | ArrayBufferLike;
    try {
      data = kind === KIND.text ? FROM_STRICT_UTF8.decode(payload) : payload.slice().buffer;
    } catch {
      this.#fail('badFrames', CLOSE.protocol, 'a text message is not valid UTF-8');
      return;
    }
    this.#dispatch('message', { data });
    this.#unreportedBytes += cost(payload);
    if (this.#unreportedBytes < REPORT_BYTES || this.#state === CLOSED) return;
    const taken = new Uint8Array(4);
    new DataView(taken.buffer).setUint32(0, this.#unreportedBytes, true);
    this.#unreportedBytes = 0;
    this.#post(KIND.taken, taken);
  }

  /**
   * Sends queued messages until the window is full. The last may overshoot, so a message can be larger than the window.
   */
  #pump(): void {
    for (const message of this.#queue) {
      if (this.#inFlightBytes >= WINDOW_BYTES) return;
      this.#queue.delete(message);
      this.#queuedBytes -= cost(message.payload);
      this.#inFlightBytes += cost(message.payload);
      this.#post(message.kind, message.payload);
    }
    if (this.#closing) this.#finish(this.#closing.code, this.#closing.reason);
  }

  #fail(counted: ConnectionCounter, code: number, reason: string): void {
    this.#options.count(counted, reason);
    this.#finish(code, reason);
  }

  #finish(code: number, reason: string): void {
    if (this.#state === CLOSED) return;
    this.#end(code, reason);
    this.#post(KIND.close, closePayload(reason, code));
  }

  #end(code: number, reason: string): void {
    this.#state = CLOSED;
    this.#queue.clear();
    this.#queuedBytes = 0;
    // As with any WebSocket, the event never fires during the user's own call.
    queueMicrotask(() => this.#dispatch('close', { code, reason }));
  }

  #dispatch(type: string, more: { data?: unknown; code?: number; reason?: string }): void {
    this.dispatchEvent(Object.assign(new Event(type), more));
  }
}
