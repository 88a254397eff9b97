/**
 * Hybrid logical clock: wall-clock microseconds and a counter in one 64-bit number. It only grows, and never falls
 * behind a time that it has observed. Incarnations, versions and message ids are such times.
 */

/** `(microseconds since 2025-01-01T00:00:00Z) << 10 | counter`, the same layout as the Go library's. */
export type HlcTime = bigint;

const EPOCH_MS = 1_735_689_600_000;
const COUNTS_PER_US = 2 ** 10;
/**
 * After a correction of the clock, latest times this far ahead are dropped. Source: guess, above what counters and
 * delays explain.
 */
const MINTED_AHEAD_MS = 1000;
/** A followed time advances at a sixteenth of real time. Source: guess, so that the wall clock soon overtakes it. */
const FOLLOWED_COUNTS_PER_MS = (1000 * COUNTS_PER_US) / 16;

/** The clock of one member. Wall time comes in as an argument, so that a simulation owns it. */
export class Hlc {
  /** The latest time minted or observed. */
  last = 0n;
  #followed: { readonly time: HlcTime; readonly atMs: number } | undefined;

  /** @param epochMs - Unix milliseconds at monotonic zero. */
  constructor(public epochMs: number) {}

  /** Mints a time later than every time minted or observed before. */
  now(nowMs: number): HlcTime {
    this.observe(this.physical(nowMs) - 1n);
    this.observe(this.followed(nowMs) - 1n);
    return ++this.last;
  }

  /** Advances the clock to a time from another member. */
  observe(time: HlcTime): void {
    if (time > this.last) this.last = time;
  }

  /**
   * Observes a time, and lets it advance slowly from now on. If it stood still while it is ahead of the wall clock, a
   * member that restarts would observe it again, and repeat the message ids of its predecessor.
   */
  follow(time: HlcTime, nowMs: number): void {
    this.observe(time);
    if (time > this.followed(nowMs)) this.#followed = { time, atMs: nowMs };
  }

  /** How far the highest followed time has advanced, or 0 if there is none. */
  followed(nowMs: number): HlcTime {
    const followed = this.#followed;
    return followed ? followed.time + BigInt(Math.floor((nowMs - followed.atMs) * FOLLOWED_COUNTS_PER_MS)) : 0n;
  }

  /** Corrects the clock at once. Nobody accepted the times that it minted while it was far ahead, so it drops them. */
  set(epochMs: number, nowMs: number): void {
    this.epochMs = epochMs;
    this.#followed = undefined;
    if (this.aheadMs(this.last, nowMs) > MINTED_AHEAD_MS) this.last = this.physical(nowMs);
  }

  /** Wall time as an HLC time with counter 0; does not advance the clock. */
  physical(nowMs: number): HlcTime {
    // Exact, because multiplying by a power of two loses no precision.
    return BigInt(Math.max(0, Math.floor((this.epochMs + nowMs - EPOCH_MS) * 1000)) * COUNTS_PER_US);
  }

  /** How far a time lies ahead of our wall clock (negative: behind), in milliseconds. */
  aheadMs(time: HlcTime, nowMs: number): number {
    return Number(time) / COUNTS_PER_US / 1000 + EPOCH_MS - this.epochMs - nowMs;
  }
}
