/**
 * The latest firing of each schedule, replicated beside the lock table.
 *
 * Voters of released versions ignore these commands. So the commands never change sessions, locks
 * or tokens, which must stay equal on all voters.
 */
import type { FireAnswer, FireCommand, FiringRecord, FiringsState } from './commands.js';

/** The schedules that are remembered. A snapshot of that many takes at most 0.6 MB. */
const SCHEDULES_MAX = 1000;

export class Firings {
  readonly #latest = new Map<string, FiringRecord>();
  /** Firings up to this time may have run without a record here. */
  #unknownUntilMs = 0;

  /** Gives a firing to the first client that asks. That client may repeat the command. */
  fire({ schedule, atMs, key, confirms }: FireCommand): FireAnswer {
    const latest = this.#latest.get(schedule);
    if (latest && atMs < latest.firstMs) return { type: 'fired', outcome: 'skipped' };
    if (latest && atMs <= latest.atMs && (atMs < latest.atMs || key !== latest.key))
      return { type: 'fired', outcome: 'taken' };
    if (atMs <= this.#unknownUntilMs) return { type: 'fired', outcome: 'skipped' };
    const previousMs = latest?.confirms && latest.atMs < atMs ? latest.atMs : (latest?.previousMs ?? atMs - 1);
    this.#latest.set(schedule, {
      atMs,
      key,
      firstMs: latest?.firstMs ?? atMs,
      previousMs,
      confirms: confirms === true || (latest?.atMs === atMs && latest.confirms),
    });
    if (this.#latest.size > SCHEDULES_MAX) this.#dropOldest();
    return { type: 'fired', outcome: 'yours', previousMs };
  }

  #dropOldest(): void {
    const [schedule, { atMs }] = [...this.#latest].reduce((a, b) => (b[1].atMs < a[1].atMs ? b : a));
    this.#latest.delete(schedule);
    this.skipUntil(atMs);
  }

  /** Refuses all firings up to a time, because records of them may be lost. */
  skipUntil(atMs: number): void {
    this.#unknownUntilMs = Math.max(this.#unknownUntilMs, Math.floor(atMs));
  }

  /** `isPending`: the client that took the firing has not confirmed it yet. */
  latest(schedule: string): { atMs: number | null; firstMs: number | null; isPending: boolean } {
    const latest = this.#latest.get(schedule);
    return { atMs: latest?.atMs ?? null, firstMs: latest?.firstMs ?? null, isPending: latest?.confirms === false };
  }

  snapshot(): FiringsState {
    const latest = Array.from(this.#latest, ([schedule, firing]) => ({ schedule, ...firing }));
    return { unknownUntilMs: this.#unknownUntilMs, latest };
  }

  restore({ unknownUntilMs, latest }: FiringsState): void {
    this.#unknownUntilMs = unknownUntilMs;
    this.#latest.clear();
    for (const { schedule, atMs, key, confirms, firstMs, previousMs } of latest)
      this.#latest.set(schedule, { atMs, key, confirms: confirms === true, firstMs, previousMs });
  }
}
