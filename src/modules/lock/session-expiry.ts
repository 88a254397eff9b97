/**
 * Finds expired sessions on the leader. It changes no state itself: each verdict is proposed as a log entry that
 * carries the session's call count, and any later call invalidates it. This makes late verdicts harmless, including
 * those from a former leader.
 */
import type { Command } from './commands.js';
import type { LockTable } from './table.js';

/**
 * A dead member's session ends after this fraction of its TTL without a call. The wait protects a member that was
 * wrongly declared dead and is still calling. Source: guess, above the keep-alive interval of a third.
 */
const DEAD = 1 / 2;
/** A verdict that had no effect is retried after this fraction of the TTL. Source: guess. */
const AGAIN = 1 / 4;

interface Activity {
  beats: number;
  atMs: number;
  /** The earliest time of the next verdict. */
  againMs: number;
}

export class SessionExpiry {
  readonly #table: LockTable;
  readonly #activity = new Map<number, Activity>();

  constructor(table: LockTable) {
    this.#table = table;
  }

  get size(): number {
    return this.#activity.size;
  }

  /** A command of this session was applied. */
  markReceived(session: number, nowMs: number): void {
    const beats = this.#table.beats(session);
    if (beats === undefined) this.#activity.delete(session);
    else if (this.#activity.get(session)?.beats !== beats) {
      this.#activity.set(session, { beats, atMs: nowMs, againMs: Number.NEGATIVE_INFINITY });
    }
  }

  /**
   * Checks all sessions. If a session made a call under another leader, its TTL restarts now.
   * @param isDead - whether a member is dead or has left.
   * @returns the verdicts to propose, and when to check again.
   */
  judge(nowMs: number, isDead: (member: string) => boolean): { verdicts: Command[]; wakeAtMs: number } {
    const verdicts: Command[] = [];
    let wakeAtMs = Number.POSITIVE_INFINITY;
    // A client may have replaced a session by a new one.
    for (const number of this.#activity.keys())
      if (this.#table.beats(number) === undefined) this.#activity.delete(number);
    for (const { number, member, ttlMs, ended } of this.#table.sessions()) {
      this.markReceived(number, nowMs);
      const activity = this.#activity.get(number) as Activity;
      const { beats, atMs } = activity;
      const endMs = !ended && isDead(member) ? atMs + ttlMs * DEAD : Number.POSITIVE_INFINITY;
      const dueMs = Math.max(Math.min(endMs, atMs + ttlMs), activity.againMs);
      if (nowMs >= dueMs) {
        verdicts.push({ type: nowMs >= atMs + ttlMs ? 'expire' : 'end', session: number, beats });
        activity.againMs = nowMs + ttlMs * AGAIN;
        wakeAtMs = Math.min(wakeAtMs, activity.againMs);
      } else wakeAtMs = Math.min(wakeAtMs, dueMs);
    }
    return { verdicts, wakeAtMs };
  }
}
