/**
 * Detects two live processes with the same id, as after a machine image was cloned, and notifies both. A restart or a
 * move to another address is not a conflict.
 *
 * - If a joiner's id is active at another address, we query that address, and reject the joiner if a process responds
 *   with the id. Without this rule, both processes would be members, and their competing refutations would triple the
 *   traffic.
 * - A member that sees its own id at another address joins the process there. That process rejects it, so both learn of
 *   the conflict.
 * - A few of those that learn a member's new address forward the record to the old address.
 *
 * Source: simulation; two clusters of 9 merge, each with a process of the same id. Both are notified after 5 ms;
 * without the second rule after 53 s, without the third after 35 s.
 */

import type { MemberId } from '../../base/member-id.js';
import type { MemberRecord } from '../../wire/packet.js';
import { sharesPart } from '../addresses.js';
import type { Context, MemberLookup, PartEffect } from '../context.js';
import { isActive, type MemberRow, toRecord } from './row.js';

interface ConflictContext extends Context {
  readonly members: MemberLookup & { readonly activeCount: number };
  readonly contacts: { contact(address: string): void };
  emit(effect: PartEffect | { type: 'conflict'; address: string }): void;
}

interface Look {
  /** The address that the joiner advertises, and the one in our table. */
  joiner: string;
  known: string;
  /** @param other - the other address at which the id is alive, if any. */
  done(other?: string): void;
}

export class IdConflicts {
  /** Joins that are on hold while we check whether their id is alive at another address. */
  readonly #looks = new Map<MemberId, Look>();
  /** The latest reported conflict, and until when repeats are suppressed. */
  #reported = { address: '', untilMs: 0 };

  constructor(private readonly context: ConflictContext) {}

  /**
   * Checks whether the process that our table lists under a joiner's id is still alive.
   * @param then - gets its address, or nothing if it is gone. Never called if an earlier check of the same id is still
   *   in flight.
   */
  look(row: MemberRow, joiner: string, then: (other?: string) => void): void {
    const { context } = this;
    if (!isActive(row) || row.via || row.dialect !== 'native' || sharesPart(row.address, joiner)) {
      then();
      return;
    }
    if (this.#looks.has(row.id)) return;
    const look: Look = {
      joiner,
      known: row.address,
      done: (other) => {
        if (this.#looks.get(row.id) !== look) return;
        this.#looks.delete(row.id);
        then(other);
      },
    };
    this.#looks.set(row.id, look);
    // A pull, not a ping: the old address may lead to the joiner itself, which acks any ping but ignores pulls from
    // unknown members.
    context.send(row, { type: 'pull', from: context.self.id, ids: [row.id] }, true);
    context.schedule(context.timing.probeTimeoutMs, () => look.done());
  }

  unreachable(address: string): void {
    for (const look of this.#looks.values()) if (sharesPart(look.known, address)) look.done();
  }

  /** Called when a member sends its own record. An address other than the joiner's proves a conflict. */
  isAt({ id, address }: MemberRecord): void {
    const look = this.#looks.get(id);
    if (look && !sharesPart(address, look.joiner)) look.done(address);
  }

  /**
   * Handles a claim about our own id, and contacts the other address if it names one.
   * @returns whether it describes the other process of a known conflict. The two would refute each other forever,
   *   adding a quarter more packets.
   */
  onRecord(said: Pick<MemberRecord, 'state'> & { readonly address?: string }): boolean {
    const { contacts, nowMs, self } = this.context;
    if (!isActive(said) || !said.address || sharesPart(said.address, self.address)) return false;
    if (said.address === this.#reported.address && nowMs < this.#reported.untilMs) return true;
    contacts.contact(said.address);
    return false;
  }

  moved(row: MemberRow, from: string): void {
    /** How many members, on average, notify the old address. Source: guess; one move in 150 goes unreported. */
    const TELLERS = 5;
    const { context } = this;
    if (!isActive(row) || row.via || row.dialect !== 'native' || sharesPart(row.address, from)) return;
    if (context.random.below(context.members.activeCount) >= TELLERS) return;
    const updates = [{ kind: 'record', record: toRecord(row, false) } as const];
    context.send(from, { type: 'news', from: context.self.id, news: updates }, false);
  }

  /** Reports that another live process has our id, at most once a minute for the same address. */
  found(address: string): void {
    /** Source: guess; nothing changes until an operator acts. */
    const REPORT_AGAIN_MS = 60_000;
    const { context } = this;
    context.count('idConflicts');
    if (address === this.#reported.address && context.nowMs < this.#reported.untilMs) return;
    this.#reported = { address, untilMs: context.nowMs + REPORT_AGAIN_MS };
    const { id, address: ours } = context.self;
    const message = `two processes have the id ${id}: this one at ${ours}, another at ${address}`;
    context.emit({ type: 'log', level: 'warn', message, fields: { id, ours, address } });
    context.emit({ type: 'conflict', address });
  }
}
