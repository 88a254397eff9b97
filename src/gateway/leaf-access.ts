/**
 * Applies the application's policy to one leaf. Access is granted only when the leaf and the other
 * member are both known and the policy returns `true`.
 */

import type { MemberId } from '../base/member-id.js';
import type { Member } from '../cluster/events.js';
import { MemberView } from '../cluster/peers/member-view.js';
import type { MemberRecord, NativePacket } from '../wire/packet.js';
import type { LeafPolicy } from './admission.js';

/** A broadcast, message or request. */
export type TypedPacket = Extract<NativePacket, { messageType: number }>;

export class LeafAccess {
  /**
   * The leaf as it was admitted, until the gateway announces it. Until then the member table has no
   * entry for its id, or an entry with the tags and user of an earlier connection.
   */
  #pending: Member | undefined;

  constructor(
    private readonly id: MemberId,
    private readonly policy: LeafPolicy,
    private readonly members: { member(id: MemberId): Member | undefined },
  ) {}

  setPending(record: MemberRecord | undefined): void {
    this.#pending = record && new MemberView().member(record);
  }

  /** @throws when the policy throws or returns an unrecognized result. */
  sees(id: MemberId): boolean {
    if (id === this.id) return true;
    const leaf = this.#leaf;
    const member = this.members.member(id);
    return leaf !== undefined && member !== undefined && isGranted('see', this.policy.see?.(leaf, member));
  }

  /** @throws when the policy throws or returns an unrecognized result. */
  maySend(packet: TypedPacket): boolean {
    if (!this.policy.send) return true;
    const leaf = this.#leaf;
    const to = 'to' in packet ? this.members.member(packet.to) : undefined;
    if (!leaf || ('to' in packet && !to)) return false;
    const tag = 'tag' in packet ? packet.tag : '';
    return isGranted('send', this.policy.send(leaf, { kind: packet.type, type: packet.messageType, tag, to }));
  }

  get #leaf(): Member | undefined {
    return this.#pending ?? this.members.member(this.id);
  }
}

/** A truthy result other than `true` is a mistake that would otherwise deny access silently. */
function isGranted(name: keyof LeafPolicy, result: unknown): boolean {
  if (!result || result === true) return result === true;
  const isPromise = typeof (result as PromiseLike<unknown>).then === 'function';
  // Its rejection must not end the process.
  if (isPromise) Promise.resolve(result).catch(() => {});
  const kind = isPromise ? 'a promise' : `a value of type ${typeof result}`;
  throw new TypeError(`policy.${name} returned ${kind}; it must return true or false synchronously`);
}
