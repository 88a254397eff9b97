/**
 * Detects a service that is slow even when idle, or silent for as long, such as a remote login. Its results come
 * too late to raise the limit before browsers time out, so it gets all calls at once. If browsers still time out,
 * it lacks the capacity. The limit then applies until as many calls have succeeded, which ends the retry storm.
 */

/** A call that starts with fewer than this many running is not queued by the service. */
const IDLE_CALLS = 3;
/** With faster calls, the limit doubles often enough. A browser can wait this long and then for a call of 9 s. */
const SLOW_MS = 750;
/** A few browsers give up for unrelated reasons. Source: guess. */
const GIVEN_UP_MAX = 16;
/** A storm is also over after this long without a running call. Source: twice the longest pause of a browser. */
const QUIET_MS = 30_000;

export class SlowService {
  /** The start times of running calls that found the service idle. */
  readonly #probes = new Map<object, number>();
  #wasSlow = false;
  #givenUp = 0;
  #silentSinceMs = 0;

  takesAll(running: number, nowMs: number): boolean {
    if (this.#givenUp >= GIVEN_UP_MAX) return false;
    // A saturated database returns results steadily. After cached results, no probe may be running.
    this.#wasSlow ||= running >= IDLE_CALLS && nowMs - this.#silentSinceMs >= SLOW_MS;
    const [oldestMs = nowMs] = this.#probes.values();
    return this.#wasSlow || nowMs - oldestMs >= SLOW_MS;
  }

  started(call: object, others: number, nowMs: number): void {
    if (others === 0 && nowMs - this.#silentSinceMs > QUIET_MS) this.#givenUp = 0;
    if (others === 0) [this.#wasSlow, this.#silentSinceMs] = [false, nowMs];
    if (others < IDLE_CALLS) this.#probes.set(call, nowMs);
  }

  gaveUp(): void {
    this.#givenUp++;
  }

  ended(call: object, tookMs: number, isGood: boolean, nowMs: number): void {
    this.#silentSinceMs = nowMs;
    if (this.#probes.delete(call)) this.#wasSlow = tookMs >= SLOW_MS;
    if (isGood && this.#givenUp > 0) this.#givenUp--;
  }
}
