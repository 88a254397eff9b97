/** The clock of a test cluster, whose members share one event loop and exchange messages in microtasks. */
import { isolate } from '../base/async-context.js';
import { type Clock, DELAY_MS_MAX, plainClock } from '../base/clock.js';
import { PLATFORM_CLOCK, unixMs } from '../base/io-clock.js';
import { EventQueue, type Scheduled } from './event-queue.js';
import { realTurn } from './real-turn.js';

/** Time stops when a timer is this late. Source: guess, below a probe's timeout. */
const LATE_MS_MAX = 200;
/** The protocol's timestamps count from 2025, and members tolerate two minutes of difference. */
const EARLIEST_MS = Date.UTC(2025, 0, 1) - 120_000;
/** Replaces an earlier date. It is a Thursday, as is the day on which mock timers start. */
const SUBSTITUTE_MS = Date.UTC(2026, 0, 1);
const WEEK_MS = 7 * 24 * 3_600_000;
/** `Date` counts whole milliseconds, so the platform's `epochMs` seems to fall by less than this. */
const JITTER_MS = 2;
/** How often `advance` waits for real work after a timer, because traffic may never end. Source: eight round trips. */
const WAITS_MAX = 32;

interface Timer {
  /** When it is due, in the members' time. That falls for a lock's timer while their time stops. */
  dueMs(): number;
  /** Its earliest place in the queue. */
  atMs: number;
  readonly run: () => void;
  /** Runs the timer while time flows by itself. */
  readonly platform: Clock;
  disarm?: (() => void) | undefined;
}

/**
 * Time that follows the platform's, whether real or fake, and that a test can advance. The members' monotonic time stops
 * while the event loop is blocked. Otherwise many members on a slow machine would time out on each other, and their
 * retries would block the event loop permanently. The date does not stop.
 */
export class SharedTime {
  /** For members and clients. It yields without timers, so messages arrive while fake timers are paused. */
  readonly clock = this.#createClock(plainClock(), () => 0);
  /**
   * For locks and quorums. Like their usual clock, it never stops, so a stalled holder loses its lock. Nor does it round
   * delays up, which fake timers would notice.
   */
  readonly leaseClock = this.#createClock(PLATFORM_CLOCK, () => this.#stoppedMs);
  /** How long the members' time has stopped in total. */
  #stoppedMs = 0;
  /** The keys of the timers by deadline. A finished or cancelled one is removed only when it reaches the front. */
  readonly #queue = new EventQueue();
  readonly #pending = new Map<Scheduled, Timer>();
  #lastEpochMs = PLATFORM_CLOCK.epochMs;
  /** Added to the platform's `now()` and `epochMs`. */
  #offset = { nowMs: 0, epochMs: 0 };
  /** The time during `advance`, which ignores the platform's, so that the machine's speed does not matter. */
  #held: { nowMs: number; epochMs: number } | undefined;
  #advancing: Promise<unknown> = Promise.resolve();

  /** @param work - returns the real work that must end before `advance` moves the time. */
  constructor(private readonly work: () => Promise<unknown>[]) {}

  /** Moves a date that is too early for the protocol forward by whole weeks. */
  skipEarlyDate(): void {
    const wallMs = unixMs(this.clock);
    const time = this.#held ?? this.#offset;
    if (wallMs < EARLIEST_MS) time.epochMs += Math.round((SUBSTITUTE_MS - wallMs) / WEEK_MS) * WEEK_MS;
  }

  /** Runs the timers of the next `ms` in order, each with its promises. Overlapping calls run one after the other. */
  advance(ms: number): Promise<void> {
    const advanced = this.#advancing.then(() => isolate(() => this.#advance(ms)));
    this.#advancing = advanced.catch(ignore);
    return advanced;
  }

