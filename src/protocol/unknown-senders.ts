/**
 * Buffers messages from senders that are not in the table yet. A new member's first messages can overtake the gossip
 * about its join, so they wait briefly and are delivered once the sender is known. Source: simulation, 15 members; a
 * joiner that sends at once loses 38 % of its broadcasts and 81 % of its messages without this, and none with it.
 */

import type { MemberId } from '../base/member-id.js';
import type { Context } from './context.js';

/** How long a message waits. Source: guess; a membership update reaches everyone within a second or two. */
const WAIT_MS = 5000;
/** The most messages to buffer, and the largest size of one. Source: guess; enough for a joiner's first messages. */
const WAITING_MAX = 128;
const BYTES_MAX = 64 * 1024;

export class UnknownSenders {
  readonly #waiting = new Map<string, { from: MemberId; retry: () => void; timer: object }>();
  /** When each sender's latest message arrived, even if it was dropped. Oldest first. */
  readonly #lastReceivedMs = new Map<MemberId, number>();

  constructor(private readonly context: Context) {}

  get size(): number {
    return this.#waiting.size;
  }

  /**
   * Holds a message until its sender is a member, then calls `retry`. Drops it on timeout, or if it is a duplicate or
   * over a limit.
   */
  hold(from: MemberId, messageId: bigint, bytes: number, retry: () => void): void {
    const key = `${from}${messageId}`;
    this.markReceived(from);
    if (this.#waiting.has(key) || this.#waiting.size >= WAITING_MAX || bytes > BYTES_MAX) {
      this.context.drop('unknownSenders', from);
      return;
    }
    const timer = this.context.schedule(WAIT_MS, () => {
      this.#waiting.delete(key);
      this.context.drop('unknownSenders', from);
    });
    this.#waiting.set(key, { from, retry, timer });
  }

  /** Notes that an unknown sender has sent a message. */
  markReceived(from: MemberId): void {
    this.#lastReceivedMs.delete(from);
    this.#lastReceivedMs.set(from, this.context.nowMs);
    if (this.#lastReceivedMs.size > WAITING_MAX)
      this.#lastReceivedMs.delete(this.#lastReceivedMs.keys().next().value as MemberId);
  }

  /** Whether this unknown sender has sent a message within the last `WAIT_MS`. */
  hasReceived(id: MemberId): boolean {
    return this.context.nowMs - (this.#lastReceivedMs.get(id) ?? Number.NEGATIVE_INFINITY) < WAIT_MS;
  }

  /** Removes the messages of a sender that has just become a member. @returns the functions that deliver them. */
  take(id: MemberId): (() => void)[] {
    const retries: (() => void)[] = [];
    this.#lastReceivedMs.delete(id);
    for (const [key, waiting] of this.#waiting) {
      if (waiting.from !== id) continue;
      this.#waiting.delete(key);
      this.context.timers.cancel(waiting.timer);
      retries.push(waiting.retry);
    }
    return retries;
  }
}
