/**
 * Version vectors: for this replica and each peer, the time up to which it has all writes of each writer. Their minimum
 * is the stable time, up to which all replicas have everything. Tombstones below it are no longer needed.
 * @source causal stability, Baquero and others 2014, with times instead of counts
 */

/** With more replicas, vectors are not sent and nothing is collected. This many take 7 KiB per comparison. */
export const REPLICAS_MAX = 256;

/** The state that another replica has reported. */
export interface Has {
  readonly writer: string;
  readonly has: ReadonlyMap<string, number>;
  readonly floor: number;
  /** Its GC watermark, capped. A later one could drop entries that have not arrived here yet. */
  readonly believed: number;
}

interface Peer extends Has {
  readonly member: string;
}

export class VersionVectors {
  /** By writer: the time up to which this replica has everything. */
  readonly #has = new Map<string, number>();
  /** By writer: the replicas that have compared with this one. */
  readonly #peers = new Map<string, Peer>();
  /** Members that have reported that they do not keep this store. */
  readonly #without = new Set<string>();

  constructor(public writer: string) {}

  /** The number of other replicas. */
  get size(): number {
    return this.#peers.size;
  }

  /** This replica's vector for a message. Its own writer comes first. */
  encode(now: number): [writers: string[], times: number[]] {
    const writers = this.#peers.size < REPLICAS_MAX ? [this.writer, ...this.#peers.keys()] : [this.writer];
    return [writers, writers.map((one) => (one === this.writer ? now : (this.#has.get(one) ?? 0)))];
  }

  /** Records a replica's reported state. A restarted member is a new replica and replaces its former one. */
  onVersions(member: string, theirs: Has): void {
    const { writer } = theirs;
    for (const [other, peer] of this.#peers) if (peer.member === member && other !== writer) this.#peers.delete(other);
    this.#peers.set(writer, { member, ...theirs });
    this.#without.delete(member);
  }

  /** Notes that a member does not keep this store. */
  without(member: string): void {
    this.#without.add(member);
  }

  /** Whether a member has reported that it does not keep this store. */
  isWithout(member: string): boolean {
    return this.#without.has(member);
  }

  /** Whether none of these members keeps this store. */
  allWithout(members: readonly string[]): boolean {
    return members.every((one) => this.#without.has(one));
  }

  /** Notes that this replica has everything that another one had. */
  synced(has: ReadonlyMap<string, number>): void {
    for (const [writer, time] of has) this.#has.set(writer, Math.max(time, this.#has.get(writer) ?? 0));
    // A hostile peer may name new writers each time.
    if (this.#has.size > 2 * REPLICAS_MAX) this.#prune();
  }

  /** Removes all members but these. */
  keep(members: ReadonlySet<string>): void {
    for (const [writer, { member }] of this.#peers) if (!members.has(member)) this.#peers.delete(writer);
    for (const member of this.#without) if (!members.has(member)) this.#without.delete(member);
    this.#prune();
  }

  /** The latest GC watermark of a member. */
  floorOf(member: string): number {
    for (const peer of this.#peers.values()) if (peer.member === member) return peer.floor;
    return 0;
  }

  /** Whether each of these members has sent its vector or reported that it does not keep the store. */
  allReported(members: readonly string[]): boolean {
    return this.unreported(members).length === 0;
  }

  /** The members that have not sent their state yet. */
  unreported(members: readonly string[]): string[] {
    const received = new Set(Array.from(this.#peers.values(), ({ member }) => member));
    return members.filter((one) => !received.has(one) && !this.#without.has(one));
  }

  /** Removes writers that no replica names any more. */
  #prune(): void {
    const named = new Set(this.#peers.keys());
    for (const { has } of this.#peers.values()) for (const writer of has.keys()) named.add(writer);
    for (const writer of this.#has.keys()) if (!named.has(writer)) this.#has.delete(writer);
  }

  /** How many replicas have everything that was written here up to a time. */
  having(time: number): number {
    let count = 0;
    for (const { has } of this.#peers.values()) if ((has.get(this.writer) ?? 0) > time) count++;
    return count;
  }

  /**
   * The stable time. It is 0 while the vector of a member is missing, and when there is no other replica: this one may
   * have lost sight of them.
   * @param now - a time later than all writes of this replica.
   */
  stable(now: number, members: readonly string[]): number {
    if (this.#peers.size === 0 || this.#peers.size >= REPLICAS_MAX) return 0;
    if (!this.allReported(members)) return 0;
    let stable = now;
    for (const writer of this.#peers.keys()) stable = Math.min(stable, this.#has.get(writer) ?? 0);
    for (const { has } of this.#peers.values()) {
      // A writer that only another replica has met may have writes that nobody here knows.
      for (const writer of has.keys()) if (writer !== this.writer && !this.#peers.has(writer)) return 0;
      stable = Math.min(stable, has.get(this.writer) ?? 0);
      for (const writer of this.#peers.keys()) stable = Math.min(stable, has.get(writer) ?? 0);
    }
    return stable;
  }
}