  async #advance(ms: number): Promise<void> {
    // In whole milliseconds, so that advancing exactly to a deadline reaches it.
    const held = { nowMs: Math.ceil(this.#now()), epochMs: Math.ceil(this.#epochMs()) };
    const endMs = held.nowMs + ms;
    this.#held = held;
    for (const [key, timer] of this.#pending) {
      disarm(timer);
      const atMs = Math.max(held.nowMs, timer.dueMs());
      if (atMs >= timer.atMs) continue;
      timer.atMs = atMs;
      this.#queue.add(atMs, key);
    }
    try {
      await this.#settle();
      while (this.#nextMs() <= endMs) {
        held.nowMs = Math.min(endMs, Math.max(held.nowMs, Math.ceil(this.#nextMs())));
        isolate(() => this.#fire(this.#queue.take() as Scheduled));
        await this.#settle();
      }
      held.nowMs = endMs;
    } finally {
      this.#held = undefined;
      this.#offset = { nowMs: held.nowMs - PLATFORM_CLOCK.now(), epochMs: held.epochMs - this.#platformEpochMs() };
      for (const [key, timer] of this.#pending) this.#arm(key, timer, Math.max(0, timer.atMs - held.nowMs));
    }
  }

  async #settle(): Promise<void> {
    await realTurn();
    for (let waits = 0; waits < WAITS_MAX; waits++) {
      const work = this.work();
      if (work.length === 0) return;
      await Promise.allSettled(work);
      await realTurn();
    }
  }

  /** @param leadMs - how far its monotonic time is ahead of the members'. */
  #createClock(platform: Clock, leadMs: () => number): Clock {
    const epochMs = () => this.#epochMs() - leadMs();
    return {
      get epochMs() {
        return epochMs();
      },
      now: () => this.#now() + leadMs(),
      schedule: (delayMs, run) => this.#schedule(platform, leadMs, delayMs, run),
      afterTurn: (run) => void Promise.resolve().then(run),
      hasMicrotaskTurns: true,
    };
  }

  #epochMs(): number {
    return this.#held?.epochMs ?? this.#platformEpochMs() + this.#offset.epochMs;
  }

  #platformEpochMs(): number {
    const { epochMs } = PLATFORM_CLOCK;
    if (epochMs > this.#lastEpochMs || epochMs <= this.#lastEpochMs - JITTER_MS) this.#lastEpochMs = epochMs;
    return this.#lastEpochMs;
  }

  #now(): number {
    if (this.#held) return this.#held.nowMs;
    const nowMs = PLATFORM_CLOCK.now() + this.#offset.nowMs;
    const limitMs = this.#nextMs() + LATE_MS_MAX;
    const stoppedMs = Math.max(0, nowMs - limitMs);
    this.#stoppedMs += stoppedMs;
    this.#offset.nowMs -= stoppedMs;
    this.#offset.epochMs += stoppedMs;
    return Math.min(nowMs, limitMs);
  }

  #nextMs(): number {
    const queue = this.#queue;
    while (queue.first && !this.#pending.has(queue.first)) queue.take();
    return queue.nextMs;
  }

  #schedule(platform: Clock, leadMs: () => number, delayMs: number, run: () => void): () => void {
    // Without a minimum, a timer that keeps setting itself would never let `advance` end.
    const atMs = this.#now() + Math.max(this.#held ? 1 : 0, delayMs);
    const startLeadMs = leadMs();
    const timer: Timer = { atMs, dueMs: () => atMs - (leadMs() - startLeadMs), run, platform };
    const key = { happen: ignore };
    this.#queue.add(timer.atMs, key);
    this.#pending.set(key, timer);
    if (!this.#held) this.#arm(key, timer, delayMs);
    return () => {
      if (this.#pending.delete(key)) disarm(timer);
    };
  }

  #arm(key: Scheduled, timer: Timer, delayMs: number): void {
    timer.disarm = timer.platform.schedule(Math.min(delayMs, DELAY_MS_MAX), () => this.#fire(key));
  }

  #fire(key: Scheduled): void {
    const run = this.#pending.get(key)?.run;
    this.#pending.delete(key);
    run?.();
  }
}

function disarm(timer: Timer): void {
  timer.disarm?.();
  timer.disarm = undefined;
}

/** Not a closure, which would retain the data of a cancelled timer for as long as it is queued. */
function ignore(): void {}
