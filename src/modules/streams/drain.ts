/**
 * The streams' part of `leave()`. Handlers run, and new ones start, for most of its timeout. The remaining ones are
 * then aborted, and get time to save while all modules are still open.
 */
import { sleep } from '../../base/deadline.js';
import type { DrainTimes } from '../../cluster/module-host.js';
import type { Producer, StreamsHost } from './producer.js';

/** The pause between checks, and the time in which the last pages reach their readers. Source: guess. */
const CHECK_MS = 100;
const LAST_READ_MS = 500;

export class StreamDrain {
  #opening = 0;
  #startMs = 0;
  #saveMs = 0;
  #untilMs = 0;

  constructor(
    private readonly host: StreamsHost,
    private readonly producer: Producer,
  ) {
    host.duringLeave({ isBarrier: true, drain: (times) => this.#begin(times), drainAgain: () => this.#drain() });
  }

  /** Makes a shutdown wait for a call of `open`. */
  include<T>(opening: Promise<T>): Promise<T> {
    this.#opening++;
    return opening.finally(() => this.#opening--);
  }

  get #isBusy(): boolean {
    const { clock, closed } = this.host;
    if (closed.aborted || clock.now() >= this.#untilMs) return false;
    // A listener of the signal or an SDK's callback may save, and nothing shows when that is done.
    const { lastAbortMs } = this.producer;
    const maySave = lastAbortMs > this.#startMs && clock.now() < lastAbortMs + this.#saveMs;
    return maySave || this.#opening > 0 || this.producer.isBusy(this.#saveMs);
  }

  #begin({ streamsMs, saveMs, savedMs }: DrainTimes): Promise<void> | undefined {
    const { clock, closed } = this.host;
    this.#startMs = clock.now();
    this.#saveMs = saveMs;
    this.#untilMs = clock.now() + savedMs;
    void sleep(clock, streamsMs, { signals: [closed] }).then(() => this.producer.close());
    return this.#drain();
  }

  /** @returns `undefined` if there is nothing to wait for. */
  #drain(): Promise<void> | undefined {
    return this.#isBusy ? this.#wait() : undefined;
  }

  async #wait(): Promise<void> {
    const { clock, closed } = this.host;
    const pause = (ms: number) => sleep(clock, Math.min(ms, this.#untilMs - clock.now()), { signals: [closed] });
    await pause(CHECK_MS);
    this.host.startHandovers();
    do {
      while (this.#isBusy) await pause(CHECK_MS);
      await pause(LAST_READ_MS);
    } while (this.#isBusy);
  }
}
