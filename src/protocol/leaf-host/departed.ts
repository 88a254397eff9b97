/**
 * Tracks which leaves know a member that has departed. A leaf ignores the record of an unknown member unless that is
 * active, and drops the messages of unknown senders.
 */
import { isActive, type MemberRow } from '../membership/row.js';
import type { Leaf } from './gateway-context.js';

export class Departed {
  /** Orders the events below, which may happen within one millisecond. */
  #order = 0;
  /** Until when leaves were shown each member as active. */
  readonly #activeUntil = new WeakMap<MemberRow, number>();
  /** Since when each leaf has got every update, and the departed members that it was shown anyway. */
  readonly #leaves = new WeakMap<Leaf, { readonly since: number; shown?: WeakSet<MemberRow> }>();

  /** Leaves get a member's current state. */
  published(row: MemberRow | undefined): void {
    if (!row) return;
    if (isActive(row)) this.#activeUntil.set(row, Number.POSITIVE_INFINITY);
    else if (this.#activeUntil.get(row) === Number.POSITIVE_INFINITY) this.#activeUntil.set(row, ++this.#order);
  }

  /** A leaf has got the member list, or has caught up with it. */
  listed(leaf: Leaf): void {
    this.#leaves.set(leaf, { since: ++this.#order });
  }

  knows(leaf: Leaf, row: MemberRow): boolean {
    const { since = Number.POSITIVE_INFINITY, shown } = this.#leaves.get(leaf) ?? {};
    return since < (this.#activeUntil.get(row) ?? 0) || shown?.has(row) === true;
  }

  shown(leaf: Leaf, row: MemberRow): void {
    const known = this.#leaves.get(leaf);
    if (known) known.shown = (known.shown ?? new WeakSet()).add(row);
  }
}
