/**
 * Session expiry: finds the sessions whose time is over, at the voter that leads. It changes nothing itself. Each
 * verdict becomes a command in the log, with the number of the session's last call. A later call makes the verdict
 * void. So a late verdict does no harm, nor does one from a voter that no longer leads.
 */
import type { Command } from './commands.js';
import type { LockTable } from './table.js';

/**
 * The session of a dead member ends after this part of its time without a call. A member that is still heard may be
 * alive, although the cluster believes that it is dead. Source: guess, above the third of a session's time after which
 * a client calls.
 */
const DEAD = 1 / 2;
/** A verdict without an effect is repeated after this part of the session's time. Source: guess. */
const AGAIN = 1 / 4;

interface Heard {
  beats: number;
  atMs: number;
  /** The earliest time of the next verdict. */
  againMs: number;
}

export class SessionExpiry {
  readonly #table: LockTable;
  readonly #heard = new Map<number, Heard>();

  constructor(table: LockTable) {
    this.#table = table;
  }

  /** The number of sessions that are watched. */
  get size(): number {
    return this.#heard.size;
  }

  /** A command of this session was applied. */
  heard(session: number, nowMs: number): void {
    const beats = this.#table.beats(session);
    if (beats === undefined) this.#heard.delete(session);
    else if (this.#heard.get(session)?.beats !== beats) {
      this.#heard.set(session, { beats, atMs: nowMs, againMs: Number.NEGATIVE_INFINITY });
    }
  }

  /**
   * Checks all sessions. When another voter has led meanwhile and has heard a session, its time starts again now.
   * @param isDead - whether a member is dead or has left.
   * @returns the verdicts to propose, and when to check again.
   */
  judge(nowMs: number, isDead: (member: string) => boolean): { verdicts: Command[]; wakeAtMs: number } {
    const verdicts: Command[] = [];
    let wakeAtMs = Number.POSITIVE_INFINITY;
    // A client may have replaced a session by a new one.
    for (const number of this.#heard.keys()) if (this.#table.beats(number) === undefined) this.#heard.delete(number);
    for (const { number, member, ttlMs, ended } of this.#table.sessions()) {
      this.heard(number, nowMs);
      const heard = this.#heard.get(number) as Heard;
      const { beats, atMs } = heard;
      const endMs = !ended && isDead(member) ? atMs + ttlMs * DEAD : Number.POSITIVE_INFINITY;
      const dueMs = Math.max(Math.min(endMs, atMs + ttlMs), heard.againMs);
      if (nowMs >= dueMs) {
        verdicts.push({ type: nowMs >= atMs + ttlMs ? 'expire' : 'end', session: number, beats });
        heard.againMs = nowMs + ttlMs * AGAIN;
        wakeAtMs = Math.min(wakeAtMs, heard.againMs);
      } else wakeAtMs = Math.min(wakeAtMs, dueMs);
    }
    return { verdicts, wakeAtMs };
  }
}
