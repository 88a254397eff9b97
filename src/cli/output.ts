/** Writes to standard output or standard error with bounded memory, however slow the reader is. */
import { Buffer } from 'node:buffer';
import type { Writable } from 'node:stream';

/** Above this backlog, messages and log lines are dropped. */
export const BACKLOG_BYTES_MAX = 16 * 1024 * 1024;
/** Queued lines are joined into buffers of this size, so that short lines have no overhead. */
const CHUNK_BYTES = 64 * 1024;

/** A stream with a queue in front of it. Errors of the stream, such as EPIPE, never escape. */
export class Output {
  /** Resolves when the stream has failed, usually because its reader has exited. */
  readonly broken: Promise<void>;
  /** The number of lines dropped since the start. */
  dropped = 0;
  #reported = 0;
  #isBroken = false;
  #chunks: Buffer[] = [];
  #lines: string[] = [];
  #lineBytes = 0;
  #queuedBytes = 0;
  #waiters: (() => void)[] = [];

  /** @param notice - formats the line that takes the place of dropped lines. */
  constructor(
    private readonly stream: Writable,
    private readonly notice: (count: number) => string,
  ) {
    this.broken = new Promise((resolve) => {
      stream.on('error', () => {
        this.#isBroken = true;
        this.#chunks = [];
        this.#lines = [];
        this.#lineBytes = this.#queuedBytes = 0;
        this.#wake();
        resolve();
      });
    });
    stream.on('drain', () => this.#drain());
  }

  /** The bytes that the reader has not taken yet. */
  get backlog(): number {
    return this.#isBroken ? 0 : this.#queuedBytes + this.stream.writableLength;
  }

  /** Writes a line, or drops and counts it if the backlog has reached `backlogMax`. */
  write(line: () => string, backlogMax = BACKLOG_BYTES_MAX): void {
    if (this.backlog >= backlogMax) {
      this.dropped++;
      return;
    }
    this.#report();
    this.#append(line());
  }

  /** Resolves when the reader has taken more, or the stream has failed. */
  progress(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  /** Resolves when the operating system has taken all output, or cannot take it. */
  async flushed(): Promise<void> {
    while (this.#queuedBytes > 0) await this.progress();
    if (this.#isBroken || !this.stream.writable) return;
    await new Promise((resolve) => this.stream.write('', resolve));
  }

  #report(): void {
    const count = this.dropped - this.#reported;
    this.#reported = this.dropped;
    if (count > 0) this.#append(this.notice(count));
  }

  #append(line: string): void {
    if (this.#isBroken) return;
    if (this.#queuedBytes === 0 && !this.stream.writableNeedDrain) {
      this.stream.write(line);
      return;
    }
    const bytes = Buffer.byteLength(line);
    this.#lines.push(line);
    this.#lineBytes += bytes;
    this.#queuedBytes += bytes;
    if (this.#lineBytes >= CHUNK_BYTES) this.#join();
  }

  #join(): void {
    if (this.#lines.length > 0) this.#chunks.push(Buffer.from(this.#lines.splice(0).join('')));
    this.#lineBytes = 0;
  }

  #drain(): void {
    while (this.#queuedBytes > 0 && !this.stream.writableNeedDrain) {
      if (this.#chunks.length === 0) this.#join();
      const chunk = this.#chunks.shift() as Buffer;
      this.#queuedBytes -= chunk.length;
      this.stream.write(chunk);
    }
    this.#report();
    this.#wake();
  }

  #wake(): void {
    for (const resolve of this.#waiters.splice(0)) resolve();
  }
}
