/**
 * One probe of a member: a ping; then the same question through k helpers and by the reliable carrier; then suspicion.
 *
 * When a connection to the target is refused, the helpers are asked at once to connect as well. If two are refused too and no
 * ack arrives, the evidence is hard. Source: simulation; a killed one of 20 members is suspected after 0.09 s, without this 0.9 s.
 *
 * @source SWIM §3.1 (indirect probes); Lifeguard §III-A (nacks, local health); memberlist (the reliable fallback ping). Evidence
 *   is ours.
 */

import type { MemberId } from '../../base/member-id.js';
import type { Context } from '../context.js';
import { isActive, type MemberRow } from '../membership/row.js';
import type { LocalHealth } from './local-health.js';
import { type PendingAck, type PingContext, type Pings, REFUSED_WAIT } from './pings.js';
import type { SuspicionTable } from './suspicion.js';

/**
 * Evidence against a member, beside its silence. `closed`: the member closed its connection, so we try a new one. `failed`: the reliable
 * carrier could not reach it. `refused`: nobody listens at its address.
 */
type Evidence = 'closed' | 'failed' | 'refused';

interface ProbeContext extends Context {
  readonly health: LocalHealth;
  readonly pings: Pings;
  readonly goRules: PingContext['goRules'];
  /** Hears that a member did not ack the first ping, a datagram, in time, or acked only that of a helper. */
  readonly paths: { doubt(row: MemberRow, carrier: 'datagram' | 'any'): void };
  readonly suspicion: Pick<SuspicionTable, 'suspect' | 'refused'>;
}

/** The open probes of a member, one at a time for each target. */
export class Prober {
  /** Open rounds, and those that ended a moment ago. */
  readonly #rounds = new Set<ProbeRound>();

  constructor(private readonly context: ProbeContext) {}

  /**
   * Probes a member now, whatever its turn.
   * @param evidence - found when we ourselves wanted something of the member; absent: it is the member's turn.
   */
  ask(row: MemberRow, evidence?: Evidence): void {
    const { context } = this;
    if (!isActive(row) || !context.pings.canPing(row)) return;
    let answered = false;
    for (const round of this.#rounds) {
      if (round.keptUntilMs <= context.nowMs) {
        this.#rounds.delete(round);
        context.pings.end(round.seq, round);
      } else if (round.row.id !== row.id) continue;
      else if (round.state !== 'open') answered ||= round.evidence && round.state === 'answered';
      else {
        if (evidence === 'closed' && !round.evidence) round.connect();
        if (evidence) round.unsent(evidence === 'refused');
        return;
      }
    }
    if (evidence) context.count('evidence');
    const round = new ProbeRound(context, row, evidence !== undefined);
    this.#rounds.add(round);
    round.start(answered && evidence ? 'failed' : evidence);
  }
}

class ProbeRound implements PendingAck {
  readonly seq: number;
  readonly #startMs: number;
  #helpers: readonly MemberRow[] = [];
  /** Helpers that could not reach the target either, and those of them whose connections were refused. */
  readonly #nacked: MemberId[] = [];
  readonly #refusedHelpers: MemberId[] = [];
  /** From this time on a refused connection of ours counts. Until then an ack may be under way. */
  #refusedMs: number | undefined;
  #askHelpers: object | undefined;
  /** The first ping, a datagram, got no ack in time. */
  #late = false;
  /**
   * An ended round is kept for a while. After a failure a late ack still shows that the target lives. After an ack, more evidence of the same
   * kind dials no more. Source: simulation; where connections break twice a second, 171 frames are sent, and 513 without this.
   */
  state: 'open' | 'answered' | 'failed' = 'open';
  keptUntilMs = Number.POSITIVE_INFINITY;

  /** @param evidence - there is evidence beside silence. */
  constructor(
    private readonly context: ProbeContext,
    readonly row: MemberRow,
    public evidence: boolean,
  ) {
    this.#startMs = context.nowMs;
    this.seq = context.pings.add(this, false);
  }

