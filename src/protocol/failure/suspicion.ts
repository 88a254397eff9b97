/**
 * Suspicion: the time between silence and the verdict that a member is dead. It shrinks as independent members confirm it. A refutation
 * ends it, and hard evidence found twice cuts it short. An isolated member gives no verdict for a while: its own link may be at fault.
 *
 * @source Lifeguard (2017) §III-B, suspicion timeouts; SWIM §4.2.
 */

import type { MemberId } from '../../base/member-id.js';
import type { Context, MemberLookup } from '../context.js';
import { log } from '../log.js';
import type { Members } from '../membership/members.js';
import type { MemberRow } from '../membership/row.js';
import type { LocalHealth } from './local-health.js';
import type { Pings } from './pings.js';

/** A verdict waits this long after progress on a slow link. Source: measured; TCP's retransmissions pause for several seconds. */
const SLOW_MS = 10_000;
/** The cipher does not cover progress, so it counts only this long after a packet. Source: 1 MiB takes 66 s at 128 kbit/s. */
const UNPROVEN_MS_MAX = 90_000;

interface SuspicionContext extends Context {
  readonly health: LocalHealth;
  readonly pings: Pings;
  readonly paths: { readonly congestion: { stretch(id: MemberId): number } };
  readonly prober: { ask(row: MemberRow, evidence: 'closed'): void };
  readonly news: { addState(row: MemberRow, by: MemberId): void };
  readonly members: MemberLookup & Pick<Members, 'hasAlivePeer' | 'mergeState'>;
}

interface Suspicion {
  startMs: number;
  minMs: number;
  /** Confirmations after which the minimum is reached. */
  k: number;
  witnesses: Set<MemberId>;
  /** When hard evidence was first found. */
  hardMs?: number;
}

export class SuspicionTable {
  readonly #running = new Map<MemberId, Suspicion>();
  readonly #slowUntilMs = new WeakMap<MemberRow, number>();

  constructor(private readonly context: SuspicionContext) {}

  get size(): number {
    return this.#running.size;
  }

