/** Sends this member's writes to all others, in batches of a few milliseconds. */

import type { ReplicaContext } from './context.js';
import { type Entry, type EntryData, idOf } from './entry.js';
import type { Drafts } from './machine.js';
import { pagesOf } from './messages.js';

/**
 * Writes within this time are sent together. Source: guess, above a turn of the event loop, and too short to notice.
 */
const SEND_AFTER_MS = 5;

export class StoreOutbox {
  readonly #entries = new Map<string, Entry>();
  /** What a paused leaf has queued, and may withdraw. */
  readonly #drafts = new Map<string, Entry>();
  /** When the entries are sent. */
  atMs = Number.POSITIVE_INFINITY;
  /** The others were sent everything that was written here up to this time. */
  sentThrough = 0;

  constructor(private readonly replica: ReplicaContext) {}

  add(entries: readonly Entry[], nowMs: number): void {
    if (entries.length === 0) return;
    for (const entry of entries) this.#entries.set(entry.id, entry);
    this.atMs = Math.min(this.atMs, nowMs + SEND_AFTER_MS);
  }

  /** Sends the queued drafts again with the next tick. */
  resendDrafts(): void {
    for (const [id, entry] of this.#drafts) if (!this.#entries.has(id)) this.#entries.set(id, entry);
    if (this.#drafts.size > 0) this.atMs = Number.NEGATIVE_INFINITY;
    this.#drafts.clear();
  }

  /** Replaces each unsent entry with its re-dated version. */
  replace(current: (entry: Entry) => Entry): void {
    for (const [id, entry] of this.#entries) this.#entries.set(id, current(entry));
  }

  /** Limits the drafts, by dropping those that the table has collected. */
  #keepDrafts(): void {
    const { table } = this.replica;
    for (const [id, entry] of this.#entries) this.#drafts.set(id, entry);
    if (this.#drafts.size <= 2 * table.size) return;
    for (const id of this.#drafts.keys()) if (!table.get(id)) this.#drafts.delete(id);
  }

  /** @param drafts - those of a paused leaf, by writer. */
  tick(nowMs: number, drafts?: ReadonlyMap<string, Drafts>): void {
    if (nowMs < this.atMs) return;
    const { replica } = this;
    const { writer } = replica.vectors;
    // A tombstone follows the write that replaced its entry. In the other order, receivers would see the field deleted.
    const timeOf = (entry: Entry) => ((entry.removed && this.#entries.get(idOf({ ...entry, writer }))) || entry).time;
    const timed = Array.from(this.#entries.values(), (entry) => ({ entry, time: timeOf(entry) }));
    timed.sort((a, b) => a.time - b.time || b.entry.time - a.entry.time);
    for (const page of pagesOf(timed.map(({ entry }) => entry))) {
      if (drafts) {
        const message = replica.messageOf(page);
        replica.effects.push({ type: 'tell', message, drafts: message.w.flatMap((one) => drafts.get(one) ?? []) });
        continue;
      }
      const last = lastOf(writer, page);
      const b = this.sentThrough;
      const message = last > b ? { ...replica.messageOf(page, [writer]), b } : replica.messageOf(page);
      this.sentThrough = Math.max(b, last);
      replica.effects.push({ type: 'tell', message });
    }
    if (drafts) this.#keepDrafts();
    this.#entries.clear();
    this.atMs = Number.POSITIVE_INFINITY;
  }
}

/** The time of a writer's latest entry among these; 0: there is none. */
export function lastOf(writer: string, entries: readonly EntryData[]): number {
  return entries.reduce((last, one) => (one.writer === writer ? Math.max(last, one.time) : last), 0);
}
