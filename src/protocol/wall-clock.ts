/**
 * Lets a member's time follow the machine's wall clock, which anybody may set at any moment, rightly or wrongly. The time does not jump with
 * the wall clock: the member would refuse what all others send, and they what it sends. It runs a little faster or slower until both agree,
 * and jumps forward only when another member's time proves that the wall clock is right.
 */
import type { Hlc, HlcTime } from '../base/hlc.js';

/** Our time runs faster or slower by this share. Source: guess; a wall clock that is wrong for 20 minutes moves us by one. */
const SLEW = 0.05;
/** Our time stays this close to the others'. Source: guess, a quarter of what they accept. */
const APART_MS = 15_000;
/** Without messages of others the distance may grow by this share of the time. Source: guess; 36 s in an hour. */
const QUIET = 0.01;
/** Smaller differences do not matter. Source: guess, above the jitter of reading two clocks in turn. */
const SAME_MS = 500;

export class WallClock {
  /** Unix milliseconds at monotonic zero, as the wall clock shows it now. */
  epochMs: number;
  /** Unix milliseconds at monotonic zero, by the latest message of another member; at first by our own time. */
  #heardEpochMs: number;
  /** How far our time may be from that. */
  #apartMaxMs = APART_MS;

  constructor(private readonly hlc: Hlc) {
    this.epochMs = this.#heardEpochMs = hlc.epochMs;
  }

  /** Whether our own time shows the same as the wall clock. */
  get agrees(): boolean {
    return Math.abs(this.epochMs - this.hlc.epochMs) <= SAME_MS;
  }

  /** Another member has just minted this time. */
  heard(time: HlcTime, nowMs: number): void {
    this.#heardEpochMs = this.hlc.epochMs + this.hlc.aheadMs(time, nowMs);
    this.#apartMaxMs = APART_MS;
  }

  /** Sets our time to the wall clock's. */
  take(nowMs: number): void {
    this.#heardEpochMs = this.epochMs;
    this.hlc.set(this.epochMs, nowMs);
  }

  /** Moves our time toward the wall clock's, as far as it may move in the time that has passed. */
  slew(passedMs: number): void {
    const { hlc } = this;
    const most = passedMs * SLEW;
    const epochMs = hlc.epochMs + Math.max(-most, Math.min(most, this.epochMs - hlc.epochMs));
    const apartMs = (from: number) => Math.abs(from - this.#heardEpochMs);
    this.#apartMaxMs += passedMs * QUIET;
    if (apartMs(epochMs) <= Math.max(this.#apartMaxMs, apartMs(hlc.epochMs))) hlc.epochMs = epochMs;
  }

  /**
   * How far another member's time lies ahead of ours. When the wall clock is ahead of ours as well, our machine slept or its clock was
   * corrected: our time goes forward as far as both prove.
   * @param maxMs - a smaller lead proves nothing.
   */
  aheadMs(time: HlcTime, nowMs: number, maxMs: number): number {
    const { hlc } = this;
    const aheadMs = hlc.aheadMs(time, nowMs);
    if (aheadMs <= maxMs || this.epochMs <= hlc.epochMs) return aheadMs;
    hlc.epochMs = Math.min(this.epochMs, hlc.epochMs + aheadMs);
    return hlc.aheadMs(time, nowMs);
  }
}
