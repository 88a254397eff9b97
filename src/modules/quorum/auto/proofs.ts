/**
 * What a member can prove about voters that are gone. Silence is never proof.
 * docs/internals/decisions/voters.md has the assumptions of each proof.
 */

import { nameOf } from '../log.js';
import type { Listing } from './roll-call.js';
import { bootOf, socketOf } from './status.js';

/** How long a lookup of `join` may omit a new replica. Source: the default TTL of CoreDNS in Kubernetes. */
export const DNS_LAG_MS = 30_000;

interface Known {
  /** When this member first saw it among the voters. It had started by then. */
  readonly sinceMs: number;
  isGone?: boolean;
  /** Its address, if it has announced its leave. */
  leftAt?: string;
  /** True once `join` has resolved to it. False if `join` omitted it although it had run for long. */
  isListed?: boolean;
}

export class Proofs {
  /** By replica id. */
  readonly #voters = new Map<string, Known>();

  /** Sets the voters that matter, and forgets the others. */
  track(ids: readonly string[], nowMs: number): void {
    for (const id of this.#voters.keys()) if (!ids.includes(id)) this.#voters.delete(id);
    for (const id of ids) if (!this.#voters.has(id)) this.#voters.set(id, { sinceMs: nowMs });
  }

  get gone(): string[] {
    return [...this.#voters].flatMap(([id, { isGone }]) => (isGone ? id : []));
  }

  isGone(id: string): boolean {
    return this.#voters.get(id)?.isGone === true;
  }

  leftAt(id: string): string | undefined {
    return this.#voters.get(id)?.leftAt;
  }

  /** Another member has proof for these voters. */
  reported(ids: readonly string[]): void {
    for (const [id, voter] of this.#voters) voter.isGone ||= ids.includes(id);
  }

  /** A member has announced its leave. @param boot - of its latest status, since a new process may have its id. */
  left(name: string, boot: string | undefined, address: string): void {
    for (const [id, voter] of this.#voters)
      if (nameOf(id) === name && (boot ?? bootOf(id)) === bootOf(id))
        Object.assign(voter, { isGone: true, leftAt: address });
  }

  /** The voters, not known to be gone, whose socket this other process has. */
  sharingSocket(boot: string): Known[] {
    const socket = socketOf(boot);
    const shares = (other: string) => socket !== undefined && other !== boot && socketOf(other) === socket;
    return [...this.#voters].flatMap(([id, voter]) => (!voter.isGone && shares(bootOf(id)) ? voter : []));
  }

  /** A process was running at some time after `sinceMs`. A voter that had its socket before then has stopped. */
  ran(boot: string, sinceMs: number): void {
    for (const voter of this.sharingSocket(boot)) voter.isGone = voter.sinceMs <= sinceMs;
  }

  /** Whether a lookup is still needed to see that `join` resolves to the voters. */
  get needsLookup(): boolean {
    return [...this.#voters.values()].some(({ isGone, isListed }) => !isGone && !isListed);
  }

  /** @param live - the members that are known to run. */
  lookedUp({ members }: Listing, live: readonly string[], nowMs: number): void {
    for (const [id, voter] of this.#voters) {
      if (members.includes(nameOf(id))) voter.isListed = true;
      else if (live.includes(nameOf(id)) && nowMs - voter.sinceMs >= DNS_LAG_MS) voter.isListed ??= false;
    }
  }

  /**
   * Whether `join` would resolve to this voter if it were running. A sighting does not shorten the wait: it may
   * be the record of an earlier replica at that address, and the next lookup may reach an older cache.
   */
  wouldBeListed(id: string, nowMs: number): boolean {
    const voter = this.#voters.get(id);
    return voter !== undefined && voter.isListed !== false && nowMs - voter.sinceMs >= DNS_LAG_MS;
  }
}
