/**
 * Tracks the rows that lack the metadata of their member's current process, because gossip leaves large metadata out.
 * Such a row has version 0, so any complete record replaces it, and members and leaves that get it from us know that
 * they must wait too. `Sync` pulls the record from a member that mentions a real version. This file asks other members
 * if that takes too long.
 */

import type { MemberId } from '../../base/member-id.js';
import type { MemberRecord } from '../../wire/packet.js';
import type { Context } from '../context.js';
import { type Arrivals, STEP_MS, WAIT_STEPS } from './arrivals.js';
import { isActive, type MemberRow } from './row.js';

/**
 * The steps of the wait after which we ask a random member, and the member itself. They are few, because a slow link
 * must carry every response. The member itself comes second, so that a large cluster does not dial it all at once.
 */
const ANY_STEPS = [1, 4];
const OWNER_STEPS = [2, 4];

export interface Fetch {
  /** The member that mentioned the row. */
  readonly source: MemberId;
  /** The row's version before the fetch, or 0. */
  readonly formerVersion: bigint;
  /** A record is an earlier process's if it is below this version, or knows nothing as new as this incarnation. */
  readonly version: bigint;
  readonly incarnation: bigint;
}

interface FetchContext extends Context {
  readonly arrivals: Pick<Arrivals, 'onContact'>;
}

export class Fetches {
  readonly #open = new Map<MemberId, Fetch>();
  /** The fetches whose member has contacted us, and was asked at once. */
  readonly #contacted = new WeakSet<Fetch>();
  /** When a fetch from each source last succeeded. A source that is sending a large table needs no help. */
  readonly #progressMs = new WeakMap<MemberRow, number>();

  /** @param expired - called when a fetch has run out of time. */
  constructor(
    private readonly context: FetchContext,
    private readonly expired: (row: MemberRow, open: Fetch) => void,
  ) {
    context.arrivals.onContact = (id) => {
      const open = this.#open.get(id);
      if (!open || this.#contacted.has(open)) return;
      this.#contacted.add(open);
      this.#askOwner(id);
    };
  }

  begin(row: MemberRow, open: Fetch): void {
    if (this.#open.has(row.id)) return;
    this.#open.set(row.id, open);
    this.#wait(row, open, 1);
  }

  /** Whether a record is too old to end the fetch of its member. */
  isOutdated({ id, version, incarnation }: MemberRecord): boolean {
    const open = this.#open.get(id);
    return !!open && (version < open.version || (version < open.incarnation && incarnation < open.incarnation));
  }

  /** Ends the fetch of a member. @returns it, if there was one. */
  end(id: MemberId): Fetch | undefined {
    const open = this.#open.get(id);
    const source = open && this.context.members.get(open.source);
    if (source) this.#progressMs.set(source, this.context.nowMs);
    this.#open.delete(id);
    return open;
  }

  #wait(row: MemberRow, open: Fetch, step: number): void {
    const { context } = this;
    const { members, random } = context;
    context.schedule(STEP_MS, () => {
      if (this.#open.get(row.id) !== open) return;
      if (step === WAIT_STEPS) {
        this.#open.delete(row.id);
        this.expired(row, open);
        return;
      }
      this.#wait(row, open, step + 1);
      const source = members.get(open.source);
      const progressMs = (source && this.#progressMs.get(source)) ?? Number.NEGATIVE_INFINITY;
      if (context.nowMs - progressMs < STEP_MS) return;
      if (OWNER_STEPS.includes(step)) this.#askOwner(row.id);
      if (!ANY_STEPS.includes(step)) return;
      const [other] = random.sample(members.natives(), 1, (one) => one.state === 'alive' && one !== source);
      this.#ask(other ?? source, row.id);
    });
  }

  /** Asks the member itself, or a leaf's gateway. */
  #askOwner(id: MemberId): void {
    const { members } = this.context;
    this.#ask(members.get(members.get(id)?.via ?? id), id);
  }

  #ask(to: MemberRow | undefined, id: MemberId): void {
    const { context } = this;
    if (!to || to === context.self || to.via || !isActive(to)) return;
    context.count('pullsSent');
    context.send(to, { type: 'pull', from: context.self.id, ids: [id] }, true);
  }
}
