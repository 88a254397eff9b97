/** The states of a store's shell. Its parts read them, and report when the store has its data. */

import { End } from '../../base/drive.js';

/**
 * | state | the application's calls | messages | next |
 * |---|---|---|---|
 * | `opening` | It has no store yet. | Ignored while the saved data is read. | `open`, `failed` |
 * | `failed` | It gets no store. | No longer routed here. | |
 * | `open` | Accepted. It gets the store only once that has its data. | Sent and received. | `closing` |
 * | `closing` | Writes throw. | Received for the handover. The replica's requests are dropped. | `stopped` |
 * | `stopped` | Writes throw. | No longer routed here. The last save may still run. | |
 */
type State = 'opening' | 'failed' | 'open' | 'closing' | 'stopped';

/** The current state, and its transitions. */
export class LifeCycle {
  #state: State = 'opening';
  readonly #end = new End();
  readonly #stop = new AbortController();
  /** The data has come from a sync, a backend or a saved copy, or this is the first replica. It stays true. */
  hasData = false;
  #settle = (_refusal?: Error) => {};
  /** What `createStore` waits for. */
  readonly data = new Promise<void>((resolve, reject) => {
    this.#settle = (refusal) => (refusal ? reject(refusal) : resolve());
  });

  gotData(): void {
    this.hasData = true;
    this.#settle();
  }

  /** Ends the wait for the data. */
  refuse(error: Error): void {
    this.data.catch(() => {});
    this.#settle(error);
  }

  /** The saved data has been read. This stays true after closing. */
  get hasOpened(): boolean {
    return this.#state === 'open' || this.isClosing;
  }

  /** `close()` has been called. This stays true once the store has stopped. */
  get isClosing(): boolean {
    return this.#state === 'closing' || this.#state === 'stopped';
  }

  /** Aborts when the state becomes `stopped`. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  opened(): void {
    this.#state = 'open';
  }

  failed(): void {
    this.#state = 'failed';
  }

  /** Runs the shutdown once, which must call {@link stopped}. @returns the promise of the first call. */
  close(shutDown: () => Promise<void>): Promise<void> {
    return this.#end.begin(() => {
      this.#state = 'closing';
      return shutDown();
    });
  }

  stopped(): void {
    this.#state = 'stopped';
    this.#stop.abort();
  }
}
