/**
 * The roll call before a member founds or recovers a quorum, as a pure state machine.
 *
 * A pass looks up `join` and asks every member behind it. Of two members that try at once, the later
 * lookup contains the other one, and the lower member id goes on. An attempt needs two passes with the
 * same processes: they then all ran at the second lookup, so no quorum moved to a process that was missed.
 */
import type { Reply, Status } from './status.js';

/** The members behind `join`, and its addresses at which none has responded. */
export interface Listing {
  readonly members: readonly string[];
  readonly silent: readonly string[];
}

/** The result of a lookup of `join`. */
export type Survey = Listing | { readonly problem: string };

/** What a roll call is for. A string is the reason why the attempt fails. */
export interface Purpose<Decision> {
  /** Whether the first pass already excludes other attempts. The second always does. */
  readonly isExclusive: boolean;
  /** The pause after a failed attempt. */
  readonly retryMs: number;
  /** Why no attempt is worthwhile now. */
  obstacle(): string | undefined;
  /** The members to ask. */
  whom(listing: Listing): readonly string[] | string;
  objection(from: string, status: Status): string | undefined;
  /** @param statuses - of the other members that have the quorum open. */
  decide(statuses: ReadonlyMap<string, Status>, listing: Listing): Decision | string;
}

export type RollCallEffect<Decision> =
  | { readonly type: 'survey'; readonly pass: number }
  | { readonly type: 'ask'; readonly to: string; readonly pass: number }
  | Decision;

interface Pass<Decision> {
  readonly number: number;
  readonly purpose: Purpose<Decision>;
  /** The processes of the first pass, if this is the second. */
  readonly before: string | undefined;
  readonly waiting: Set<string>;
  readonly processes: string[];
  readonly statuses: Map<string, Status>;
  listing: Listing;
}

export class RollCall<Decision extends object> {
  /** Why the latest attempt failed. */
  problem = 'the first attempt is in progress';
  #pass: Pass<Decision> | undefined;
  #passes = 0;
  #failedAtMs = Number.NEGATIVE_INFINITY;

  /** @param hasSeeds - whether `join` has any address. */
  constructor(
    private readonly name: string,
    private readonly hasSeeds: () => boolean,
  ) {}

  /** Whether no other member may found or recover now. */
  get excludes(): boolean {
    return this.#pass !== undefined && (this.#pass.purpose.isExclusive || this.#pass.before !== undefined);
  }

  /** Starts an attempt if one is due. */
  tick(purpose: Purpose<Decision>, nowMs: number): RollCallEffect<Decision>[] {
    if (this.#pass) return [];
    const obstacle = purpose.obstacle();
    this.problem = obstacle ?? this.problem;
    return obstacle || nowMs < this.#failedAtMs + purpose.retryMs ? [] : this.#begin(purpose, undefined, nowMs);
  }

  /** Another member tries to found or recover the quorum. */
  challenged(by: string, nowMs: number): void {
    if (this.excludes && by < this.name) this.abort(`member ${by} is trying to do it`, nowMs);
  }

  abort(problem: string, nowMs: number): [] {
    this.problem = problem;
    this.#pass = undefined;
    this.#failedAtMs = nowMs;
    return [];
  }

  #begin(purpose: Purpose<Decision>, before: string | undefined, nowMs: number): RollCallEffect<Decision>[] {
    const number = ++this.#passes;
    const listing = { members: [this.name], silent: [] };
    this.#pass = { number, purpose, before, waiting: new Set(), processes: [], statuses: new Map(), listing };
    return this.hasSeeds() ? [{ type: 'survey', pass: number }] : this.surveyed(number, listing, nowMs);
  }

  surveyed(number: number | undefined, survey: Survey, nowMs: number): RollCallEffect<Decision>[] {
    const pass = this.#pass;
    if (!pass || pass.number !== number) return [];
    if ('problem' in survey) return this.abort(survey.problem, nowMs);
    const whom = pass.purpose.whom(survey);
    if (typeof whom === 'string') return this.abort(whom, nowMs);
    pass.listing = survey;
    for (const member of whom) if (member !== this.name) pass.waiting.add(member);
    if (pass.waiting.size === 0) return this.#finish(pass, nowMs);
    return Array.from(pass.waiting, (to) => ({ type: 'ask', to, pass: number }));
  }

  onResponse(number: number, from: string, reply: Reply, nowMs: number): RollCallEffect<Decision>[] {
    const pass = this.#pass;
    if (pass?.number !== number || !pass.waiting.delete(from)) return [];
    if (reply === 'silent') return this.abort(`member ${from} did not respond`, nowMs);
    if (reply === 'fixed')
      return this.abort(`member ${from} has a fixed list of voters under this name; use another name`, nowMs);
    if (reply !== 'none') {
      const objection = pass.purpose.objection(from, reply);
      if (objection || reply.founding) return this.abort(objection ?? `member ${from} is trying to do it`, nowMs);
      pass.statuses.set(from, reply);
    }
    pass.processes.push(reply === 'none' ? from : `${from}#${reply.boot}`);
    return pass.waiting.size === 0 ? this.#finish(pass, nowMs) : [];
  }

  #finish(
    { purpose, before, processes, statuses, listing }: Pass<Decision>,
    nowMs: number,
  ): RollCallEffect<Decision>[] {
    const decision = purpose.decide(statuses, listing);
    if (typeof decision === 'string') return this.abort(decision, nowMs);
    const all = processes.sort().join(' ');
    if (all !== before) return this.#begin(purpose, all, nowMs);
    this.#pass = undefined;
    return [decision];
  }
}
