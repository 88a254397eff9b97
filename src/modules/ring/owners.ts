/** The current owners of a ring's keys. The placement is rebuilt on the first lookup after a change. */
import type { Member, MemberId } from '../../index.js';
import { Placement } from './placement.js';

/** A placement, and its members in the order of its ids. */
export interface View {
  readonly placement: Placement;
  readonly members: readonly Member[];
}

export class Owners {
  readonly #members = new Map<MemberId, Member>();
  #placement = new Placement([]);
  #isPlacementStale = false;
  #view: View | undefined;

  get size(): number {
    return this.#members.size;
  }

  get view(): View {
    return this.#view ?? this.#rebuild();
  }

  /** Adds or updates a member, or removes it if `member` is undefined. @returns whether keys have moved. */
  set(id: MemberId, member: Member | undefined): boolean {
    const before = this.#members.get(id);
    if (before === member) return false;
    if (member) this.#members.set(id, member);
    else this.#members.delete(id);
    this.#view = undefined;
    const moved = !before || !member;
    this.#isPlacementStale ||= moved;
    return moved;
  }

  of(slot: number): Member | undefined {
    const { placement, members } = this.view;
    return members[placement.owner(slot)];
  }

  #rebuild(): View {
    if (this.#isPlacementStale) this.#placement = new Placement(this.#members.keys(), this.#placement);
    this.#isPlacementStale = false;
    const placement = this.#placement;
    this.#view = { placement, members: placement.ids.map((id) => this.#members.get(id) as Member) };
    return this.#view;
  }
}
