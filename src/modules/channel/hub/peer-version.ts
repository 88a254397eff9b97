/**
 * Compatibility with hubs of 0.2.0 and 0.3.0. They get only the operations that they know, and every frame
 * in the stream. Their `wantsAck` gets the same response as ours, and the stream itself answers the bit that 0.3.0 sets
 * there.
 */
import { isInbox } from '../../../subscriptions/port.js';
import type { Op } from './frames.js';

export class PeerVersion {
  /** Whether it accepts direct packets. */
  readonly takesDirect: boolean;

  /** @param ops - the operations that both hubs know. */
  constructor(private readonly ops: readonly string[]) {
    this.takesDirect = this.knows('direct');
  }

  knows(op: Op['op']): boolean {
    return this.ops.includes(op);
  }

  /** Whether a channel may be sent to it. Version 0.2.0 never learns of an inbox. */
  shares(channel: string): boolean {
    return !isInbox(channel) || this.knows('inboxes');
  }

  accepts(op: Op): boolean {
    return this.knows(op.op) && (!('channel' in op) || this.shares(op.channel));
  }
}
