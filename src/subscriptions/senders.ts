/**
 * Drops repeated messages at a subscriber. A resume overlaps what was already delivered, and a sender
 * that changes its gateway repeats its unconfirmed messages. Both keep their sender and number.
 */

/** How long a silent sender is remembered, at least. Source: senders stop repeating after 90 s. */
export const REMEMBER_MS = 180_000;
/** A longer time between two messages counts as this, because a frozen tab reads old messages when it continues. */
const PAUSE_MAX_MS = REMEMBER_MS / 6;
/** Senders remembered for each such period. Source: guess; about 10 MB. */
const SENDERS_MAX = 100_000;
/** Skipped ranges remembered for each sender. Beyond it the oldest two merge, which can only cause a needless gap. */
const RANGES_MAX = 8;

interface Sender {
  readonly first: number;
  last: number;
  /** The ranges of numbers that were skipped, usually because a gateway rejected them. Oldest first. */
  skipped?: [after: number, before: number][];
}

export class Senders {
  #recent = new Map<string, Sender>();
  #older: Map<string, Sender> | undefined;
  #lastMs = Number.NEGATIVE_INFINITY;
  /** The age of the current period. */
  #ageMs = 0;

  /** @returns `late` for a message that may be new, and cannot be delivered in order any more. */
  accept(id: string, seq: number, nowMs: number): 'new' | 'repeated' | 'late' {
    const sender = this.#recent.get(id) ?? this.#older?.get(id) ?? { first: seq, last: seq - 1 };
    if (seq <= sender.last) {
      const isSkipped = seq < sender.first || sender.skipped?.some(([after, before]) => seq > after && seq < before);
      return isSkipped ? 'late' : 'repeated';
    }
    if (seq > sender.last + 1) {
      sender.skipped ??= [];
      const { skipped } = sender;
      const [oldest, next] = skipped;
      if (skipped.push([sender.last, seq]) > RANGES_MAX && oldest && next) skipped.splice(0, 2, [oldest[0], next[1]]);
    }
    sender.last = seq;
    this.#ageMs += Math.min(nowMs - this.#lastMs, PAUSE_MAX_MS);
    this.#lastMs = nowMs;
    if (this.#ageMs > REMEMBER_MS || this.#recent.size >= SENDERS_MAX) {
      this.#older = this.#recent;
      this.#recent = new Map();
      this.#ageMs = 0;
    }
    this.#recent.set(id, sender);
    return 'new';
  }
}
