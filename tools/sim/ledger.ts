/**
 * Accounts for every accepted message of a run: it was delivered once, or its loss was reported, as
 * long as a process remains that can know, or its sender has left gracefully.
 * Broadcasts from and to Go peers are best-effort.
 */
import { Core } from '../../src/protocol/member.js';
import type { Loss, Outcome, Simulation } from '../../src/testing/index.js';
import { Attachments } from './attachments.js';
import { V1_FROM } from './plan.js';

/** A direct message from a leaf that switches keeps its place if it arrives this soon. Source: simulation. */
const SWITCH_MS = 500;
/** How far back a gateway replays, and needs a complete record. Source: the guarantees. */
const REPLAY_MS = 60_000;

/** A broken rule, and the members that it concerns. */
export interface Finding {
  rule: 'lost-silently' | 'out-of-order' | 'delivered-twice' | 'false-gap';
  text: string;
  members: readonly number[];
}

interface Entry {
  readonly from: number;
  /** The sender's process. */
  readonly life: number;
  /** The receiver of a direct message. */
  readonly to: number | undefined;
  /** The gateway at which the sender believed that receiver to be, if it is a leaf. */
  readonly via: string | undefined;
  readonly atMs: number;
  readonly outcome: Outcome;
  /** By receiver: the process that got it. */
  readonly got: Map<number, number>;
  /** The members for which a broadcast counts as sent before their join. */
  readonly early: readonly number[];
  /** Whether the sender's hybrid clock was still behind the one that its previous process had sent with. */
  readonly isBehind: boolean;
  isReported: boolean;
}

export class Ledger {
  readonly attachments: Attachments;
  readonly #entries = new Map<number, Entry>();
  /** The number and arrival of the latest message, by kind, sending process and receiving process. */
  readonly #latest = new Map<string, { n: number; atMs: number }>();
  /** The server processes that have left gracefully, and whether each has warned of lost broadcasts. */
  readonly #left = new Map<string, boolean>();
  /** When each member last reported a gap, by the sender or `all`. */
  readonly #gapsMs = new Map<string, number>();
  /** When each process was first seen to have joined. */
  readonly #joinedMs = new Map<string, number>();
  /** The hybrid clock at each member's latest message, and at that of its previous process. */
  readonly #sentAt = new Map<number, { life: number; time: bigint; before: bigint }>();
  /** The broadcasts that a leaf may drop because it has forgotten their sender, as ranges of message numbers. */
  readonly #forgotten: { leaf: number; sender: number; after: number; until: number }[] = [];
  /** The server processes that have ended, and who has reported each. */
  readonly #ends: { member: number; wasSilent: (to: number) => boolean; reporters: Set<string> }[] = [];
  #lastSent = 0;
  #members: readonly number[] = [];

  /** @param hasRestartedBehind - whether a member has just restarted with a clock that lets it reorder broadcasts. */
  constructor(
    private readonly sim: Simulation,
    private readonly hasRestartedBehind: (member: number, isBehind: boolean) => boolean,
    private readonly report: (finding: Finding) => void,
  ) {
    this.attachments = new Attachments(sim);
  }

  /** @param n - grows with each message. @param to - absent for a broadcast. */
  sent(n: number, from: number, to: number | undefined, outcome: Outcome): void {
    const { life } = this.sim.at(from);
    const early = to === undefined ? this.#members.filter((member) => this.#isUnknownAndAhead(member, from)) : [];
    this.#lastSent = n;
    const isBehind = this.#noteClock(from);
    const atMs = this.sim.nowMs;
    const via = to === undefined ? undefined : this.sim.at(from).look(this.sim.id(to))?.via;
    this.#entries.set(n, { from, life, to, via, atMs, outcome, got: new Map(), early, isBehind, isReported: false });
  }