  start(evidence: Evidence | undefined): void {
    const { context, row } = this;
    const stretch = 1 + context.health.score;
    const timeoutMs = context.timing.probeTimeoutMs * stretch;
    context.count('probes');
    if (row.dialect === 'native') {
      context.pings.send(row, this.seq, false);
      if (evidence === 'refused') this.#refused();
      else if (evidence === 'closed') this.connect();
      this.#askHelpers = context.schedule(timeoutMs, () => this.#timedOut());
    } else {
      context.goRules?.ping(row, timeoutMs, (alive) => {
        if (alive) this.#end(true);
        else this.#timedOut();
      });
    }
    context.schedule(context.timing.probeIntervalMs * stretch, () => this.#end(false));
  }

  /** Pings by the reliable carrier, which may find that nobody listens. */
  connect(): void {
    if (this.row.dialect === 'native') this.context.pings.send(this.row, this.seq, true);
  }

  acked(from: MemberId): boolean {
    const { context, row } = this;
    const isTarget = from === row.id;
    if (!isTarget && !this.#isHelper(from)) return false;
    if (isTarget || this.state !== 'open') context.members.heard(row.id);
    if (this.state === 'open') {
      if (this.#late) context.paths.doubt(row, isTarget ? 'datagram' : 'any');
      this.#end(true);
    } else {
      context.count('lateAcks');
      context.pings.end(this.seq, this);
    }
    return true;
  }

  nacked(from: MemberId, refused: boolean): void {
    if (!this.#isHelper(from)) return;
    add(this.#nacked, from);
    if (!refused) return;
    add(this.#refusedHelpers, from);
    this.#endIfRefused();
  }

  #isHelper(id: MemberId): boolean {
    return this.#helpers.some((helper) => helper.id === id);
  }

  unsent(refused: boolean): boolean {
    if (this.state !== 'open') return false;
    this.evidence = true;
    if (refused) this.#refused();
    return true;
  }

  /** No ack arrived in time: asks helpers, and tries the reliable carrier. */
  #timedOut(): void {
    if (this.state !== 'open' || this.#helpers.length > 0) return;
    this.#late = true;
    this.context.health.unansweredMs = this.context.nowMs;
    this.#askOthers(false);
    if (!this.evidence) this.connect();
  }

  /** @param dial - the helpers are to connect as well. */
  #askOthers(dial: boolean): void {
    const { context, row } = this;
    context.count('indirectProbes');
    // A new process at the target's address acks the target's pings, which would look like a helper's ack.
    const fits = (other: MemberRow) =>
      other.state === 'alive' && other.address !== row.address && (row.dialect === 'native' || other.bilingual);
    if (this.#helpers.length === 0)
      this.#helpers = context.random.sample(context.members.natives(), context.timing.indirectProbes, fits);
    const packet = { type: 'ping-req', seq: this.seq, from: context.self.id, target: row.id, dial } as const;
    context.send(this.#helpers, packet, false);
  }

  /** Nobody listens at the target's address. Helpers look as well; an ack that is under way has a moment left. */
  #refused(): void {
    if (this.#refusedMs !== undefined) return;
    const waitMs = this.context.timing.probeTimeoutMs * REFUSED_WAIT;
    this.#refusedMs = this.context.nowMs + waitMs;
    this.#askOthers(true);
    this.context.schedule(waitMs, () => this.#endIfRefused());
  }

  /** Ends early when the target refused connections of ours and of the helpers. */
  #endIfRefused(): void {
    if (this.context.nowMs >= (this.#refusedMs ?? Number.POSITIVE_INFINITY) && this.#isHard) this.#end(false);
  }

  /** Whether three members were refused, or all there are. A member that is alone with the target has nobody to ask. */
  get #isHard(): boolean {
    if (this.#refusedMs === undefined || this.#refusedHelpers.length < Math.min(2, this.#helpers.length)) return false;
    return this.#helpers.length > 0 || this.context.members.natives().length <= 1;
  }

  #end(alive: boolean): void {
    if (this.state !== 'open') return;
    const { context, row } = this;
    const { health, nowMs, suspicion } = context;
    // This timer would wake an idle member for nothing.
    context.timers.cancel(this.#askHelpers);
    // Any new packet from the target proves that it lives. Source: simulation, 30 % loss; Go peers are suspected 41 times, 78 without this.
    this.state = alive || row.heardMs > this.#startMs ? 'answered' : 'failed';
    this.keptUntilMs = nowMs + context.timing.probeIntervalMs * 2;
    if (this.state === 'answered') {
      // When a link is back, all probes that evidence began are answered at once. Source: simulation; a member whose link comes and goes dies 2
      // times, and up to 4 times when these answers count.
      if (this.evidence) return;
      // While we are dead, a late answer says nothing: the link may still come and go. Source: simulation, 96 such links; when it counts for us, 2
      // members die more than 3 times before they stay dead. When it counts against us, one of 7 that lose 14 % of their packets stays dead for
      // minutes.
      health.adjust(this.#late && context.self.state === 'dead' ? 0 : -1);
      return;
    }
    // Our process stood still: the silence proves nothing.
    if (nowMs < context.pausedUntilMs) return;
    context.count('probesFailed');
    if (!isActive(row)) return;
    if (context.self.state === 'dead') {
      // Our own link still fails, unless nobody listens there. Source: simulation, the same; without this such a member dies up to 6 times.
      if (this.#refusedMs === undefined) health.adjust(Number.POSITIVE_INFINITY);
    } else if (row.state === 'alive' && !this.evidence) {
      // The silence of a suspect, or of a member that refused a connection, says nothing about our own health.
      health.adjust(this.#helpers.length > 0 ? this.#helpers.length - this.#nacked.length : 1);
    }
    suspicion.suspect(row, this.#nacked, this.evidence);
    if (this.#refusedMs !== undefined) suspicion.refused(row, this.#isHard);
  }
}

/** Such a list is short: a set for each of them would cost more than all the rest of a probe. */
function add(list: MemberId[], id: MemberId): void {
  if (!list.includes(id)) list.push(id);
}
