/**
 * Times suspicions. A suspect has a timeout in which to refute, after which we declare it dead. The timeout shrinks as
 * other members independently confirm the suspicion, and refused connections cut it short. An isolated member waits
 * longer: its own link may be at fault.
 *
 * @source Lifeguard (2017) §III-B, suspicion timeouts; SWIM §4.2.
 */

import type { MemberId } from '../../base/member-id.js';
import type { Context, MemberLookup } from '../context.js';
import { log } from '../log.js';
import type { Members } from '../membership/members.js';
import { type MemberRow, stateUpdate } from '../membership/row.js';
import type { LocalHealth } from './local-health.js';
import type { Pings } from './pings.js';

/**
 * How long a transfer's progress postpones a suspect's death. Source: measured; TCP retransmissions pause for several
 * seconds.
 */
const SLOW_MS = 10_000;
/**
 * Progress is not authenticated, so it counts only this long after a packet or the suspicion's start. Source: 1 MiB
 * takes 66 s at 128 kbit/s.
 */
const UNPROVEN_MS_MAX = 90_000;

interface SuspicionContext extends Context {
  readonly health: LocalHealth;
  readonly pings: Pings;
  readonly paths: { readonly congestion: { stretch(id: MemberId): number } };
  readonly prober: { probeNow(row: MemberRow, evidence: 'closed'): void };
  readonly updates: { addState(row: MemberRow, by: MemberId): void };
  readonly members: MemberLookup & Pick<Members, 'hasAlivePeer' | 'mergeState'>;
}

interface Suspicion {
  startMs: number;
  minMs: number;
  /** The number of confirmations that reduces the timeout to `minMs`. */
  k: number;
  /** The first accuser, and the members that have confirmed the suspicion. */
  witnesses: Set<MemberId>;
  /** When a probe first found hard evidence: refused connections, both ours and the helpers'. */
  hardMs?: number;
  /**
   * Our own probe started it, and no helper has sent a nack about the suspect, so our packets may not be reaching
   * anyone.
   */
  isSilent?: boolean;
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
     * A leaf may need two of its ping intervals to notice, and several attempts to find a gateway. Source: simulation;
     * with 12 s, one in ten affected leaves was declared dead.
     */
    const LEAF_MS_MIN = 24_000;
    return Math.max(LEAF_MS_MIN, this.#shortestMs * this.context.timing.suspicionMaxMult);
  }

  /**
   * Starts or confirms a suspicion after our own probe has failed.
   * @param helpers - those that sent a nack. Each is a confirmation. Source: simulation; a silent member of 5 is
   * declared dead 0.5 s sooner.
   * @param evidence - a connection to the member also closed or failed.
   */
  suspect(row: MemberRow, helpers: readonly MemberId[], evidence: boolean): void {
    const { members, observer, self } = this.context;
    const isNew = row.state === 'alive';
    if (isNew) {
      observer?.found(row, { kind: evidence ? 'connection' : 'silence', helpers: helpers.length });
      members.mergeState(row, row.incarnation, 'suspect', self.id);
    } else this.confirm(row, self.id);
    const suspicion = this.#running.get(row.id);
    if (suspicion && (isNew || helpers.length > 0)) suspicion.isSilent = helpers.length === 0;
    for (const helper of helpers) this.confirm(row, helper, true);
    /**
     * A failed connection counts as one more witness. Source: simulation, 2 of 3 members go silent; both are dead after
     * 4 s, or 12 s without.
     */
    const EVIDENCE: MemberId = 'evidence';
    if (evidence) this.confirm(row, EVIDENCE, true);
  }

  /**
   * Sends a running suspicion to the helpers of a probe, whose pings pass it on. A suspect that we cannot reach may have
   * missed the gossip, and could then never refute.
   */
  tell(helpers: readonly MemberRow[], row: MemberRow): void {
    const { context } = this;
    const [accuser] = this.#running.get(row.id)?.witnesses ?? [];
    if (accuser)
      context.send(helpers, { type: 'news', from: context.self.id, news: [stateUpdate(row, accuser)] }, false);
  }

