/**
 * Recognizes a service that is slow even when it is idle, such as a remote login. Its results come too late to raise
 * a limit before the browsers give up, so it gets all calls at once. If browsers give up on those, it lacks the
 * capacity. The limit then applies until as many calls have succeeded, which is when their storm is over.
 */

/** A call that starts beside fewer than this many has not waited in the service's own queue. */
const IDLE_CALLS = 3;
/** With faster calls, the limit doubles often enough. */
const SLOW_MS = 1000;
/** A few browsers give up for reasons of their own. Source: guess. */
const GIVEN_UP_MAX = 16;
/** A storm is also over after this long without a call. Source: twice the longest pause of a browser. */
const QUIET_MS = 30_000;

export class SlowService {
  /** When each running call started that found the service idle. */
  readonly #probes = new Map<object, number>();
  #wasSlow = false;
  #givenUp = 0;
  #startedMs = 0;

  takesAll(nowMs: number): boolean {
    const [oldestMs = nowMs] = this.#probes.values();
    return this.#givenUp < GIVEN_UP_MAX && (this.#wasSlow || nowMs - oldestMs >= SLOW_MS);
  }

  started(call: object, others: number, nowMs: number): void {
    if (nowMs - this.#startedMs > QUIET_MS) this.#givenUp = 0;
    this.#startedMs = nowMs;
    if (others === 0) this.#wasSlow = false;
    if (others < IDLE_CALLS) this.#probes.set(call, nowMs);
  }

  gaveUp(): void {
    this.#givenUp++;
  }

  ended(call: object, tookMs: number, isGood: boolean): void {
    if (this.#probes.delete(call)) this.#wasSlow = tookMs >= SLOW_MS;
    if (isGood && this.#givenUp > 0) this.#givenUp--;
  }
}
