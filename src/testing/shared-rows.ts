/**
 * A copy-on-write member table. Each simulated member copies only the rows that it changes, so ten thousand members can
 * start with full tables, which would otherwise need a hundred million rows.
 */

import { GossipError } from '../base/errors.js';
import type { MemberId } from '../base/member-id.js';
import type { Machine } from '../protocol/machine.js';
import { Core } from '../protocol/member.js';
import { BUCKETS, bucketOf, hash, MemberRow } from '../protocol/membership/row.js';

/**
 * Makes all full members know each other.
 * @returns the table of each of them.
 * @throws GossipError `ERR_OPTION`: one of them already knows another member.
 */
export function connectCores(machines: readonly Machine[], nowMs: number): Map<Machine, SharedRows> {
  const cores = machines.filter((machine) => machine instanceof Core);
  if (cores.some(({ members }) => members.size > 1)) {
    throw new GossipError('ERR_OPTION', 'connectAll() requires members that do not know any other member yet');
  }
  const buckets = new Uint32Array(BUCKETS);
  const list = cores
    .map(({ self }) => self)
    .sort((a, b) => (a.id < b.id ? -1 : 1))
    .map((self) => {
      const row = new MemberRow(self, nowMs, self.traits);
      const bucket = bucketOf(row.id);
      buckets[bucket] = (buckets[bucket] as number) ^ hash(row);
      return Object.freeze(row);
    });
  const places = new Map(list.map(({ id }, place) => [id, place]));
  const latest = list.reduce((time, { incarnation }) => (incarnation > time ? incarnation : time), 0n);
  const all = list.map(({ id }) => id);
  const tables = new Map<Machine, SharedRows>();
  for (const core of cores) {
    const rows = new SharedRows(places, list, core.self);
    tables.set(core, rows);
    const ids = [...all];
    ids.splice(places.get(core.self.id) as number, 1);
    core.members.adopt(rows, rows.natives, buckets);
    core.probeOrder.adopt(ids);
    core.hlc.observe(latest);
    core.neighbours.search(true);
    for (const id of core.leaves.host ? ids : []) core.leaves.host?.changed(id, true);
  }
  return tables;
}

/**
 * The table of one member. Its own rows replace the shared ones. The map itself has only members that are not among the
 * shared ones.
 */
export class SharedRows extends Map<MemberId, MemberRow> {
  /** By index in the shared list: the member's own row, or `null` when the member is gone. */
  readonly #own: (MemberRow | null | undefined)[];
  #gone = 0;
  readonly #natives: MemberRow[];

  /** @param list - the shared rows. Nobody may change them. */
  constructor(
    private readonly places: ReadonlyMap<MemberId, number>,
    private readonly list: readonly MemberRow[],
    self: MemberRow,
  ) {
    super();
    const place = places.get(self.id) as number;
    this.#own = Array(list.length);
    this.#own[place] = self;
    this.#natives = [...list];
    // The last row takes this member's place.
    const last = this.#natives.pop() as MemberRow;
    if (last.id !== self.id) this.#take(list.length - 1, place);
  }

  /** All rows except the member's own. When the member changes a shared row, the copy replaces it here. */
  get natives(): MemberRow[] {
    return this.#natives;
  }

  override get size(): number {
    return this.list.length + super.size - this.#gone;
  }

  override get(id: MemberId): MemberRow | undefined {
    const place = this.places.get(id);
    if (place === undefined) return super.get(id);
    const own = this.#own[place];
    return own === undefined ? this.#take(place) : (own ?? undefined);
  }

  /** The row of a member, for reading only. It may be shared. */
  peek(id: MemberId): MemberRow | undefined {
    const place = this.places.get(id);
    if (place === undefined) return super.get(id);
    const own = this.#own[place];
    return own === undefined ? this.list[place] : (own ?? undefined);
  }

  override has(id: MemberId): boolean {
    return this.peek(id) !== undefined;
  }

  override set(id: MemberId, row: MemberRow): this {
    const place = this.places.get(id);
    if (place === undefined) return super.set(id, row);
    if (this.#own[place] === null) this.#gone--;
    this.#own[place] = row;
    return this;
  }

  override delete(id: MemberId): boolean {
    const place = this.places.get(id);
    if (place === undefined) return super.delete(id);
    if (this.#own[place] === null) return false;
    this.#own[place] = null;
    this.#gone++;
    return true;
  }

  override values(): MapIterator<MemberRow> {
    return this.#values() as MapIterator<MemberRow>;
  }

  *#values(): Generator<MemberRow> {
    for (let place = 0; place < this.list.length; place++) {
      const own = this.#own[place];
      if (own !== null) yield own ?? (this.list[place] as MemberRow);
    }
    yield* super.values();
  }

  /** Replaces a shared row by a copy. @param at - its index in `natives`. */
  #take(place: number, at = place): MemberRow {
    const shared = this.list[place] as MemberRow;
    const row = new MemberRow(shared, shared.stateMs, shared.traits);
    this.#own[place] = row;
    this.#natives[at] = row;
    return row;
  }
}