  /** Notes a sender's hybrid clock. @returns whether it is over 1 ms behind that of its previous process. */
  #noteClock(sender: number): boolean {
    const { core, life } = this.sim.at(sender);
    const { hlc, nowMs } = core;
    const latest = this.#sentAt.get(sender) ?? { life, time: 0n, before: 0n };
    const before = latest.life === life ? latest.before : latest.time;
    this.#sentAt.set(sender, { life, time: hlc.last, before });
    return hlc.aheadMs(before, nowMs) > 1 + Math.max(0, hlc.aheadMs(hlc.last, nowMs));
  }

  /** Whether a sender does not know a member yet, and its clock has not reached that member's incarnation. */
  #isUnknownAndAhead(member: number, sender: number): boolean {
    if (this.sim.state(sender, member) !== 'unknown') return false;
    const { core } = this.sim.at(member);
    const { hlc, nowMs } = this.sim.at(sender).core;
    return core instanceof Core && hlc.aheadMs(core.self.incarnation, nowMs) > 0;
  }

  delivered(n: number, to: number): void {
    const entry = this.#entries.get(n);
    if (!entry || to >= V1_FROM) return;
    const { from, got } = entry;
    const { life } = this.sim.at(to);
    const isDirect = entry.to !== undefined;
    const members = [to, from];
    if (isDirect && got.has(to) && (got.get(to) === life || !this.#mayBeResent(entry)))
      this.report({ rule: 'delivered-twice', text: `${to} got ${n} again`, members });
    got.set(to, life);
    const key = `${isDirect} ${from} ${entry.life} ${to} ${life}`;
    const latest = this.#latest.get(key);
    if (!latest || n > latest.n) this.#latest.set(key, { n, atMs: this.sim.nowMs });
    else if (n < latest.n && !this.#mayBeOvertaken(entry, latest.atMs)) {
      this.report({ rule: 'out-of-order', text: `${to} got ${n} of ${from} after ${latest.n}`, members });
    }
  }

  /** A leaf resends unconfirmed messages when it reconnects, and a restarted receiver cannot recognize them. */
  #mayBeResent({ from, life, atMs }: Entry): boolean {
    return this.attachments.of(from, life).filter(({ untilMs }) => untilMs >= atMs).length > 1;
  }

  /** @param overtakenMs - when a newer message arrived. */
  #mayBeOvertaken({ from, life, to, via, atMs, isBehind }: Entry, overtakenMs: number): boolean {
    const { attachments, sim } = this;
    const hasSenderSwitched = attachments.hasSwitched(from, life, atMs, overtakenMs);
    if (to === undefined) return hasSenderSwitched || this.hasRestartedBehind(from, isBehind);
    const hasReceiverSwitched = attachments.of(to).some((one) => one.untilMs >= atMs && sim.id(one.gateway) !== via);
    return hasReceiverSwitched || (hasSenderSwitched && sim.nowMs - atMs > SWITCH_MS);
  }

  /** A member calls `forget()`. A leaf then drops the broadcasts of that sender until it knows the sender again. */
  forgets(member: number, sender: number): void {
    const { core, life } = this.sim.at(member);
    if (core instanceof Core || sender >= V1_FROM) return;
    const after = this.#latest.get(`false ${sender} ${this.sim.at(sender).life} ${member} ${life}`)?.n ?? 0;
    this.#forgotten.push({ leaf: member, sender, after, until: Infinity });
  }

  /** A sender has entered a member's list. */
  learned(member: number, sender: number): void {
    for (const one of this.#forgotten) {
      if (one.leaf === member && one.sender === sender) one.until = Math.min(one.until, this.#lastSent);
    }
  }

  /** A process has completed its leave. */
  left(member: number, life: number, hasWarned: boolean): void {
    if (this.sim.at(member).core instanceof Core) this.#left.set(`${member} ${life}`, hasWarned);
  }

  /** A server's process has ended. @param wasSilent - whether a fault may have hidden that from a server, so far. */
  ended(member: number, wasSilent: (to: number) => boolean): void {
    if (member < V1_FROM && this.sim.at(member).core instanceof Core)
      this.#ends.push({ member, wasSilent, reporters: new Set() });
  }

  /** A packet from before its end can make a server seem to return. It may then have accepted more, for all that `at` knows. */
  revived(at: number, server: number): void {
    for (const { member, reporters } of this.#ends)
      if (member === server) for (const one of reporters) if (one.startsWith(`${at} `)) reporters.delete(one);
  }

  /** Each process may report each silent end once. Leaves name no sender, and repeat it for each gateway. */
  #takesEnd(at: number, origin: number | undefined): boolean {
    const { core, life } = this.sim.at(at);
    const gateway = this.attachments.of(at).at(-1);
    if (origin !== undefined && !(core instanceof Core)) return false;
    const reporter = `${at} ${life} ${gateway?.gateway} ${gateway?.life}`;
    const end = this.#ends.find(
      ({ member, wasSilent, reporters }) =>
        member === (origin ?? member) && !reporters.has(reporter) && wasSilent(gateway?.gateway ?? at),
    );
    end?.reporters.add(reporter);
    return end !== undefined;
  }

  lost({ at, atMs, kind, member, sends = [] }: Loss): void {
    if (kind === 'gap') this.#gapsMs.set(`${at} ${member ?? 'all'}`, atMs);
    if (kind === 'gap' && !this.#mayReportGap(at, member) && !this.#takesEnd(at, member)) {
      const text = `${at} has every broadcast of ${member ?? 'all members'}`;
      this.report({ rule: 'false-gap', text, members: member === undefined ? [at] : [at, member] });
    }
    if (sends.length === 0) return;
    for (const entry of this.#entries.values()) {
      if (entry.from === at && sends.includes(entry.outcome.id)) entry.isReported = true;
    }
  }

  /** Notes which members have joined, and which leaves receive. Call it often. */
  look(members: readonly number[]): void {
    this.#members = members;
    for (const member of members) {
      this.attachments.look(member);
      const { core, life } = this.sim.at(member);
      if (this.#joinedMs.has(`${member} ${life}`)) continue;
      const hasJoined = core instanceof Core ? core.neighbours.size > 0 : this.sim.gatewayOf(member) !== undefined;
      if (hasJoined) this.#joinedMs.set(`${member} ${life}`, this.sim.nowMs);
    }
  }

  /** Returns the first message that has neither arrived nor been reported, and skips those before it from now on. */
  open(members: readonly number[]): Finding | undefined {
    for (const [n, entry] of this.#entries) {
      const { from, to, got, outcome } = entry;
      if (entry.isReported || outcome.error) continue;
      const receivers = to === undefined ? members.filter((one) => this.#lacksBroadcast(n, entry, one)) : [];
      const canReport = this.#runs(from, entry.life) || this.#left.has(`${from} ${entry.life}`);
      if (to !== undefined && !got.has(to) && canReport && !this.#isExcused(entry, to)) receivers.push(to);
      if (receivers.length > 0 && (to !== undefined || this.#isKnown(entry))) {
        const text = `${to === undefined ? 'broadcast' : 'message'} ${n} of ${from} did not reach ${receivers.slice(0, 5)}`;
        return { rule: 'lost-silently', text, members: [from, ...receivers.slice(0, 5)] };
      }
      entry.isReported = true;
    }
    return undefined;
  }

  #lacksBroadcast(n: number, entry: Entry, member: number): boolean {
    if (member === entry.from || entry.got.has(member) || !this.#isOwed(entry, member)) return false;
    const ranges = this.#forgotten.filter(({ leaf, sender }) => leaf === member && sender === entry.from);
    if (ranges.some(({ after, until }) => n > after && n <= until)) return false;
    return ![entry.from, 'all'].some((of) => (this.#gapsMs.get(`${member} ${of}`) ?? -1) >= entry.atMs);
  }

  /** A gateway acknowledges for its leaves. Only the leaf itself can report a loss after that. */
  #isExcused({ atMs }: Entry, to: number): boolean {
    const { core, life, log } = this.sim.at(to);
    if (core instanceof Core) return false;
    const joinedMs = this.#joinedMs.get(`${to} ${life}`) ?? Number.POSITIVE_INFINITY;
    if (!this.sim.isRunning(to) || joinedMs > atMs) return true;
    return log.some(
      ({ message, fields }) => message === 'resumed' && fields?.missedMs !== 0 && Number(fields?.atMs) >= atMs,
    );
  }

  /** @param origin - absent for a leaf's gap for all senders. */
  #mayReportGap(member: number, origin: number | undefined): boolean {
    if ((origin ?? 0) >= V1_FROM || this.#hasMissed(member, origin)) return true;
    const [current, former] = [...this.attachments.of(member)].reverse();
    if (!current) return false;
    // A leaf repeats the reports of its gateway.
    if (origin !== undefined) return (this.#gapsMs.get(`${current.gateway} ${origin}`) ?? -1) >= (former?.untilMs ?? 0);
    if (!former) return false;
    // After a reconnect, the gateway's record may be too short to prove that nothing is missing.
    const sinceMs = current.fromMs - REPLAY_MS;
    const joinedMs = this.#joinedMs.get(`${current.gateway} ${current.life}`) ?? Infinity;
    const hadGap = [...this.#gapsMs].some(([key, ms]) => key.startsWith(`${current.gateway} `) && ms >= sinceMs);
    return former.receivedMs < sinceMs || joinedMs > sinceMs || hadGap;
  }

  #hasMissed(member: number, origin: number | undefined): boolean {
    const { life } = this.sim.at(member);
    return [...this.#entries.values()].some(
      ({ from, to, got }) =>
        from !== member && from === (origin ?? from) && to === undefined && got.get(member) !== life,
    );
  }

  #isOwed({ atMs, early }: Entry, member: number): boolean {
    const joinedMs = this.#joinedMs.get(`${member} ${this.sim.at(member).life}`);
    return joinedMs !== undefined && joinedMs <= atMs && !early.includes(member);
  }

  /** Whether a full member that sent or received the broadcast is still running, or its sender owed a hand-off. */
  #isKnown({ from, life, got }: Entry): boolean {
    const hasReachedServer = [...got.keys()].some((member) => this.sim.at(member).core instanceof Core);
    if (this.#left.get(`${from} ${life}`) === false && !hasReachedServer) return true;
    const knowers = [[from, life] as const, ...got];
    return knowers.some(([member, then]) => this.#runs(member, then) && this.sim.at(member).core instanceof Core);
  }

  #runs(member: number, life: number): boolean {
    return this.sim.isRunning(member) && this.sim.at(member).life === life;
  }
}
