/** One member's budget for the background work of its durable stores, which share a connection with locks and jobs. */
import type { Clock } from '../../base/clock.js';
import { TokenBucket } from '../../base/token-bucket.js';
import { perMember, settingsOf } from '../../cluster/module-host.js';
import type { Cluster } from '../../index.js';

/** Source: guess, a tenth of the connection's time if the backend is 20 ms away. */
const POLLS_PER_S = 5;
/** Up to this many idle stores never wait. Source: `POLLS_PER_S` times the shortest pause between rounds. */
const POLLS_AT_ONCE = 7;
/** Source: guess; the compaction of a small store takes seven calls. */
const ERASURES_PER_S = 0.5;
/** Source: guess; where the backend relays messages, each sync takes calls at both members. */
const SYNCS_PER_S = 1;
/** Postgres runs one call at a time, and the wait counts toward each call's timeout. Source: guess, 1 s at 125 ms. */
const READS_AT_ONCE = 8;

export class Upkeep {
  readonly #polls = new TokenBucket(POLLS_PER_S, POLLS_AT_ONCE);
  readonly #erasures = new TokenBucket(ERASURES_PER_S, 3);
  readonly #syncs = new TokenBucket(SYNCS_PER_S, POLLS_AT_ONCE);
  /** The idle stores, in the order of their turns. */
  readonly #waiting = new Set<() => void>();
  #cancel: (() => void) | undefined;
  /** The ends of the latest reads for locks. */
  readonly #reads: Promise<unknown>[] = [];

  constructor(private readonly clock: Clock) {}

  static of(cluster: Cluster): Upkeep {
    return perMember(cluster, 'storeUpkeep', () => new Upkeep(settingsOf(cluster).clock));
  }

  /** Calls `poll` when it is an idle store's turn, which may be at once. @returns a function that cancels the wait. */
  queue(poll: () => void): () => void {
    this.#waiting.add(poll);
    this.#serve();
    return () => {
      if (this.#waiting.delete(poll) && this.#waiting.size === 0) this.#cancel?.();
    };
  }

  /** Runs a read for a lock or leadership in its turn, and never synchronously. */
  read(read: () => Promise<void>): Promise<void> {
    const result = Promise.resolve(this.#reads.length >= READS_AT_ONCE && this.#reads.shift()).then(read);
    this.#reads.push(result.catch(() => {}));
    return result;
  }

  /** Whether a compaction that only erases old values may start now. If so, it is counted. */
  takeErasure(): boolean {
    return this.#erasures.take(1, this.clock.now());
  }

  /** Whether a waiting store may make its periodic sync now. If so, it is counted. */
  takeSync(): boolean {
    return this.#syncs.take(1, this.clock.now());
  }

  #serve(): void {
    this.#cancel?.();
    const nowMs = this.clock.now();
    for (const poll of this.#waiting) {
      if (!this.#polls.take(1, nowMs)) {
        this.#cancel = this.clock.schedule(Math.ceil(this.#polls.waitMs(1, nowMs)), () => this.#serve());
        return;
      }
      this.#waiting.delete(poll);
      poll();
    }
  }
}
