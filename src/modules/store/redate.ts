/**
 * Corrects the times that a leaf's wrong clock gave to entries that no other replica has: drafts (see `leaf-clock.ts`),
 * and entries that are too far in the future to be accepted. Each moves by the clock's error, so an old write stays old.
 * It keeps its writer and therefore its id, so no counter can hold it twice.
 */
import type { WriteAcks } from './acks.js';
import type { ReplicaContext } from './context.js';
import { compareEntries, type Entry, renewedEntry } from './entry.js';
import { earlier, unixMsOf } from './hybrid-clock.js';
import type { Drafts } from './machine.js';
import type { Merge } from './merge.js';
import type { StoreOutbox } from './outbox.js';

export interface RedatingReplica extends ReplicaContext {
  readonly merge: Merge;
  readonly outbox: StoreOutbox;
  readonly acks: WriteAcks;
  writtenThrough: number;
  aheadMs(time: number): number;
  changeWriter(last: number): void;
}

export class Redating {
  /** The former versions of moved entries that were no drafts. */
  readonly #originals = new WeakMap<Entry, Entry>();
  /** The ids of entries that stay in the future, because the clock's error does not explain them. */
  #future: string[] = [];
  #hasRun = false;

  constructor(private readonly replica: RedatingReplica) {}

  /**
   * @param offsetMs - the right time minus the wall clock.
   * @param sentThrough - the latest time that this replica may have sent.
   */
  run(drafts: ReadonlyMap<string, Drafts>, offsetMs: number, sentThrough: number): void {
    const { replica } = this;
    const { table, seen } = replica;
    // Later on, entries in the future are from a gateway with another time, whose replicas have them.
    const isFirst = !this.#hasRun;
    this.#hasRun = true;
    const draftsOf = ({ id, writer, time }: Entry) => {
      const own = drafts.get(writer);
      return own && time > own.after && own.settled?.get(id) !== time ? own : undefined;
    };
    const shiftMsOf = (entry: Entry) => {
      const own = draftsOf(entry);
      const shiftMs = own || (isFirst && this.#isFuture(entry.time)) ? offsetMs - (own?.offsetMs ?? 0) : 0;
      return this.#isFuture(earlier(entry.time, -shiftMs)) ? 0 : shiftMs;
    };
    const wrong = [...table.all()].filter((entry) => shiftMsOf(entry) !== 0).sort(compareEntries);
    const covered = new Set(wrong.filter(({ writer, time }) => time <= seen.through(writer)));
    // Drafts keep their order, and stay later than what they have overwritten.
    let after = Math.min(...Array.from(drafts.values(), (one) => one.after));
    if (this.#isFuture(after)) after = 0;
    for (const entry of wrong) {
      const moved = shifted(entry, shiftMsOf(entry), draftsOf(entry) ? after : 0);
      if (draftsOf(entry)) after = moved.time;
      else this.#originals.set(moved, entry);
      replica.merge.replace(entry, moved);
      if (covered.has(entry)) seen.reset(moved.time, moved.writer);
    }
    const current = (entry: Entry) =>
      shiftMsOf(entry) === 0 ? entry : (table.get(entry.id) ?? shifted(entry, shiftMsOf(entry), 0));
    replica.outbox.resendDrafts();
    replica.outbox.replace(current);
    replica.acks.replace(current);
    this.#resetClock(sentThrough, wrong.length > 0);
    if (wrong.length === 0) return;
    if (!wrong.every(draftsOf)) {
      const message = `saved entries were ahead of the gateway's time, and were dated back by ${Math.round(-offsetMs / 1000)} s; if this device's clock is right, check the servers' clocks`;
      replica.effects.push({ type: 'warn', message });
    }
    replica.writtenThrough = replica.clock.last;
    replica.save(seen.marks(), []);
  }

  /**
   * New writes follow all entries but those in the future.
   * @param hasMoved - entries were re-dated, so `sentThrough` may be the wrong date that one of them was loaded with.
   */
  #resetClock(sentThrough: number, hasMoved: boolean): void {
    const { replica } = this;
    let last = Math.max(
      0,
      ...[replica.table.floor, hasMoved ? 0 : sentThrough].filter((time) => !this.#isFuture(time)),
    );
    this.#future = [];
    for (const { id, time } of replica.table.all()) {
      if (this.#isFuture(time)) this.#future.push(id);
      else last = Math.max(last, time);
    }
    if (Math.max(sentThrough, replica.seen.through(replica.vectors.writer)) > last) replica.changeWriter(last);
    else replica.clock.reset(last);
  }

  /** Call it with arriving entries. A moved entry stays later than its writer's earlier version, which others may have. */
  keepOrder(entries: readonly Entry[]): void {
    const { table, merge } = this.replica;
    for (const entry of entries) {
      const held = table.get(entry.id);
      const original = held && this.#originals.get(held);
      if (!held || original?.writer !== entry.writer) continue;
      if (compareEntries(entry, held) <= 0 || compareEntries(entry, original) >= 0) continue;
      const later = renewedEntry(held, Math.min(entry.time + 1, original.time));
      this.#originals.set(later, original);
      merge.replace(held, later);
    }
  }

  /** Lets new local entries replace those in the future, which would win. */
  overwrite(entries: readonly Entry[]): void {
    const { table } = this.replica;
    for (const entry of entries) {
      const held = table.get(entry.id);
      // An older version stays in place, so that watchers see a change.
      if (held && held.time > entry.time) this.replica.merge.replace(held, renewedEntry(held, entry.time - 1));
    }
  }

  problem(): string | undefined {
    const times = this.#future
      .flatMap((id) => this.replica.table.get(id) ?? [])
      // Other tombstones remove only a version that nobody has accepted.
      .filter(({ kind, removed, time }) => (kind === 'register' || !removed) && this.#isFuture(time))
      .map(({ time }) => time);
    if (times.length === 0) return undefined;
    const until = new Date(unixMsOf(times.reduce((a, b) => Math.max(a, b)))).toISOString();
    return `a wrong clock has dated ${times.length} entries up to ${until}, and each syncs only at its date; write the values again to sync them now`;
  }

  #isFuture(time: number): boolean {
    return this.replica.aheadMs(time) > 0;
  }
}

/** @param after - the result is later than this time. */
function shifted(entry: Entry, byMs: number, after: number): Entry {
  const expiresAtMs = entry.expiresAtMs && Math.min(Math.max(1, entry.expiresAtMs + byMs), Number.MAX_SAFE_INTEGER);
  return renewedEntry({ ...entry, expiresAtMs }, Math.max(earlier(entry.time, -byMs), after + 1));
}
