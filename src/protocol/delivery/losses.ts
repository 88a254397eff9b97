/** Reports what the streams of a member lose: to the calls that wait, to the application, and to the receivers. */

import { GossipError, type GossipErrorCode } from '../../base/errors.js';
import type { MemberId } from '../../base/member-id.js';
import type { AddressedPacket } from '../../wire/packet.js';
import type { Context } from '../context.js';
import type { EffectOf } from '../effect.js';
import { NO_CALL } from '../input.js';
import type { MemberRow } from '../membership/row.js';
import { APPLICATION_LANE } from './lanes.js';
import type { Item } from './outgoing.js';

interface LossContext extends Pick<Context, 'count' | 'drop'> {
  emit(effect: EffectOf<'settled' | 'stream-lost' | 'log'>): void;
}

export class Losses {
  /** Lanes that have lost messages. The next item in such a lane notifies the receiver. */
  readonly #gaps = new WeakMap<MemberRow, Set<number>>();

  constructor(private readonly context: LossContext) {}

  /** Whether a member is still to be notified of a loss. */
  hasGap(row: MemberRow): boolean {
    return !!this.#gaps.get(row)?.size;
  }

  /** Whether a lane has lost messages since the last call. The caller must notify the receiver. */
  takeGap(row: MemberRow, lane: number): boolean {
    return !!this.#gaps.get(row)?.delete(lane);
  }

  /** Gives up items of a stream that has ended. Accepted messages are reported as possibly lost, and others fail. */
  giveUp(row: MemberRow, items: readonly Item[], reason: string, code: GossipErrorCode): void {
    const { context } = this;
    const lost: Item[] = [];
    for (const item of items) {
      const { packet, lane, ref } = item;
      if (item.done) item.done(code === 'ERR_CLOSED' ? 'closed' : item.fate);
      else if (!packet) this.#noteGap(row, lane);
      else if (packet.type !== 'message') continue;
      else if (ref === undefined) context.drop('relayedMessagesLost', `to ${packet.to}: ${reason}`);
      else if (!item.isAccepted && ref === NO_CALL) context.drop('messagesNotSent', `to ${packet.to}: ${reason}`);
      else if (!item.isAccepted) {
        context.emit({ type: 'settled', ref, error: new GossipError(code, `${row.id} at ${row.address}: ${reason}`) });
      } else lost.push(item);
    }
    this.reportAll(row, lost, reason, code === 'ERR_CLOSED');
  }

  /** Reports accepted messages of this member, once for each receiver and lane. */
  reportAll(row: MemberRow, items: readonly Item[], reason: string, isClosing = false): void {
    const groups = new Map<string, { id: MemberId; lane: number; refs: number[] }>();
    for (const { packet, lane, ref } of items) {
      const id = (packet as AddressedPacket).to;
      const group = groups.get(`${id} ${lane}`) ?? { id, lane, refs: [] };
      groups.set(`${id} ${lane}`, group);
      group.refs.push(ref as number);
    }
    for (const { id, lane, refs } of groups.values()) {
      if (id === row.id) this.#noteGap(row, lane);
      this.#report(id, lane, refs, id === row.id ? reason : `its gateway: ${reason}`, isClosing);
    }
  }

  #noteGap(row: MemberRow, lane: number): void {
    this.#gaps.set(row, (this.#gaps.get(row) ?? new Set<number>()).add(lane));
  }

  /** A leaf's gateway has dropped messages that it had acknowledged. Their `ref`s are forgotten by now. */
  atGateway(id: MemberId, messages: number): void {
    this.#report(id, APPLICATION_LANE, Array(messages).fill(0), "the leaf's gateway had no room for them", false);
  }

  #report(id: MemberId, lane: number, refs: number[], reason: string, isClosing: boolean): void {
    const { context } = this;
    const messages = refs.length;
    // Modules repair their own losses.
    if (lane !== APPLICATION_LANE) context.count('moduleMessagesPossiblyLost', messages);
    else {
      context.count('messagesPossiblyLost', messages);
      const message = `messages to ${id} may be lost`;
      const fields = { messages, detail: reason };
      // `close()` does not wait for acks, so it reports messages that have most likely arrived.
      context.emit({ type: 'log', level: isClosing ? 'info' : 'warn', message, fields });
    }
    context.emit({ type: 'stream-lost', id, lane, refs, reason });
  }
}
