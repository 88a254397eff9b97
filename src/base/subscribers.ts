/** Event delivery: handlers by name or message type, and async iterators with bounded memory. */

import { isolate } from './async-context.js';
import type { RunningHandlers } from './running-handlers.js';

type Handler = (value: never) => unknown;

/** Handlers in the order they were added. A failure of one is reported and does not reach the others. */
export class Subscribers {
  /**
   * Each `add` creates its own entry, so a function can be added twice and removed once. The arrays are replaced, never
   * modified.
   */
  readonly #entries = new Map<string | number, readonly { handler?: Handler | undefined }[]>();

  /**
   * @param owner - gets the handler's index among those of its key.
   * @param running - counts the handlers whose promises are pending.
   */
  constructor(
    private readonly owner: { failed(error: unknown, key: string | number, index: number): void },
    private readonly running?: RunningHandlers,
  ) {}

  #of(key: string | number) {
    return this.#entries.get(key) ?? [];
  }

  /** @returns a function that removes the handler again. */
  add(key: string | number, handler: Handler): () => void {
    const entry: { handler?: Handler | undefined } = { handler };
    this.#entries.set(key, [...this.#of(key), entry]);
    return () => {
      // Also removes it from a dispatch that is in progress.
      entry.handler = undefined;
      this.#entries.set(
        key,
        this.#of(key).filter((one) => one !== entry),
      );
    };
  }

  get size(): number {
    return this.#entries.size;
  }

  has(key: string | number): boolean {
    return (this.#entries.get(key)?.length ?? 0) > 0;
  }

  /** Whether a key has had a handler at any time. */
  hasHad(key: string | number): boolean {
    return this.#entries.has(key);
  }

  call(key: string | number, value: unknown): void {
    const entries = this.#entries.get(key);
    if (!entries) return;
    for (let index = 0; index < entries.length; index++) {
      const handler = entries[index]?.handler;
      if (handler) this.run(key, handler, value, index);
    }
  }

  /** Calls one handler in a clean async context, and reports its exception or rejection. */
  run(key: string | number, handler: Handler, value: unknown, index = 0): void {
    isolate(() => {
      try {
        const leaveCalls = this.running?.leaveCalls;
        const result = handler(value as never);
        // Only an object can be a promise, and creating one for each message would be slow.
        if (typeof result !== 'object' || !result) return;
        const running = 'then' in result && this.running?.leaveCalls === leaveCalls ? this.running : undefined;
        Promise.resolve(result).then(running?.ended, (error) => {
          running?.ended();
          this.owner.failed(error, key, index);
        });
        if (running) running.count++;
      } catch (error) {
        this.owner.failed(error, key, index);
      }
    });
  }
}

/** The most bytes that an iterator may fall behind. */
const QUEUE_BYTES_MAX = 16 * 1024 * 1024;

/**
 * A queue that can be iterated while it is filled. Beyond `max` items or 16 MiB, the oldest items are dropped and
 * reported.
 */
export class AsyncQueue<T> implements AsyncIterableIterator<T> {
  #items: { readonly item: T; readonly bytes: number }[] = [];
  #bytes = 0;
  #waiting: ((result: IteratorResult<T>) => void)[] = [];
  #ended = false;

  constructor(
    private readonly max: number,
    private readonly dropped: () => void,
    private readonly onEnd: (queue: AsyncQueue<T>) => void,
  ) {}

  /** @param bytes - the size of the item's data, where that varies. */
  push(item: T, bytes = 0): void {
    if (this.#ended) return;
    this.#items.push({ item, bytes });
    this.#bytes += bytes;
    this.#serve();
    while (this.#items.length > this.max || (this.#bytes > QUEUE_BYTES_MAX && this.#items.length > 1)) {
      this.#shift();
      this.dropped();
    }
  }

  #shift(): T | undefined {
    const first = this.#items.shift();
    this.#bytes -= first?.bytes ?? 0;
    return first?.item;
  }

  /** Ends the queue. Queued items can still be read. */
  end(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#serve();
    this.onEnd(this);
  }

  next(): Promise<IteratorResult<T>> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.#serve();
    });
  }

  /** Passes queued items to the waiting readers, in order. */
  #serve(): void {
    const items = this.#items;
    while (this.#waiting.length > 0 && (this.#ended || items.length > 0)) {
      const done = items.length === 0;
      this.#waiting.shift()?.({ done, value: this.#shift() } as IteratorResult<T>);
    }
  }

  return(): Promise<IteratorResult<T>> {
    this.#items = [];
    this.#bytes = 0;
    this.end();
    return this.next();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}
