/**
 * Recognizes a service that is slow even when it is idle, or silent for as long, such as a remote login. Its results
 * come too late to raise a limit before the browsers give up, so it gets all calls at once. If browsers give up on
 * those, it lacks the capacity. The limit then applies until as many calls have succeeded, when their storm is over.
 */

/** A call that starts beside fewer than this many has not waited in the service's own queue. */
const IDLE_CALLS = 3;
/** With faster calls, the limit doubles often enough. A browser can wait this long and then for a call of 9 s. */
const SLOW_MS = 750;
/** A few browsers give up for reasons of their own. Source: guess. */
const GIVEN_UP_MAX = 16;
/** A storm is also over after this long without a running call. Source: twice the longest pause of a browser. */
const QUIET_MS = 30_000;

export class SlowService {
  /** When each running call started that found the service idle. */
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
