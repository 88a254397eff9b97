/**
 * The invariants that must hold in every run, under any network conditions. Each has a name and a description. A
 * violation is a bug in the protocol or in the invariant.
 */

import { DEFAULT_LIMITS } from '../../src/base/limits.js';
import { outranks } from '../../src/protocol/membership/row.js';
import type { MemberState } from '../../src/wire/packet.js';
import { HISTORY_MS } from '../go-like/peer.js';
import type { Bounds } from './bounds.js';
import { V1_FROM } from './plan.js';

/** The rules. */
export const RULES = {
  'healthy-declared-dead':
    'No member that is up, on time and connected both ways to most others is ever declared dead by a member that is too; nor, for longer than it takes to be sure, by itself.',
  'crash-unnoticed': 'A crashed member is dead or unknown to every healthy member within the bound of its preset.',
  'merge-law':
    "What a member holds of another's incarnation and state never goes back, and never beyond the other's own.",
  'incarnation-back': "A member's own incarnation never goes back, not even over a restart.",
  'delivered-twice': 'No process receives the same message twice.',
  'lost-silently':
    'Every accepted message is delivered or its loss is reported, as long as a process remains that can know.',
  'out-of-order': 'The direct messages of one sender arrive in order, and so do its broadcasts.',
  'false-gap': 'A member reports a gap only if it lacks a broadcast, or a silent server has ended.',
  'message-from-nobody': 'Every message that is delivered was sent, by whom it says.',
  'not-delivered': 'A broadcast sent when all is well and all know each other reaches everybody.',
  'no-convergence': 'When the faults are over, all views become equal within the bound of the preset.',
  'queue-over-limit': 'Nothing that a member keeps is larger than its limit.',
  threw: 'Nothing that happens makes a member throw.',
} as const satisfies Record<string, string>;

/** A rule's name. */
export type Rule = keyof typeof RULES;

/** A rule that did not hold. */
export interface Violation {
  rule: Rule;
  atMs: number;
  text: string;
  /** The members involved, whose events a replay prints. */
  members: readonly number[];
}

/** One member's view of another member, or of itself. */
export interface Opinion {
  incarnation: bigint;
  state: MemberState;
}

/** The source of a leaf's table while the leaf is connecting or waiting for the table. */
export const NOWHERE = 'nowhere';
/** How long after its welcome a gateway's table may arrive. Source: guess, five retransmissions. */
const TABLE_MS = 10_000;

/** The state that the invariants read, from a run or from a test's fake. */
export interface Facts {
  nowMs(): number;
  /** Whether a member has been healthy for at least `forMs`. */
  isWell(member: number, forMs: number): boolean;
  /** Identifies the gateway process that supplied a leaf's table, or returns {@link NOWHERE}. */
  tableFrom(member: number): string | undefined;
  /** When a member's process started, or infinity if it is not running. */
  upSinceMs(member: number): number;
  /** The running native members, including leaves. */
  observers(): readonly number[];
  /** An observer's current view of a member. */
  opinion(at: number, about: number): Opinion | undefined;
  /** The sizes of a member's queues and tables. */
  sizes(member: number): Record<string, number>;
}

/** The limit for each size in `stats()`. Source: `limits.ts`, and the constants beside each queue in `protocol/`. */
const SIZES_MAX = Object.entries({
  members: DEFAULT_LIMITS.membersMax,
  newsWaiting: DEFAULT_LIMITS.membersMax * 2,
  // Indirect probes for others, our own probe in each interval, and one for each pending contact.
  probesOpen: 1024 + DEFAULT_LIMITS.pendingContactsMax + 64,
  suspicionsRunning: DEFAULT_LIMITS.membersMax,
  contactsPending: DEFAULT_LIMITS.pendingContactsMax + 64,
  strangersWaiting: 128,
  historySize: DEFAULT_LIMITS.historyMax,
  requestsPending: DEFAULT_LIMITS.pendingRequestsMax,
  requestsIncoming: DEFAULT_LIMITS.incomingRequestsMax,
  localHealth: 8,
  neighbours: 64,
  broadcastsHeld: 65_536,
  // The cache may exceed its limit by one packet, until the next one arrives.
  broadcastsHeldBytes: DEFAULT_LIMITS.broadcastCacheBytesMax + DEFAULT_LIMITS.frameBytesMax,
  broadcastsMissing: 2 * 32_768,
  // Outside vitest, the core only counts these.
  assertionsFailed: 0,
});

interface Message {
  from: number;
  atMs: number;
  /** The time of the first delivery, by receiver. */
  got: Map<number, number>;
}

