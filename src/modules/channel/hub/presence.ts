/**
 * The presence list of one channel at one hub. Each hub is the only writer of its own subscribers'
 * claims, so lists need no conflict resolution. A subscription that moves is claimed by two hubs for a
 * moment, and the later claim is shown.
 */
import { isSamePresence, type PresenceChange } from '../../../subscriptions/port.js';

/** A hub's statement that a subscription is present. */
export interface Claim extends PresenceChange {
  /** The link that it came from; `undefined` for a local subscriber. */
  readonly owner: object | undefined;
  /** When the subscription appeared at that hub. */
  readonly version: number;
  state: Uint8Array;
  /** Its connection or hub is gone. It is shown until it expires or another claim replaces it. */
  lingers: boolean;
  /** The next older claim with the same key. */
  older: Claim | undefined;
}

export class PresenceList {
  /** The newest claim of each key. A lingering claim is always the only one. */
  readonly #claims = new Map<string, Claim>();
  /** The entries that have changed since `takeChanges`, as they were before. */
  #changed: Map<string, PresenceChange | undefined> | undefined;
  /** A new subscriber has seen some of those changes, so one that is undone must be delivered too. */
  #isPartlySeen = false;
  /** The users of the new entries among them. */
  #joined: Set<string> | undefined;

  get size(): number {
    return this.#claims.size;
  }

  has(key: string): boolean {
    return this.#claims.has(key);
  }

  shows(claim: Claim): boolean {
    return this.#claims.get(claim.key) === claim;
  }

  countOf(user: string): number {
    let count = 0;
    for (const claim of this.#claims.values()) if (claim.user === user) count++;
    return count;
  }

  /** Whether a user has an entry that `takeChanges` has yet to return. */
  hasJustJoined(user: string): boolean {
    return !!this.#joined?.has(user);
  }

  /** The entries for a new subscriber. It ignores the later changes that it already has. */
  list(): PresenceChange[] {
    this.#isPartlySeen = !!this.#changed;
    return Array.from(this.#claims.values(), shown);
  }

  /** The claims of one owner that do not linger. */
  of(owner: object | undefined): Claim[] {
    const claims = [...this.#claims.keys()].flatMap((key) => this.#all(key));
    return claims.filter((claim) => claim.owner === owner && !claim.lingers);
  }

  find(owner: object, key: string, version: number): Claim | undefined {
    let claim = this.#claims.get(key);
    while (claim && (claim.owner !== owner || claim.version !== version)) claim = claim.older;
    return claim;
  }

  add(owner: object | undefined, key: string, version: number, user: string, state: Uint8Array): Claim {
    const claim: Claim = { owner, key, version, user, state, lingers: false, older: undefined };
    if (this.#claims.get(key)?.user !== user) this.#joined = (this.#joined ?? new Set<string>()).add(user);
    this.#replace(key, [claim, ...this.#all(key).filter(({ lingers }) => !lingers)]);
    return claim;
  }

  update(claim: Claim, state: Uint8Array): void {
    this.#touch(claim.key);
    claim.state = state;
  }

  /** @returns true if the claim now lingers. The caller must remove it later. */
  remove(claim: Claim, lingers: boolean): boolean {
    const others = this.#all(claim.key).filter((one) => one !== claim);
    claim.lingers = lingers && others.length === 0;
    if (!claim.lingers) this.#replace(claim.key, others);
    return claim.lingers;
  }

  /** Returns the differences since the last call. */
  takeChanges(): PresenceChange[] {
    const changes: PresenceChange[] = [];
    for (const [key, before] of this.#changed ?? []) {
      const now = this.#claims.get(key);
      if (this.#isPartlySeen || !isSamePresence(before, now))
        changes.push(now ? shown(now) : { key, user: before?.user ?? '', state: undefined });
    }
    this.#changed = this.#joined = undefined;
    this.#isPartlySeen = false;
    return changes;
  }

  #all(key: string): Claim[] {
    const all: Claim[] = [];
    for (let claim = this.#claims.get(key); claim; claim = claim.older) all.push(claim);
    return all;
  }

  #replace(key: string, claims: Claim[]): void {
    this.#touch(key);
    claims.sort((a, b) => b.version - a.version);
    for (const [at, claim] of claims.entries()) claim.older = claims[at + 1];
    if (claims[0]) this.#claims.set(key, claims[0]);
    else this.#claims.delete(key);
  }

  #touch(key: string): void {
    this.#changed ??= new Map();
    if (this.#changed.has(key)) return;
    const claim = this.#claims.get(key);
    this.#changed.set(key, claim && shown(claim));
  }
}

function shown({ key, user, state }: Claim): PresenceChange {
  return { key, user, state };
}
