/**
 * Tracks when the id of a leaf gets another user. A leaf keeps its first one, but a new page can take a fixed id. A packet
 * names only its sender's id, so one that a gateway has held since before that change would appear to come from the next
 * user. A guest who logs in has no former user to keep apart, so that is not counted as a change.
 */
import { isModuleType } from '../../messages/message-types.js';
import type { NativePacket } from '../../wire/packet.js';
import type { Context } from '../context.js';
import type { MemberRow } from '../membership/row.js';
import { userOf } from '../user-tag.js';

/** Whether the application gets a packet with `from.user`. What modules send belongs to the tab. */
export function namesUser(packet: NativePacket): boolean {
  return 'messageType' in packet && !isModuleType(packet.messageType);
}

export class Logins {
  readonly #users = new WeakMap<MemberRow, { readonly user: string | undefined; readonly sinceMs: number }>();

  constructor(
    private readonly core: Pick<Context, 'nowMs'>,
    rows: Iterable<MemberRow>,
  ) {
    for (const row of rows) this.update(row);
  }

  /** @returns whether the member had a user, and no longer has that one. */
  update(row: MemberRow | undefined): boolean {
    if (!row?.via) return false;
    const known = this.#users.get(row);
    const user = userOf(row.tags);
    if (known && known.user === user) return false;
    const hadUser = known?.user !== undefined;
    this.#users.set(row, { user, sinceMs: hadUser ? this.core.nowMs : (known?.sinceMs ?? Number.NEGATIVE_INFINITY) });
    return hadUser;
  }

  /** Whether the member's user has changed after this time. */
  hasChanged(row: MemberRow, afterMs: number): boolean {
    return (this.#users.get(row)?.sinceMs ?? afterMs) > afterMs;
  }
}
