/**
 * An open TCP connection on a blocked path. It buffers what was sent and retransmits with exponential backoff, so it
 * stays stalled for a while after the path recovers, although a new connection works at once.
 */
import type { Scheduled } from './event-queue.js';

/** The initial and maximum backoff, and the number of attempts. Source: Linux, RTO_min, RTO_MAX, tcp_retries2. */
const PAUSE_MS = 200;
const PAUSE_MS_MAX = 120_000;
const TRIES = 15;

/** The simulated transport, as one connection sees it. */
export interface SilenceOwner {
  /** Calls `happen` at a time. */
  when(atMs: number, what: Scheduled): unknown;
  /** `silent`: nothing passes. `reset`: the process has restarted or ended. */
  path(): 'open' | 'silent' | 'reset';
  /** The connection works again, or has failed. */
  over(works: boolean): void;
}

/** One direction of a connection, since the first frame that was not acknowledged. */
export class Silence implements Scheduled {
  /** Each delivers one frame. */
  readonly frames: (() => void)[] = [];
  #pauseMs = PAUSE_MS;
  #tries = 0;

  constructor(
    private readonly owner: SilenceOwner,
    nowMs: number,
  ) {
    owner.when(nowMs + PAUSE_MS, this);
  }

  happen(atMs: number): void {
    const path = this.owner.path();
    if (path === 'silent' && ++this.#tries < TRIES) {
      this.#pauseMs = Math.min(this.#pauseMs * 2, PAUSE_MS_MAX);
      this.owner.when(atMs + this.#pauseMs, this);
      return;
    }
    this.owner.over(path === 'open');
    if (path === 'open') for (const deliver of this.frames) deliver();
  }
}
