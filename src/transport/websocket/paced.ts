/**
 * Wraps a client socket of `ws`, and gives it only a few messages at a time while it is backed up.
 * `ws` takes each frame header from Node's buffer pool, so a message in its queue can retain 64 KiB
 * however small it is.
 */
import type { WebSocketLike, WebSocketLikeEvent } from './connection.js';

type Message = string | Uint8Array<ArrayBuffer>;

/** A socket of `ws`, which reports when a message has been written. */
interface ReportingSocket extends WebSocketLike {
  send(data: Message, written?: () => void): void;
}

/** Messages that a backed-up socket may hold. Source: at 64 KiB each, the usual high-water mark. */
const WRITING_MAX = 16;
const OPEN = 1;

export class PacedSocket implements WebSocketLike {
  readonly #socket: ReportingSocket;
  /** Messages that the socket has not been given yet, oldest first. */
  #held: Message[] = [];
  /** The older part of them, in reverse order. */
  #next: Message[] = [];
  #heldBytes = 0;
  #writing = 0;

  constructor(socket: ReportingSocket) {
    this.#socket = socket;
  }

  set binaryType(type: string) {
    this.#socket.binaryType = type;
  }

  get readyState(): number {
    return this.#socket.readyState;
  }

  get bufferedAmount(): number {
    return (this.#socket.bufferedAmount ?? 0) + this.#heldBytes;
  }

  send(data: Message): void {
    this.#held.push(data);
    this.#heldBytes += data.length;
    this.#write(WRITING_MAX);
  }

  close(code?: number, reason?: string): void {
    this.#write(Number.POSITIVE_INFINITY);
    this.#socket.close(code, reason);
  }

  terminate(): void {
    this.#socket.terminate?.();
  }

  addEventListener(type: 'open' | 'message' | 'close' | 'error', listener: (event: WebSocketLikeEvent) => void): void {
    this.#socket.addEventListener(type, listener);
  }

  #write(writingMax: number): void {
    const socket = this.#socket;
    while (socket.readyState === OPEN && (this.#writing < writingMax || !socket.bufferedAmount)) {
      if (this.#next.length === 0) [this.#next, this.#held] = [this.#held.reverse(), this.#next];
      const data = this.#next.pop();
      if (data === undefined) return;
      this.#heldBytes -= data.length;
      this.#writing++;
      socket.send(data, this.#onWritten);
    }
  }

  readonly #onWritten = (): void => {
    this.#writing--;
    this.#write(WRITING_MAX);
  };
}
