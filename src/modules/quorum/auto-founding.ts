/**
 * Decides whether this member founds the first quorum, as a pure state machine.
 *
 * A pass looks up `join` and asks every member behind it. Of two members that try at once, the later
 * lookup contains the other one, and the lower member id goes on. An attempt needs two passes with the
 * same processes: they then all ran at the second lookup, so no quorum moved to a process that was missed.
 */
import type { Reply } from './auto-status.js';

/** The members behind `join`, or why they are not known. */
export type Survey = { readonly members: readonly string[] } | { readonly problem: string };

export type FoundingEffect =
  | { readonly type: 'survey'; readonly pass: number }
  | { readonly type: 'ask'; readonly to: string; readonly pass: number }
  | { readonly type: 'found' };

export interface FoundingOptions {
  /** This member's id. */
  readonly name: string;
  readonly tag: string;
  readonly expect: number;
  readonly leaseMs: number;
  /** The ids of the other live members with the tag. */
  tagged(): readonly string[];
  /** Whether `join` has any address. */
  hasSeeds(): boolean;
}

interface Pass {
  readonly number: number;
  /** The processes of the first pass, if this is the second. */
  readonly before: string | undefined;
  readonly waiting: Set<string>;
  readonly processes: string[];
  candidates: number;
}

export class Founding {
  /** Why the latest attempt failed. */
  problem = 'the first attempt is in progress';
  #pass: Pass | undefined;
  #passes = 0;
  #retryAtMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly options: FoundingOptions) {}

  get isTrying(): boolean {
    return this.#pass !== undefined;
  }

  /** Starts an attempt if one is due. */
  tick(nowMs: number): FoundingEffect[] {
    if (this.#pass) return [];
    const present = this.options.tagged().length + 1;
    if (present < this.options.expect) this.problem = this.#tooFew(present, 'are present');
    return present < this.options.expect || nowMs < this.#retryAtMs ? [] : this.#begin(undefined, nowMs);
  }

  #tooFew(count: number, what: string): string {
    const { expect, tag } = this.options;
    return `only ${count} of the ${expect} expected members with the tag "${tag}" ${what}; start more, or lower voters.expect`;
  }

  /** Another member tries to found the quorum. */
  challenged(by: string, nowMs: number): void {
    if (this.#pass && by < this.options.name) this.abort(`member ${by} is trying to found it`, nowMs);
  }

  abort(problem: string, nowMs: number): [] {
    this.problem = problem;
    this.#pass = undefined;
    this.#retryAtMs = nowMs + this.options.leaseMs / 4;
    return [];
  }

  #begin(before: string | undefined, nowMs: number): FoundingEffect[] {
    const number = ++this.#passes;
    this.#pass = { number, before, waiting: new Set(), processes: [], candidates: 1 };
    if (this.options.hasSeeds()) return [{ type: 'survey', pass: number }];
    return this.surveyed(number, { members: [this.options.name] }, nowMs);
  }

  surveyed(number: number, survey: Survey, nowMs: number): FoundingEffect[] {
    const pass = this.#pass;
    const { name, tagged } = this.options;
    if (pass?.number !== number) return [];
    if ('problem' in survey) return this.abort(survey.problem, nowMs);
    if (!survey.members.includes(name)) {
      const fix = 'it must resolve to every running replica, ready or not (Kubernetes: publishNotReadyAddresses)';
      return this.abort(`join does not resolve to this member; ${fix}`, nowMs);
    }
    for (const member of [...survey.members, ...tagged()]) if (member !== name) pass.waiting.add(member);
    if (pass.waiting.size === 0) return this.#finish(pass, nowMs);
    return Array.from(pass.waiting, (to) => ({ type: 'ask', to, pass: number }));
  }

  answered(number: number, from: string, reply: Reply, nowMs: number): FoundingEffect[] {
    const pass = this.#pass;
    if (pass?.number !== number || !pass.waiting.delete(from)) return [];
    if (reply === 'silent') return this.abort(`member ${from} did not respond`, nowMs);
    if (reply === 'fixed')
      return this.abort(`member ${from} has a fixed list of voters under this name; use another name`, nowMs);
    if (reply !== 'none') {
      if (reply.origin) return this.abort(`member ${from} knows an existing quorum`, nowMs);
      if (reply.holdMs > 0) return this.abort('leases of an earlier quorum may still be running', nowMs);
      if (reply.founding) return this.abort(`member ${from} is trying to found it`, nowMs);
      if (reply.role === 'candidate') pass.candidates++;
    }
    pass.processes.push(reply === 'none' ? from : `${from}#${reply.boot}`);
    return pass.waiting.size === 0 ? this.#finish(pass, nowMs) : [];
  }

  #finish({ before, processes, candidates }: Pass, nowMs: number): FoundingEffect[] {
    if (candidates < this.options.expect) return this.abort(this.#tooFew(candidates, 'have opened it'), nowMs);
    const all = processes.sort().join(' ');
    if (all !== before) return this.#begin(all, nowMs);
    this.#pass = undefined;
    return [{ type: 'found' }];
  }
}
