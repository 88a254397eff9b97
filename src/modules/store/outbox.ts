/** Sends this member's writes to all others, in batches of a few milliseconds. */
import { type Cell, type CellData, idOf } from './cell.js';
import type { ReplicaContext } from './context.js';
import { pagesOf } from './messages.js';

/**
 * Writes within this time are sent together. Source: guess, above a turn of the event loop, and too short to notice.
 */
const TELL_AFTER_MS = 5;

export class StoreOutbox {
  readonly #cells = new Map<string, Cell>();
  /** When the entries are sent. */
  atMs = Number.POSITIVE_INFINITY;
  /** The others were sent everything that was written here up to this time. */
  toldThrough = 0;

  constructor(private readonly replica: ReplicaContext) {}

  add(cells: readonly Cell[], nowMs: number): void {
    if (cells.length === 0) return;
    for (const cell of cells) this.#cells.set(cell.id, cell);
    this.atMs = Math.min(this.atMs, nowMs + TELL_AFTER_MS);
  }

  tick(nowMs: number): void {
    if (nowMs < this.atMs) return;
    const { replica } = this;
    const { writer } = replica.vectors;
    // A tombstone follows the write that replaced its entry. In the other order, receivers would see the field deleted.
    const timeOf = (cell: Cell) => ((cell.removed && this.#cells.get(idOf({ ...cell, writer }))) || cell).time;
    const timed = Array.from(this.#cells.values(), (cell) => ({ cell, time: timeOf(cell) }));
    timed.sort((a, b) => a.time - b.time || b.cell.time - a.cell.time);
    for (const page of pagesOf(timed.map(({ cell }) => cell))) {
      const last = lastOf(writer, page);
      const b = this.toldThrough;
      const message = last > b ? { ...replica.messageOf(page, [writer]), b } : replica.messageOf(page);
      this.toldThrough = Math.max(b, last);
      replica.effects.push({ type: 'tell', message });
    }
    this.#cells.clear();
    this.atMs = Number.POSITIVE_INFINITY;
  }
}

/** The time of a writer's latest entry among these; 0: there is none. */
export function lastOf(writer: string, cells: readonly CellData[]): number {
  return cells.reduce((last, one) => (one.writer === writer ? Math.max(last, one.time) : last), 0);
}
