/**
 * Finds two living processes with one id, as after a machine's image was copied with the id in it, and tells both. A process that started
 * again, or moved to another address, is no conflict.
 *
 * - A joiner's id may be alive at another address: then we ask there, and refuse the joiner if a process answers with the id. Without this all
 *   such joiners are accepted, and the quarrel about the address triples the packets.
 * - A member that hears of its own id at another address joins the process there. That process refuses it, and both know.
 * - A member that hears of another member's new address tells it to the process at the old one.
 *
 * Source: simulation; two clusters of 9 meet, each with a process of the same id. Both are told after 5 ms, without the second rule after 53 s,
 * without the third after 35 s.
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
  /** The address that the joiner names, and the one that we know. */
  joiner: string;
  known: string;
  /** @param other - the other address at which the id is alive, if any. */
  done(other?: string): void;
}

export class IdConflicts {
  /** Joiners that wait until we know whether their id is alive at another address too. */
  readonly #looks = new Map<MemberId, Look>();
  /** The latest conflict, and until when we do not report it again. */
  #told = { address: '', untilMs: 0 };

  constructor(private readonly context: ConflictContext) {}

  /**
   * Finds out whether the process that we know under a joiner's id is still alive.
   * @param then - called with its address, or without one when it is gone. Not called while an earlier join of the same id waits.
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
    // The old address may lead to the joiner itself, which answers any ping, but no pull of a member that it does not know yet.
    context.send(row, { type: 'pull', from: context.self.id, ids: [row.id] }, true);
    context.schedule(context.timing.probeTimeoutMs, () => look.done());
  }

  unreachable(address: string): void {
    for (const look of this.#looks.values()) if (sharesPart(look.known, address)) look.done();
  }

  /** A member has told us its own record. */
  isAt({ id, address }: MemberRecord): void {
    const look = this.#looks.get(id);
    if (look && !sharesPart(address, look.joiner)) look.done(address);
  }

  /**
   * A member has said something about our own id.
   * @returns whether it describes the other process of a known conflict: to refute it would begin an endless quarrel, and a quarter more packets.
   */
  heard(said: Pick<MemberRecord, 'state'> & { readonly address?: string }): boolean {
    const { contacts, nowMs, self } = this.context;
    if (!isActive(said) || !said.address || sharesPart(said.address, self.address)) return false;
    if (said.address === this.#told.address && nowMs < this.#told.untilMs) return true;
    contacts.contact(said.address);
    return false;
  }

  moved(row: MemberRow, from: string): void {
    /** So many members, on average, tell the process at the old address. Source: guess; one in 150 moves is not told. */
    const TELLERS = 5;
    const { context } = this;
    if (!isActive(row) || row.via || row.dialect !== 'native' || sharesPart(row.address, from)) return;
    if (context.random.below(context.members.activeCount) >= TELLERS) return;
    const news = [{ kind: 'record', record: toRecord(row, false) } as const];
    context.send(from, { type: 'news', from: context.self.id, news }, false);
  }

  /** Another living process has our id. */
  found(address: string): void {
    /** Source: guess; nothing changes until an operator acts. */
    const TOLD_AGAIN_MS = 60_000;
    const { context } = this;
    context.count('idConflicts');
    if (address === this.#told.address && context.nowMs < this.#told.untilMs) return;
    this.#told = { address, untilMs: context.nowMs + TOLD_AGAIN_MS };
    const { id, address: ours } = context.self;
    const message = `two processes have the id ${id}: this one at ${ours}, another at ${address}`;
    context.emit({ type: 'log', level: 'warn', message, fields: { id, ours, address } });
    context.emit({ type: 'conflict', address });
  }
}
