/**
 * Remembers since when members have been suspected. A congested gateway refutes each suspicion, but falls behind on
 * broadcasts.
 */
import type { MemberRow } from '../membership/row.js';
import { REPEATED_MS } from './inbox-transfer.js';

export class SuspectedSince {
  /** Keyed by the member's row, so that the entry is freed with it. */
  readonly #periods = new WeakMap<MemberRow, { readonly firstMs: number; readonly lastMs: number }>();

  changed(row: MemberRow | undefined, nowMs: number): void {
    if (row?.state !== 'suspect' || row.via) return;
    this.#periods.set(row, { firstMs: this.get(row, nowMs), lastMs: nowMs });
  }

  /** The first of a member's suspicions since its last minute without one, or `nowMs` if there is none. */
  get(row: MemberRow | undefined, nowMs: number): number {
    const period = row && this.#periods.get(row);
    return period && nowMs - period.lastMs < REPEATED_MS ? period.firstMs : nowMs;
  }
}
