/**
 * Probes one member, as in SWIM. We ping it over UDP. If no ack arrives within the probe timeout, we ask k other
 * members ("helpers") to ping it, in case only our own path is broken, and we also ping it over a connection, in case
 * UDP is blocked. A helper that gets no ack sends us a "nack". If there is still no ack at the end of the probe
 * interval, the member becomes a suspect, and `suspicion.ts` takes over.
 *
 * Probes start each interval (probe-order.ts), and when a connection closes or fails. A refused one suggests that the
 * process is gone, so we ask the helpers at once to connect too. If two are refused and no ack arrives, that is "hard
 * evidence", and the probe fails early. Source: simulation; a killed member of 20 is suspected after 0.09 s, or 0.9 s
 * without this.
 * @source SWIM §3.1 (indirect probes); Lifeguard §III-A (nacks, local health); memberlist (the TCP fallback). Evidence
 *   is our addition.
 */

import type { MemberId } from '../../base/member-id.js';
import type { Context } from '../context.js';
import { isActive, type MemberRow } from '../membership/row.js';
import type { LocalHealth } from './local-health.js';
import { type PendingAck, type PingContext, type Pings, REFUSED_WAIT } from './pings.js';
import type { SuspicionTable } from './suspicion.js';

/**
 * A sign of failure other than a missing ack. `closed`: the member closed its connection, so we try a new one.
 * `failed`: the reliable transport could not reach it. `refused`: nothing listens at its address.
 */
type Evidence = 'closed' | 'failed' | 'refused';

interface ProbeContext extends Context {
  readonly health: LocalHealth;
  readonly pings: Pings;
  readonly goRules: PingContext['goRules'];
  /** Told when the first UDP ping timed out, but the target (`datagram`) or a helper (`any`) acknowledged later. */
  readonly paths: { doubt(row: MemberRow, path: 'datagram' | 'any'): void };
  readonly suspicion: Pick<SuspicionTable, 'suspect' | 'refused' | 'tell'>;
  readonly doubts?: { readonly servers: { silent(row: MemberRow): void } };
}

/** Runs this member's probes, at most one at a time for each target. */
export class Prober {
  /** Running and recently ended probes. */
  readonly #rounds = new Set<ProbeRound>();

  constructor(private readonly context: ProbeContext) {}

  /**
   * Probes a member now. If a probe of it is already running, adds the evidence to that one.
   * @param evidence - the connection failure that prompted the probe. Absent for a periodic probe.
   */
  probeNow(row: MemberRow, evidence?: Evidence): void {
    const { context } = this;
    if (!isActive(row) || !context.pings.canPing(row)) return;
    let responded = false;
    for (const round of this.#rounds) {
      if (round.keptUntilMs <= context.nowMs) {
        this.#rounds.delete(round);
        context.pings.end(round.seq, round);
      } else if (round.row.id !== row.id) continue;
      else if (round.state !== 'open') responded ||= round.evidence && round.state === 'answered';
      else {
        round.wasClosed ||= evidence === 'closed';
        if (evidence === 'closed' && !round.evidence) round.connect();
        if (evidence) round.unsent(evidence === 'refused');
        return;
      }
    }
    if (evidence) context.count('evidence');
    const round = new ProbeRound(context, row, evidence !== undefined);
    round.wasClosed = evidence === 'closed';
    this.#rounds.add(round);
    round.start(responded && evidence ? 'failed' : evidence);
  }
}

class ProbeRound implements PendingAck {
  readonly seq: number;
  readonly #startMs: number;
  #helpers: readonly MemberRow[] = [];
  /** Helpers that could not reach the target either, and those among them whose connection was refused. */
  readonly #nacked: MemberId[] = [];
  readonly #refusedHelpers: MemberId[] = [];
  /** When our own refused connection starts to count. Until then an ack may still be in flight. */
  #refusedMs: number | undefined;
  #indirectProbeTimer: object | undefined;
  /** The first ping was not acknowledged within the probe timeout. */
  #late = false;
  /**
   * An ended probe is kept two intervals. If it failed, a late ack still shows that the target is alive. If it
   * succeeded, further evidence opens no new connection. Source: simulation; when connections break twice a second, 171
   * frames are sent, or 513 without this.
   */
  state: 'open' | 'answered' | 'failed' = 'open';
  keptUntilMs = Number.POSITIVE_INFINITY;
  /** A connection to the target has closed. If it was killed, a slow link may delay the refusal beyond this probe. */
  wasClosed = false;

