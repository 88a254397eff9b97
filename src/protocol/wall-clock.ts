/**
 * Makes a member's time follow the wall clock, which can be set at any moment, correctly or not. If the time jumped
 * with it, this member and the others would reject each other's packets. So it runs slightly faster or slower until the
 * two agree, and jumps forward only when another member's timestamp confirms the wall clock.
 */
import type { Hlc, HlcTime } from '../base/hlc.js';

/**
 * The fraction by which our time runs faster or slower. Source: guess; a wall clock that is wrong for 20 minutes moves
 * it by one minute.
 */
const SLEW = 0.05;
/** Our time stays this close to that of the other members. Source: guess, a quarter of what they accept. */
const APART_MS = 15_000;
/** While no messages arrive, that bound grows by this fraction of the elapsed time. Source: guess; 36 s in an hour. */
const QUIET = 0.01;
/** Smaller differences do not matter. Source: guess, above the jitter of reading two clocks in turn. */
const SAME_MS = 500;

export class WallClock {
  /** Unix milliseconds at monotonic zero, as the wall clock shows it now. */
  epochMs: number;
  /**
   * Unix milliseconds at monotonic zero, according to the latest message from another member. Initially our own value.
   */
  #receivedEpochMs: number;
  /** How far our time may move away from that. */
  #apartMaxMs = APART_MS;

  constructor(private readonly hlc: Hlc) {
    this.epochMs = this.#receivedEpochMs = hlc.epochMs;
  }

  /** Whether our time matches the wall clock. */
  get agrees(): boolean {
    return Math.abs(this.epochMs - this.hlc.epochMs) <= SAME_MS;
  }

  /** Records a timestamp that another member has just generated. */
  observe(time: HlcTime, nowMs: number): void {
    this.#receivedEpochMs = this.hlc.epochMs + this.hlc.aheadMs(time, nowMs);
    this.#apartMaxMs = APART_MS;
  }

  /** Sets our time to the wall clock's. */
  take(nowMs: number): void {
    this.#receivedEpochMs = this.epochMs;
    this.hlc.set(this.epochMs, nowMs);
  }

  /** Moves our time toward the wall clock's, as far as it may move in the time that has passed. */
  slew(passedMs: number): void {
    const { hlc } = this;
    const most = passedMs * SLEW;
    const epochMs = hlc.epochMs + Math.max(-most, Math.min(most, this.epochMs - hlc.epochMs));
    const apartMs = (from: number) => Math.abs(from - this.#receivedEpochMs);
    this.#apartMaxMs += passedMs * QUIET;
    if (apartMs(epochMs) <= Math.max(this.#apartMaxMs, apartMs(hlc.epochMs))) hlc.epochMs = epochMs;
  }

  /**
   * Returns how far another member's timestamp is ahead of our time. If the wall clock is ahead too, this machine slept
   * or its clock was corrected, so our time first jumps forward by the smaller of the two leads.
   * @param maxMs - a lead up to this is ordinary drift, and causes no jump.
   */
  aheadMs(time: HlcTime, nowMs: number, maxMs: number): number {
    const { hlc } = this;
    const aheadMs = hlc.aheadMs(time, nowMs);
    if (aheadMs <= maxMs || this.epochMs <= hlc.epochMs) return aheadMs;
    hlc.epochMs = Math.min(this.epochMs, hlc.epochMs + aheadMs);
    return hlc.aheadMs(time, nowMs);
  }
}