/** The number of violations to keep. A broken run can have thousands. */
const VIOLATIONS_MAX = 100;

/** Checks the invariants of one run. */
export class Checker {
  readonly violations: Violation[] = [];
  readonly messages = new Map<number, Message>();
  /** The number of checks of each invariant. */
  readonly looks: Partial<Record<Rule, number>> = {};
  /** The last observed views, by observer and then by subject. */
  readonly #held = new Map<number, Map<number, Opinion>>();
  readonly #tableFrom = new Map<number, string>();
  /** When a leaf last moved without a break. It keeps the former table until the next one arrives. */
  readonly #handoverMs = new Map<number, number>();
  readonly #own = new Map<number, bigint>();
  /** The incarnation at which each member was declared dead. Only the first observer counts as the declarer. */
  readonly #declared = new Map<number, bigint>();
  readonly #crashed = new Map<number, number>();

  constructor(
    private readonly facts: Facts,
    private readonly bounds: Bounds,
    /** Whether all clocks agree. Otherwise a restarted process may start below its earlier incarnation. */
    private readonly clocksAgree: boolean,
    /** Members whose clocks the plan sets. */
    private readonly setClocks: readonly number[] = [],
  ) {}

  /** An observer's view of a member's state has changed. */
  changed(at: number, about: number, state: string): void {
    if (about < 0 || at === about) return;
    this.heldBy(at, about, state === 'removed');
    if (state !== 'dead') return;
    const opinion = this.facts.opinion(at, about);
    if (!opinion || this.#declared.get(about) === opinion.incarnation) return;
    this.#declared.set(about, opinion.incarnation);
    this.#look('healthy-declared-dead');
    // The member reports itself as dead because its link flapped. The duration of that is checked below.
    if (this.facts.opinion(about, about)?.state === 'dead') return;
    const { recoveryMs } = this.bounds;
    if (!this.facts.isWell(at, recoveryMs) || !this.facts.isWell(about, recoveryMs)) return;
    this.#break('healthy-declared-dead', `${at} declared ${about} dead`, [at, about]);
  }

  /** Compares an observer's view of a member with its previous one. @param forgotten - the view may start over. */
  heldBy(at: number, about: number, forgotten = false): void {
    const held = this.#held.get(at) ?? new Map<number, Opinion>();
    if (held.size === 0) this.#held.set(at, held);
    // A leaf adopts its gateway's table, which may be older than that of its previous gateway.
    const from = this.facts.tableFrom(at);
    if (from !== undefined && this.#tableFrom.get(at) !== from) {
      held.clear();
      if ((this.#tableFrom.get(at) ?? NOWHERE) !== NOWHERE && from !== NOWHERE)
        this.#handoverMs.set(at, this.facts.nowMs());
      this.#tableFrom.set(at, from);
    }
    if (from === NOWHERE) return;
    const opinion = forgotten ? undefined : this.facts.opinion(at, about);
    if (!opinion) {
      held.delete(about);
      return;
    }
    this.#look('merge-law');
    const { incarnation, state } = opinion;
    const before = held.get(about);
    // This view was already checked, and the subject's own incarnation never decreases.
    if (before && before.state === state && before.incarnation === incarnation) return;
    if (before && outranks(before.incarnation, before.state, incarnation, state)) {
      this.#break('merge-law', `${at} held ${about} ${text(before)}, now ${text(opinion)}`, [at, about]);
    }
    const own = this.#own.get(about);
    if (this.clocksAgree && own !== undefined && opinion.incarnation > own) {
      const now = this.facts.opinion(about, about);
      if (now && opinion.incarnation > now.incarnation) {
        this.#break('merge-law', `${at} holds ${about} ${text(opinion)}, which itself is at ${now.incarnation}`, [
          at,
          about,
        ]);
      }
    }
    if (this.facts.nowMs() >= (this.#handoverMs.get(at) ?? -Infinity) + TABLE_MS)
      held.set(about, { incarnation, state });
  }

  /** Records a process start, which resets its views and its crash. */
  started(member: number): void {
    this.#crashed.delete(member);
    this.#held.delete(member);
    if (!this.clocksAgree) this.#own.delete(member);
  }

  /** Records that a process has ended without an immediate restart. */
  gone(member: number): void {
    this.#crashed.set(member, this.facts.nowMs());
  }

  /** Checks a member's own incarnation. Not for leaves and v1 peers, which do not generate their own. */
  own(member: number): void {
    const opinion = this.facts.opinion(member, member);
    if (!opinion) return;
    this.#look('incarnation-back');
    const before = this.#own.get(member);
    if (before !== undefined && before > opinion.incarnation) {
      this.#break('incarnation-back', `${member} was at ${before} and is at ${opinion.incarnation}`, [member]);
    }
    // Until it meets another member, a process takes a new incarnation whenever its clock is set.
    const isProvisional =
      this.setClocks.includes(member) && before === undefined && this.facts.sizes(member).members === 1;
    if (!isProvisional) this.#own.set(member, opinion.incarnation);
    if (opinion.state === 'dead' && this.facts.isWell(member, this.bounds.illMs)) {
      this.#break('healthy-declared-dead', `${member} says that it is dead itself`, [member]);
    }
  }

  sent(n: number, from: number): void {
    this.messages.set(n, { from, atMs: this.facts.nowMs(), got: new Map() });
  }

  /** Checks a delivered broadcast. @param n - the sequence number in its data. */
  delivered(to: number, from: number, n: unknown, atMs = this.facts.nowMs()): void {
    this.#look('message-from-nobody');
    const message = typeof n === 'number' ? this.messages.get(n) : undefined;
    if (!message || message.from !== from) {
      this.#break('message-from-nobody', `${to} got ${String(n)} from ${from}`, [to, from]);
      return;
    }
    this.#look('delivered-twice');
    const before = message.got.get(to);
    // A restarted process may receive a message again. So may a Go peer that has forgotten its id: it acknowledges
    // nothing, so after a partition no member can know what it lacks.
    const forgetsMs = to >= V1_FROM ? HISTORY_MS : Number.POSITIVE_INFINITY;
    if (before !== undefined && before >= this.facts.upSinceMs(to) && atMs - before < forgetsMs) {
      this.#break('delivered-twice', `${to} got ${n} of ${from} at ${Math.round(before)} ms and again`, [to, from]);
    }
    message.got.set(to, atMs);
  }

  /** Checks at a broadcast's deadline that these members have received it. */
  due(n: number, to: readonly number[]): void {
    this.#look('not-delivered');
    const message = this.messages.get(n);
    const missed = to.filter((member) => member !== message?.from && !message?.got.has(member));
    if (missed.length === 0) return;
    this.#break(
      'not-delivered',
      `${missed.length} of ${to.length - 1} have not got ${n} of ${message?.from}: ${missed}`,
      [message?.from ?? -1, ...missed.slice(0, 5)],
    );
  }

  /** Records the result of the ledger's check. */
  accounted(finding: { rule: Rule; text: string; members: readonly number[] } | undefined): void {
    this.#look('lost-silently');
    if (finding) this.#break(finding.rule, finding.text, finding.members);
  }

  /** Checks convergence at its deadline. @param difference - describes how the views differ, if they do. */
  settled(difference: string | undefined, members: readonly number[] = []): void {
    this.#look('no-convergence');
    if (difference !== undefined) this.#break('no-convergence', `still ${difference}`, members);
  }

  /** Records an exception from the simulation, which ends the run. */
  threw(error: unknown): void {
    this.#break('threw', error instanceof Error ? (error.stack ?? error.message) : String(error), []);
  }

  /** Checks a member's queues and tables against their limits. */
  sizes(member: number): void {
    this.#look('queue-over-limit');
    const sizes = this.facts.sizes(member);
    for (const [name, max] of SIZES_MAX) {
      const size = sizes[name];
      if (size !== undefined && size > max) this.#break('queue-over-limit', `${member} has ${size} ${name}`, [member]);
    }
  }

  /** Checks that all healthy members have detected the crashes whose deadline has passed. */
  crashes(): void {
    const { deathMs } = this.bounds;
    const nowMs = this.facts.nowMs();
    for (const [member, crashedMs] of this.#crashed) {
      if (nowMs - crashedMs < deathMs) continue;
      this.#crashed.delete(member);
      this.#look('crash-unnoticed');
      for (const at of this.facts.observers()) {
        const state = this.facts.opinion(at, member)?.state;
        if ((state !== 'alive' && state !== 'suspect') || !this.facts.isWell(at, deathMs)) continue;
        this.#break('crash-unnoticed', `${at} holds ${member} ${state} ${Math.round(nowMs - crashedMs)} ms later`, [
          at,
          member,
        ]);
      }
    }
  }

  #look(rule: Rule): void {
    this.looks[rule] = (this.looks[rule] ?? 0) + 1;
  }

  #break(rule: Rule, text: string, members: readonly number[]): void {
    if (this.violations.length < VIOLATIONS_MAX)
      this.violations.push({ rule, atMs: this.facts.nowMs(), text, members });
  }
}

function text({ incarnation, state }: Opinion): string {
  return `${state} at ${incarnation}`;
}
