/**
 * The replica set for majority writes: all full members that have kept the store. Dead ones still count, even after the
 * cluster has forgotten them, or the smaller side of a partition would eventually be a majority. A member stops
 * counting when it leaves, is replaced, or is forgotten by an operator. Leaves count only if no full member keeps the
 * store.
 */

/** Removed members that are remembered, so that no other replica adds them again. Source: guess, some 300 KiB. */
const STRUCK_MAX = 4096;
/**
 * Missing members that are sent to others, or counted although the cluster has forgotten them. Source: as the replicas
 * that compare.
 */
export const MISSING_MAX = 256;

/** The other members, as the cluster knows them. */
export interface Look {
  readonly alive: readonly string[];
  readonly all: readonly string[];
  /** Those that are no leaves. */
  readonly full: readonly string[];
  /** Those that will not come back, each with the member that has replaced it, or an empty string. */
  readonly ended: ReadonlyMap<string, string>;
}

export class ReplicaSet {
  #alive: ReadonlySet<string> = new Set();
  #full = new Set<string>();
  /** Members that count and that the cluster has forgotten. */
  readonly #lost = new Set<string>();
  /** Members that no longer count, each with its successor, or an empty string. */
  readonly #struck = new Map<string, string>();
  /** Members that have been replaced, but are still alive for the cluster. */
  readonly #claimed = new Map<string, string>();
  /** Whether the whole replica set is known: another replica has sent it, or this one was the first. */
  knows = false;

  /**
   * @param isWithout - whether a member does not keep this store. @returns the members that still count or may count.
   */
  look({ alive, all, full, ended }: Look, isWithout: (member: string) => boolean): string[] {
    this.#alive = new Set(alive);
    // A living member counts again.
    for (const member of alive) this.#struck.delete(member);
    for (const [member, successor] of [...this.#claimed, ...ended]) this.remove(member, successor);
    const before = this.#full;
    this.#full = new Set(full.filter((member) => !this.#struck.has(member)));
    for (const member of before) if (!this.#full.has(member) && !isWithout(member)) this.#lose(member);
    return all.filter((member) => !this.#struck.has(member));
  }

  #lose(member: string): void {
    if (!this.#struck.has(member) && this.#lost.size < MISSING_MAX) this.#lost.add(member);
  }

  /**
   * Removes a member, unless it is alive. Its successor counts from now on, even when the cluster does not know it yet.
   */
  remove(member: string, successor = ''): void {
    this.#claimed.delete(member);
    if (this.#alive.has(member)) {
      if (successor && this.#claimed.size < MISSING_MAX) this.#claimed.set(member, successor);
      return;
    }
    const counts = this.#full.has(member) || this.#lost.has(member);
    this.#full.delete(member);
    this.#lost.delete(member);
    this.#struck.delete(member);
    this.#struck.set(member, successor);
    if (counts && successor) this.#lose(successor);
    for (const oldest of this.#struck.keys()) if (this.#struck.size > STRUCK_MAX) this.#struck.delete(oldest);
  }

  /** Adds the absent members that a peer reports. @returns those that no longer count, each with its successor. */
  missed(members: readonly string[]): string[] {
    for (const member of members) this.#lose(member);
    return members.flatMap((member) => (this.#struck.has(member) ? [member, this.#successor(member)] : []));
  }

  /** The last member in the chain of successors. */
  #successor(member: string): string {
    let last = this.#struck.get(member) ?? '';
    // The bound ends the loop even if a hostile peer has created a cycle.
    for (let i = 0; i < this.#struck.size && this.#struck.has(last); i++) last = this.#struck.get(last) as string;
    return last;
  }

  /** The full members that are alive. */
  present(): string[] {
    return [...this.#full].filter((member) => this.#alive.has(member));
  }

  /** The other members that count. */
  voters(): Set<string> {
    return new Set([...this.#full, ...this.#lost]);
  }

  /** The members that count and are not alive. */
  missing(): string[] {
    return [...this.voters()].filter((member) => !this.#alive.has(member)).slice(0, MISSING_MAX);
  }
}
