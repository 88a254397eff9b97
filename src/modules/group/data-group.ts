/** A group with a value for each member, such as a connection or its last message. */
import { whenAborted } from '../../base/drive.js';
import { GossipError } from '../../base/errors.js';
import { checkSelector, readOptions } from '../../base/read-options.js';
import type { Cluster, Member, MemberId } from '../../index.js';
import type { GroupCriteria } from './criteria.js';
import { Group } from './group.js';
import type { GroupEvent } from './roster.js';

/** Options for a data group: its conditions, and callbacks that manage each member's value. */
export interface DataGroupOptions<T> extends GroupCriteria {
  /**
   * Creates the value for a member that enters the group. If it throws, the member stays in the
   * group without a value until the member next changes.
   */
  create: (member: Member) => T;
  /** Returns the value to keep after a member changes. By default the value is unchanged. */
  update?: (value: T, member: Member) => T;
  /**
   * Cleans up the value of a member that left the group. Also called for every member when the
   * group or the cluster closes.
   */
  drop?: (value: T, member: Member) => void;
}

/** A {@link Group} that stores a value for each member. Created by {@link createDataGroup}. */
export class DataGroup<T> extends Group {
  readonly #values = new Map<MemberId, [member: Member, value: T]>();
  readonly #drop: DataGroupOptions<T>['drop'];
  readonly #stay: () => void;

  /** @internal Use {@link createDataGroup}. */
  constructor(cluster: Cluster, options: DataGroupOptions<T>) {
    const kinds = { create: 'any', update: 'function', drop: 'function', tag: 'any', where: 'any' } as const;
    const { create, update = (value: T) => value, drop, ...criteria } = readOptions(options, kinds);
    if (typeof create !== 'function')
      throw new GossipError('ERR_OPTION', 'option create must be a function that takes a member');
    checkSelector(options, 'tag');
    super(cluster, criteria);
    this.#drop = drop;
    const take = ({ member }: GroupEvent) => {
      // The values have been dropped, and a new one never would be.
      if (cluster.closed.aborted) return;
      const known = this.#values.get(member.id);
      this.#values.set(member.id, [member, known ? update(known[1], member) : create(member)]);
    };
    // The first handler, so that later ones find the new values.
    this.on('entered', take);
    this.on('change', take);
    this.on('left', ({ member }) => {
      const known = this.#values.get(member.id);
      this.#values.delete(member.id);
      if (known) drop?.(known[1], member);
    });
    for (const member of this) this.call('entered', () => take({ type: 'entered', member }));
    this.#stay = whenAborted(cluster.closed, () => this.#dropAll());
  }

  /** Returns a member's value, or `undefined` if the member is not in the group. */
  get(member: Member | MemberId): T | undefined {
    return this.#values.get(typeof member === 'string' ? member : member.id)?.[1];
  }

  /**
   * Replaces a member's value.
   * @returns false, and changes nothing, if the member is not in the group.
   */
  set(member: Member | MemberId, value: T): boolean {
    const known = this.#values.get(typeof member === 'string' ? member : member.id);
    if (known) known[1] = value;
    return known !== undefined;
  }

  /** Iterates over the members and their values, in the order they entered the group. */
  entries(): IterableIterator<[member: Member, value: T]> {
    return this.#values.values();
  }

  override close(): void {
    super.close();
    this.#stay();
    this.#dropAll();
  }

  #dropAll(): void {
    const dropped = [...this.#values.values()];
    this.#values.clear();
    for (const [member, value] of dropped) {
      this.call('left', () => this.#drop?.(value, member));
    }
  }
}