  /** @param evidence - a connection to the target has closed or failed. */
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
      this.#indirectProbeTimer = context.schedule(timeoutMs, () => this.#timedOut());
    } else {
      context.goRules?.ping(row, timeoutMs, (alive) => {
        if (alive) this.#end(true);
        else this.#timedOut();
      });
    }
    context.schedule(context.timing.probeIntervalMs * stretch, () => this.#end(false));
  }

  /** Pings over a connection. Unlike UDP, this reveals when nothing listens at the address. */
  connect(): void {
    if (this.row.dialect === 'native') this.context.pings.send(this.row, this.seq, true);
  }

  acked(from: MemberId): boolean {
    const { context, row } = this;
    const isTarget = from === row.id;
    if (!isTarget && !this.#isHelper(from)) return false;
    if (isTarget || this.state !== 'open') context.members.markReceived(row.id);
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

  /** The direct ping timed out: ask helpers, and try a connection unless one has already failed. */
  #timedOut(): void {
    if (this.state !== 'open' || this.#helpers.length > 0) return;
    this.#late = true;
    this.context.health.unansweredMs = this.context.nowMs;
    this.#probeIndirectly(false);
    if (!this.evidence) this.connect();
  }

  /** Starts the indirect probe. @param dial - the helpers should also try a connection. */
  #probeIndirectly(dial: boolean): void {
    const { context, row } = this;
    context.count('indirectProbes');
    // Skip helpers at the target's address. Such a restarted process acks our direct pings, which would look like a
    // helper's ack.
    const fits = (other: MemberRow) =>
      other.state === 'alive' && other.address !== row.address && (row.dialect === 'native' || other.bilingual);
    if (this.#helpers.length === 0)
      this.#helpers = context.random.sample(context.members.natives(), context.timing.indirectProbes, fits);
    context.suspicion.tell(this.#helpers, row);
    const packet = { type: 'ping-req', seq: this.seq, from: context.self.id, target: row.id, dial } as const;
    context.send(this.#helpers, packet, false);
  }

  /** Our connection was refused. Ask helpers to connect too, and wait briefly for an ack that may be in flight. */
  #refused(): void {
    if (this.#refusedMs !== undefined) return;
    const waitMs = this.context.timing.probeTimeoutMs * REFUSED_WAIT;
    this.#refusedMs = this.context.nowMs + waitMs;
    this.#probeIndirectly(true);
    this.context.schedule(waitMs, () => this.#endIfRefused());
  }

  /** Fails the probe early if the target refused both us and the helpers. */
  #endIfRefused(): void {
    if (this.context.nowMs >= (this.#refusedMs ?? Number.POSITIVE_INFINITY) && this.#isHard) this.#end(false);
  }

  /**
   * Whether we and two helpers were refused. With one helper, one is enough; with only the target left, our own refusal
   * is.
   */
  get #isHard(): boolean {
    if (this.#refusedMs === undefined || this.#refusedHelpers.length < Math.min(2, this.#helpers.length)) return false;
    return this.#helpers.length > 0 || this.context.members.natives().length <= 1;
  }

  #end(alive: boolean): void {
    if (this.state !== 'open') return;
    const { context, row } = this;
    const { health, nowMs, suspicion } = context;
    // Cancel the timer, or it would wake an idle member for nothing.
    context.timers.cancel(this.#indirectProbeTimer);
    // Any packet from the target that cannot be a replay counts as an ack. Source: simulation, 30 % loss; Go peers are
    // suspected 41 times, or 78 without this.
    this.state = alive || row.lastReceivedMs > this.#startMs ? 'answered' : 'failed';
    this.keptUntilMs = nowMs + context.timing.probeIntervalMs * 2;
    if (this.state === 'answered') {
      // Only periodic probes improve local health: when a link comes back, all probes started by evidence succeed at
      // once. Source: simulation; a member with a flapping link dies 2 times, or up to 4 times if those count.
      if (this.evidence) return;
      // While flap damping keeps us dead, a late ack is neutral, because the link may still be flapping. Source:
      // simulation, 96 such links. If it improved the score, 2 members would die more than 3 times before staying dead.
      // If it worsened the score, one of 7 members with 14 % packet loss would stay dead for minutes.
      health.adjust(this.#late && context.self.state === 'dead' ? 0 : -1);
      return;
    }
    // This process was paused or offline, so the missing ack proves nothing.
    if (nowMs < Math.max(context.pausedUntilMs, health.offlineUntilMs)) return;
    context.count('probesFailed');
    if (!isActive(row)) return;
    if (context.self.state === 'dead') {
      // Our link is still failing, unless the target refused us. Source: the same simulation; without this a member
      // dies up to 6 times. A suspect may have crashed, and connections to it would then fail for good.
      const isExpected = this.evidence && row.state === 'suspect';
      if (this.#refusedMs === undefined && !isExpected) health.adjust(Number.POSITIVE_INFINITY);
    } else if (row.state === 'alive' && !this.evidence) {
      // Each helper that sent no nack suggests a fault on our side; without helpers, the probe itself counts once. This
      // is skipped if the target was already suspect or its connection failed.
      health.adjust(this.#helpers.length > 0 ? this.#helpers.length - this.#nacked.length : 1);
    }
    suspicion.suspect(row, this.#nacked, this.evidence);
    if (this.#refusedMs !== undefined) suspicion.refused(row, this.#isHard);
    else if (!this.wasClosed) context.doubts?.servers.silent(row);
  }
}

/**
 * Adds an id unless it is present. The lists are short, and creating a Set for each would cost more than the rest of a
 * probe.
 */
function add(list: MemberId[], id: MemberId): void {
  if (!list.includes(id)) list.push(id);
}
