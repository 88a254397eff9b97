/**
 * Accounts for every accepted message of a run: it was delivered once, or its loss was reported, as
 * long as a process remains that can know. Broadcasts from and to Go peers are best-effort.
 */
import { Core } from '../../src/protocol/member.js';
import type { Loss, Outcome, Simulation } from '../../src/testing/index.js';
import { V1_FROM } from './plan.js';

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
  readonly #entries = new Map<number, Entry>();
  /** The number of the latest message, by kind, sending process and receiving process. */
  readonly #latest = new Map<string, number>();
  /** When each member last reported a gap, by the sender or `all`. */
  readonly #gapsMs = new Map<string, number>();
  /** When each process was first seen to have joined. */
  readonly #joinedMs = new Map<string, number>();
  /** The hybrid clock at each member's latest message, and at that of its previous process. */
  readonly #sentAt = new Map<number, { life: number; time: bigint; before: bigint }>();
  #members: readonly number[] = [];

  /** @param isOrdered - whether the messages from one member to another must arrive in order. `to` is absent for broadcasts. */
  constructor(
    private readonly sim: Simulation,
    private readonly isOrdered: (from: number, to: number | undefined, isBehind: boolean) => boolean,
    private readonly report: (finding: Finding) => void,
  ) {}

  /** @param n - grows with each message. @param to - absent for a broadcast. */
  sent(n: number, from: number, to: number | undefined, outcome: Outcome): void {
    const { life } = this.sim.at(from);
    const early = to === undefined ? this.#members.filter((member) => this.#isUnknownAndAhead(member, from)) : [];
    const isBehind = this.#noteClock(from);
    const atMs = this.sim.nowMs;
    this.#entries.set(n, { from, life, to, atMs, outcome, got: new Map(), early, isBehind, isReported: false });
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
    if (isDirect && got.get(to) === life)
      this.report({ rule: 'delivered-twice', text: `${to} got ${n} again`, members });
    got.set(to, life);
    const key = `${isDirect} ${from} ${entry.life} ${to} ${life}`;
    const latest = this.#latest.get(key) ?? 0;
    if (n > latest) this.#latest.set(key, n);
    else if (n < latest && this.isOrdered(from, entry.to, entry.isBehind)) {
      this.report({ rule: 'out-of-order', text: `${to} got ${n} of ${from} after ${latest}`, members });
    }
  }

  lost({ at, atMs, kind, member, sends = [] }: Loss): void {
    if (kind === 'gap') this.#gapsMs.set(`${at} ${member ?? 'all'}`, atMs);
    if (kind === 'gap' && member !== undefined && member < V1_FROM && !this.#hasMissed(at, member)) {
      this.report({ rule: 'false-gap', text: `${at} has every broadcast of ${member}`, members: [at, member] });
    }
    if (sends.length === 0) return;
    for (const entry of this.#entries.values()) {
      if (entry.from === at && sends.includes(entry.outcome.id)) entry.isReported = true;
    }
  }

  /** Notes which members have joined. Call it often. */
  look(members: readonly number[]): void {
    this.#members = members;
    for (const member of members) {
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
      const receivers = to === undefined ? members.filter((one) => this.#lacksBroadcast(entry, one)) : [];
      if (to !== undefined && !got.has(to) && this.#runs(from, entry.life) && !this.#isExcused(entry, to))
        receivers.push(to);
      if (receivers.length > 0 && (to !== undefined || this.#isKnown(entry))) {
        const text = `${to === undefined ? 'broadcast' : 'message'} ${n} of ${from} did not reach ${receivers.slice(0, 5)}`;
        return { rule: 'lost-silently', text, members: [from, ...receivers.slice(0, 5)] };
      }
      entry.isReported = true;
    }
    return undefined;
  }

  #lacksBroadcast(entry: Entry, member: number): boolean {
    if (member === entry.from || entry.got.has(member) || !this.#isOwed(entry, member)) return false;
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

  #hasMissed(member: number, origin: number): boolean {
    const { core, life } = this.sim.at(member);
    // A leaf repeats the reports of its gateway.
    if (!(core instanceof Core)) return true;
    return [...this.#entries.values()].some(
      ({ from, to, got }) => from === origin && to === undefined && got.get(member) !== life,
    );
  }

  #isOwed({ atMs, early }: Entry, member: number): boolean {
    const joinedMs = this.#joinedMs.get(`${member} ${this.sim.at(member).life}`);
    return joinedMs !== undefined && joinedMs <= atMs && !early.includes(member);
  }

  /** Whether a full member that sent or received the broadcast is still running. */
  #isKnown({ from, life, got }: Entry): boolean {
    const knowers = [[from, life] as const, ...got];
    return knowers.some(([member, then]) => this.#runs(member, then) && this.sim.at(member).core instanceof Core);
  }

  #runs(member: number, life: number): boolean {
    return this.sim.isRunning(member) && this.sim.at(member).life === life;
  }
}
