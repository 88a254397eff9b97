/**
 * Ends the wait of `leave()` for confirmations when the link has gone silent. A gateway that is only slow to confirm,
 * for example because of its rate limit, still responds to the pings of a leaf with unconfirmed calls.
 */
import { GossipError } from '../../base/errors.js';
import type { Machine } from '../machine.js';

/** Source: the leaf pings after 0.8 s of silence, and a piece of a long message takes up to 1 s. */
const SILENCE_MS = 2000;
/** After a pause the connection has often died, and the leaf needs a new one. Source: the default request timeout. */
const AFTER_PAUSE_MS = 10_000;

export class Silence {
  #sinceMs = 0;

  constructor(
    private readonly core: Pick<Machine, 'nowMs' | 'schedule' | 'emit'>,
    private readonly pings: { readonly isAwake: boolean },
  ) {}

  /** Call it when the link has made progress, or after a pause, in which the leaf could not see any. */
  restart(): void {
    this.#sinceMs = this.core.nowMs;
  }

  /** Fails a call that is still open when the link has been silent for too long. */
  limit(ref: number): void {
    const { core } = this;
    const check = () => {
      const leftMs = this.#sinceMs + (this.pings.isAwake ? SILENCE_MS : AFTER_PAUSE_MS) - core.nowMs;
      if (leftMs > 0) core.schedule(Math.min(Math.ceil(leftMs), SILENCE_MS), check);
      else core.emit({ type: 'settled', ref, error: new GossipError('ERR_TIMEOUT', 'the gateway is silent') });
    };
    this.restart();
    check();
  }
}
