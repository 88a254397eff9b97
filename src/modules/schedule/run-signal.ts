/** The signal of a run, which also knows whether a blocked event loop made it abort. */
import { whenAborted } from '../../base/drive.js';
import type { Clock } from '../../index.js';
import { leaseSignal } from '../lease-signal.js';

export class RunSignal {
  /** The lock was lost right after this process was blocked or paused for a third of its session. */
  wasBlocked = false;
  readonly signal: AbortSignal;
  readonly #controller = new AbortController();
  readonly #stops: (() => void)[] = [];
  #cancelTick = () => {};
  #tickMs: number;
  #blockedMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly clock: Clock,
    private readonly sessionTtlMs: number,
    lost: AbortSignal,
    stopped: AbortSignal,
  ) {
    this.signal = leaseSignal(this.#controller, () => lost.throwIfAborted());
    this.#tickMs = clock.now();
    this.#tick();
    for (const source of [lost, stopped]) {
      const abort = () => {
        if (this.signal.aborted) return;
        this.#tick();
        this.wasBlocked = source === lost && clock.now() - this.#blockedMs < sessionTtlMs;
        this.stop();
        this.#controller.abort(source.reason);
      };
      if (source.aborted) abort();
      else this.#stops.push(whenAborted(source, abort));
    }
  }

  /** The run has ended. */
  stop(): void {
    this.#cancelTick();
    for (const stop of this.#stops) stop();
  }

  #tick(): void {
    const { clock, sessionTtlMs } = this;
    const nowMs = clock.now();
    if (nowMs - this.#tickMs > sessionTtlMs * 0.4) this.#blockedMs = nowMs;
    this.#tickMs = nowMs;
    this.#cancelTick();
    this.#cancelTick = clock.schedule(sessionTtlMs / 15, () => this.#tick());
  }
}
