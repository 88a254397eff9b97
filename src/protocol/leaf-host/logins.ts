/**
 * Tracks when the leaves of the cluster change their user. A packet names only its sender's id, so one that a gateway
 * has held since before that change would appear to come from the next user.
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

  /** @returns whether the member has another user than before. */
  update(row: MemberRow | undefined): boolean {
    if (!row?.via) return false;
    const known = this.#users.get(row);
    const user = userOf(row.tags);
    if (known && known.user === user) return false;
    this.#users.set(row, { user, sinceMs: known ? this.core.nowMs : Number.NEGATIVE_INFINITY });
    return known !== undefined;
  }

  /** Whether the member's user has changed after this time. */
  hasChanged(row: MemberRow, afterMs: number): boolean {
    return (this.#users.get(row)?.sinceMs ?? afterMs) > afterMs;
  }
}