  /**
   * Declares a suspect dead when two probes, with a pause between them, find hard evidence. Source: simulation; a
   * killed member of 20 is dead after 0.7 s, or 2.4 s without this. Without the pause, a process that restarts within
   * 0.5 s is declared dead by all others.
   */
  refused(row: MemberRow, hard: boolean): void {
    const { context } = this;
    const suspicion = this.#running.get(row.id);
    if (!suspicion) return;
    /** The pause in probe intervals. Source: guess; half a second on a LAN, in which most processes restart. */
    const PAUSE = 0.6;
    const pauseMs = context.timing.probeIntervalMs * PAUSE;
    if (hard) {
      if (suspicion.hardMs === undefined || row.lastReceivedMs > suspicion.hardMs) suspicion.hardMs = context.nowMs;
      if (context.nowMs - suspicion.hardMs >= pauseMs) {
        this.#declare(row, 'refused');
        return;
      }
    }
    context.schedule(pauseMs, () => {
      if (this.#running.get(row.id) === suspicion) context.prober.probeNow(row, 'closed');
    });
  }

  /**
   * Called when a transfer to or from a member makes progress. A suspect then gets more time, because its link is only
   * slow and its refutation is queued behind the bytes in flight.
   */
  progressed(row: MemberRow): void {
    const { nowMs } = this.context;
    if (row.state !== 'suspect' || nowMs - Math.max(row.stateMs, row.lastReceivedMs) > UNPROVEN_MS_MAX) return;
    this.#slowUntilMs.set(row, nowMs + SLOW_MS);
  }

  /** Drops the suspicion of a member that was removed from the table. */
  end(id: MemberId): void {
    this.#running.delete(id);
  }

  /** Starts, restarts or ends a member's suspicion after its state or incarnation has changed. */
  stateChanged(row: MemberRow, by: MemberId): void {
    this.#running.delete(row.id);
    if (row.state !== 'suspect') return;
    // Only its gateway monitors a leaf, so no member can confirm. The leaf gets a fixed time to reach another gateway.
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

  /** The number of confirmations to expect: other native members that are alive, up to K. */
  #confirmers(): number {
    /** Independent confirmations that reduce the timeout to its minimum. Source: Lifeguard §III-B, K. */
    const CONFIRMATIONS = 3;
    let others = 0;
    for (const { state } of this.context.members.natives()) if (state === 'alive' && ++others === CONFIRMATIONS) break;
    return others;
  }

  /**
   * Adds an independent confirmation. This shortens the timeout, and gossips the suspicion again in the name of the new
   * witness.
   * @param quiet - count the confirmation locally, without gossiping it.
   */
  confirm(row: MemberRow, by: MemberId, quiet = false): void {
    const suspicion = this.#running.get(row.id);
    if (!suspicion || suspicion.witnesses.has(by) || suspicion.witnesses.size > suspicion.k) return;
    suspicion.witnesses.add(by);
    if (!quiet) this.context.updates.addState(row, by);
    this.#arm(row.id, suspicion);
  }

  /** The current deadline. It falls from the maximum to the minimum with the logarithm of the number of witnesses. */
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
    // The deadline has moved, or rounding made the timer fire early.
    if (nowMs < this.#endMs(suspicion)) this.#arm(id, suspicion);
    else if (
      // This process was paused. Source: simulation; without this, one of 10 members wakes and declares all others
      // dead.
      nowMs < pausedUntilMs ||
      (nowMs < health.offlineUntilMs && row.via !== self.id) ||
      // It has since sent a packet that cannot be a replay. Source: simulation, one of 16 is briefly muted; 68 false
      // deaths, or 73 without.
      row.lastReceivedMs > suspicion.startMs ||
      // Its refutation waits in the queue of a slow or congested link.
      nowMs < (this.#slowUntilMs.get(row) ?? 0) ||
      (stretch > 1 && nowMs < row.stateMs + suspicion.minMs * stretch) ||
      // Our own link is flapping, but we still receive packets. The suspicion can expire once the link works.
      (self.state === 'dead' && !health.isIsolated) ||
      // We are isolated, so our own link may be at fault. After twice the longest timeout, conclude that the others are
      // gone.
      (health.isIsolated &&
        members.hasAlivePeer &&
        !health.isAlone &&
        nowMs < row.stateMs + 2 * suspicion.minMs * timing.suspicionMaxMult)
    ) {
      // Restart the timeout, and ping the suspect so that it learns of the suspicion.
      suspicion.startMs = nowMs;
      // The suspect may have started while we were counted as dead. Then it does not know us, and only the datagram has
      // a return address.
      if (!row.via) pings.verify(row, undefined, ['reliable', 'datagram']);
      this.#arm(id, suspicion);
    } else this.#declare(row, 'timeout');
  }

  #declare(row: MemberRow, kind: 'refused' | 'timeout'): void {
    const { health, members, self } = this.context;
    this.context.count('deathsDeclared');
    health.declaredDead();
    this.context.observer?.found(row, { kind });
    // Every member times a leaf's suspicion itself, so only the leaf's own gateway gossips its death.
    const isOthersLeaf = row.via !== undefined && row.via !== self.id;
    // If our packets were lost, the suspect has had no time to refute, and confirmations may be echoes of our own
    // table. So we do not gossip this death. Members that did receive the suspicion time it themselves, and those that
    // compare tables with us start one.
    const isSilent = row.dialect === 'native' && this.#running.get(row.id)?.isSilent === true;
    members.mergeState(row, row.incarnation, 'dead', self.id, isOthersLeaf || isSilent);
  }

  /**
   * Restarts all suspicion timeouts, because our own link has failed. Source: simulation, one-way faults among 32
   * members, 8 runs; healthy members never declared each other dead, but did so 34 times without this.
   */
  restart(): void {
    for (const suspicion of this.#running.values()) suspicion.startMs = this.context.nowMs;
  }
}