  get #shortestMs(): number {
    const { members, timing } = this.context;
    return timing.suspicionMult * Math.max(1, log(members.peerCount + 1)) * timing.probeIntervalMs;
  }

  /** How long a leaf may take to reach another gateway: as long as an unconfirmed suspicion, or longer. */
  get #leafMs(): number {
    /**
     * A leaf may notice only after two of its ping intervals, and dial in vain before it finds a gateway. Source: simulation; with
     * 12 s, one in ten leaves in trouble was declared dead.
     */
    const LEAF_MS_MIN = 24_000;
    return Math.max(LEAF_MS_MIN, this.#shortestMs * this.context.timing.suspicionMaxMult);
  }

  /**
   * We ourselves found a member silent.
   * @param helpers - they pinged it for us, and found the same. Source: simulation; a silent one of 5 members is dead 0.5 s sooner by them.
   * @param evidence - there was evidence beside silence.
   */
  suspect(row: MemberRow, helpers: readonly MemberId[], evidence: boolean): void {
    const { members, observer, self } = this.context;
    if (row.state === 'alive') {
      observer?.found(row, { kind: evidence ? 'connection' : 'silence', helpers: helpers.length });
      members.mergeState(row, row.incarnation, 'suspect', self.id);
    } else this.confirm(row, self.id);
    for (const helper of helpers) this.confirm(row, helper, true);
    /** A refused dial or a closed connection. Source: simulation, 2 of 3 members go silent; both are dead after 4 s, without it 12 s. */
    const EVIDENCE: MemberId = 'evidence';
    if (evidence) this.confirm(row, EVIDENCE, true);
  }

  /**
   * A suspect refuses connections: a verdict when that is found twice, with a pause. Source: simulation; a killed one of 20 members is dead
   * after 0.7 s, without this 2.4 s. Without the pause all others declare a process dead that starts again within 0.5 s.
   */
  refused(row: MemberRow, hard: boolean): void {
    const { context } = this;
    const suspicion = this.#running.get(row.id);
    if (!suspicion) return;
    /** The pause in probe intervals. Source: guess, half a second in LAN, within which most processes are back. */
    const PAUSE = 0.6;
    const pauseMs = context.timing.probeIntervalMs * PAUSE;
    if (hard) {
      if (suspicion.hardMs === undefined || row.heardMs > suspicion.hardMs) suspicion.hardMs = context.nowMs;
      if (context.nowMs - suspicion.hardMs >= pauseMs) {
        this.#declare(row, 'refused');
        return;
      }
    }
    context.schedule(pauseMs, () => {
      if (this.#running.get(row.id) === suspicion) context.prober.ask(row, 'closed');
    });
  }

  /**
   * A transfer to or from a member advances. If it is a suspect, the link has become slow, and its
   * refutation waits behind the bytes in flight.
   */
  progressed(row: MemberRow): void {
    const { nowMs } = this.context;
    if (row.state !== 'suspect' || nowMs - Math.max(row.stateMs, row.heardMs) > UNPROVEN_MS_MAX) return;
    this.#slowUntilMs.set(row, nowMs + SLOW_MS);
  }

  /** The member is not in the table any more. */
  end(id: MemberId): void {
    this.#running.delete(id);
  }

  /** A row's `(incarnation, state)` changed: starts, restarts or ends its suspicion. */
  stateChanged(row: MemberRow, by: MemberId): void {
    this.#running.delete(row.id);
    if (row.state !== 'suspect') return;
    // Only its gateway watches a leaf, so nobody can confirm; the leaf has time to reach another gateway.
    const minMs = row.via ? this.#leafMs : this.#shortestMs;
    const suspicion: Suspicion = {
      startMs: this.context.nowMs,
      minMs,
      k: row.via ? 0 : this.#confirmers(),
      witnesses: new Set([by]),
    };
    this.#running.set(row.id, suspicion);
    this.#arm(row.id, suspicion);
  }

  /** Counts who can confirm: other members of our own kind that are not suspects themselves. */
  #confirmers(): number {
    /** Independent confirmations after which a suspicion has shrunk to its minimum. Source: Lifeguard §III-B, K. */
    const CONFIRMATIONS = 3;
    let others = 0;
    for (const { state } of this.context.members.natives()) if (state === 'alive' && ++others === CONFIRMATIONS) break;
    return others;
  }

  /**
   * One more independent witness: the suspicion gets shorter, and its news travels once more under the name of the witness.
   * @param quiet - the witness is known to us alone: the others get no news of it.
   */
  confirm(row: MemberRow, by: MemberId, quiet = false): void {
    const suspicion = this.#running.get(row.id);
    if (!suspicion || suspicion.witnesses.has(by) || suspicion.witnesses.size > suspicion.k) return;
    suspicion.witnesses.add(by);
    if (!quiet) this.context.news.addState(row, by);
    this.#arm(row.id, suspicion);
  }

  /** When the suspicion ends with a verdict, unless more witnesses or a sign of life change that. */
  #endMs({ k, minMs, startMs, witnesses }: Suspicion): number {
    const part = k > 0 ? log(witnesses.size, k + 1) : 1;
    const maxMs = minMs * this.context.timing.suspicionMaxMult;
    return startMs + (maxMs - part * (maxMs - minMs));
  }

  #arm(id: MemberId, suspicion: Suspicion): void {
    this.context.schedule(this.#endMs(suspicion) - this.context.nowMs, () => this.#deadline(id, suspicion));
  }

  #deadline(id: MemberId, suspicion: Suspicion): void {
    const { health, members, nowMs, paths, pausedUntilMs, pings, self, timing } = this.context;
    const row = members.get(id);
    if (this.#running.get(id) !== suspicion || !row) return;
    const stretch = row.via ? 1 : paths.congestion.stretch(id);
    // The deadline has moved, or the timer came a rounding step early.
    if (nowMs < this.#endMs(suspicion)) this.#arm(id, suspicion);
    else if (
      // Our process stood still. Source: simulation; one of 10 members wakes and declares nobody dead, and without this all others.
      nowMs < pausedUntilMs ||
      // The suspect has sent something since. Source: simulation; where one of 16 is not heard for a while, 68 false deaths, 73 without this.
      row.heardMs > suspicion.startMs ||
      // Its refutation waits in the queue of a slow or congested link.
      nowMs < (this.#slowUntilMs.get(row) ?? 0) ||
      (stretch > 1 && nowMs < row.stateMs + suspicion.minMs * stretch) ||
      // Our own link fails again and again, but we hear others: they will tell us if this member is dead.
      (self.state === 'dead' && !health.isIsolated) ||
      // Our own link may be at fault. If that goes on for long, the others are gone.
      (health.isIsolated &&
        members.hasAlivePeer &&
        !health.isAlone &&
        nowMs < row.stateMs + 2 * suspicion.minMs * timing.suspicionMaxMult)
    ) {
      // Postpone the verdict, and tell the suspect.
      suspicion.startMs = nowMs;
      // The suspect may have started while we were counted as dead. Then it does not know us, and only the datagram reaches it.
      if (!row.via) pings.verify(row, undefined, ['reliable', 'datagram']);
      this.#arm(id, suspicion);
    } else this.#declare(row, 'timeout');
  }

  #declare(row: MemberRow, kind: 'refused' | 'timeout'): void {
    const { health, members, self } = this.context;
    this.context.count('deathsDeclared');
    health.declaredDead();
    this.context.observer?.found(row, { kind });
    // Every member times the suspicion of a leaf itself, so we do not gossip the death. Only the leaf's own gateway gossips its verdict.
    members.mergeState(row, row.incarnation, 'dead', self.id, row.via !== undefined && row.via !== self.id);
  }

  /**
   * Our own link failed: each suspect gets its whole time once more. Source: simulation, one-way faults among 32 members, 8 runs: without
   * this, healthy members took each other for dead 34 times, and with it never.
   */
  restart(): void {
    for (const suspicion of this.#running.values()) suspicion.startMs = this.context.nowMs;
  }
}
