/** Event delivery to handlers, by name or message type. */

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
    private readonly running?: Pick<RunningHandlers, 'current' | 'leaveCalls'>,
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
        const running = 'then' in result && this.running?.leaveCalls === leaveCalls ? this.running?.current : undefined;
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
