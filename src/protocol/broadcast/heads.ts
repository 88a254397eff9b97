/**
 * A sender's *head* is the id of its latest broadcast. This file keeps the heads that a member has not delivered, mostly
 * because they are from before its join. It announces them like the others, so they outlast a deploy, and a server that
 * returns finds what it lacks.
 */
import type { MemberId } from '../../base/member-id.js';
import type { MessageName } from '../../wire/packet.js';
import type { Context } from '../context.js';

/** Above this the oldest head is dropped, unless its sender is a server in the table. Source: as a welcome names. */
const SENDERS_MAX = 1024;

interface Head {
  readonly messageId: bigint;
  /** When it came, if that was late and we did not know its sender. */
  lateMs?: number | undefined;
}

export class Heads {
  readonly #latest = new Map<MemberId, Head>();
  /** The limit was reached, so we or a neighbor may have dropped a head. */
  wasFull = false;

  constructor(private readonly context: Pick<Context, 'members' | 'timing'> & { aheadMs(time: bigint): number }) {}

  /** The head of a sender, or 0. */
  of(origin: MemberId): bigint {
    return this.#latest.get(origin)?.messageId ?? 0n;
  }

  lateMs(origin: MemberId): number | undefined {
    return this.#latest.get(origin)?.lateMs;
  }

  markLate(origin: MemberId, lateMs: number): void {
    const head = this.#latest.get(origin);
    if (head) head.lateMs = lateMs;
  }

  /** @returns whether it is later than the one that we knew. */
  add(name: MessageName): boolean {
    if (name.messageId <= this.of(name.origin)) return false;
    this.#latest.delete(name.origin);
    this.#latest.set(name.origin, { messageId: name.messageId });
    this.wasFull ||= this.#latest.size >= SENDERS_MAX;
    for (const origin of this.#latest.keys()) {
      if (this.#latest.size <= SENDERS_MAX) break;
      const row = this.context.members.get(origin);
      if (!row || row.via) this.#latest.delete(origin);
    }
    return true;
  }

  forget(origin: MemberId): void {
    this.#latest.delete(origin);
  }

  /** The head of a sender that we do not know is passed on for as long as the table would have kept that sender. */
  *all(): Generator<MessageName> {
    const { context } = this;
    for (const [origin, { messageId }] of this.#latest) {
      const isCurrent = context.members.get(origin) || -context.aheadMs(messageId) < context.timing.tombstoneMs;
      if (isCurrent) yield { origin, messageId };
    }
  }
}
