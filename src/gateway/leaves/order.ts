/**
 * The order of packets on a leaf's connection. On a slow link, packets that keep a lock alive pass
 * the others, in both directions.
 */
import { isLeaseType } from '../../messages/message-types.js';
import type { NativePacket } from '../../wire/packet.js';

/** Lock requests whose response will be urgent. Source: guess, far above the open requests of a leaf's locks. */
const REQUESTS_MAX = 64;

/** A packet is confirmed once the protocol confirms this number. */
export interface Receipt {
  number: number;
}

export class LeafOrder {
  /** Messages, requests and responses passed to the protocol, which numbers them the same way. */
  #passed = 0;
  /** Unconfirmed packets, in the order in which the leaf sent them. */
  readonly #unconfirmed: Receipt[] = [];
  /** Urgent packets that arrived ahead of order; `undefined` for a leave message. */
  readonly #early: (Receipt | undefined)[] = [];
  #takenPassed = 0;
  #takenSent = 0;
  #requests: Set<bigint> | undefined;

  /** The number of packets ahead of order. */
  get early(): number {
    return this.#early.length;
  }

  /** Records a packet of a leaf that gets confirmations. @param isEarly - it may have overtaken others. */
  received(packet: NativePacket, isEarly: boolean): Receipt | undefined {
    const receipt = 'payload' in packet ? { number: Number.POSITIVE_INFINITY } : undefined;
    if (isEarly) this.#early.push(receipt);
    else if (receipt) this.#unconfirmed.push(receipt);
    if (packet.type === 'request' && isLeaseType(packet.messageType)) {
      this.#requests ??= new Set();
      const [oldest = packet.messageId] = this.#requests.add(packet.messageId);
      if (this.#requests.size > REQUESTS_MAX) this.#requests.delete(oldest);
    }
    return receipt;
  }

  /** Records a packet passed to the protocol. @param receipt - absent if already confirmed. */
  passed(receipt: Receipt | undefined): void {
    this.#passed++;
    if (receipt) receipt.number = this.#passed;
  }

  /** The packets that the oldest early packet overtook have arrived. */
  caughtUp(): void {
    const receipt = this.#early.shift();
    if (receipt) this.#unconfirmed.push(receipt);
  }

  /**
   * Converts a confirmation from the protocol's order to the send order.
   * @returns the count for the leaf; `undefined` if it has not grown.
   */
  taken(count = this.#takenPassed): number | undefined {
    this.#takenPassed = count;
    const open = this.#unconfirmed.findIndex(({ number }) => number > count);
    const { length } = this.#unconfirmed.splice(0, open < 0 ? Number.POSITIVE_INFINITY : open);
    this.#takenSent += length;
    return length > 0 ? this.#takenSent : undefined;
  }

  /** Whether a packet for the leaf may overtake others. A refusal must stay in front of its confirmation. */
  isUrgent(packet: NativePacket): boolean {
    if (packet.type === 'reply') {
      return this.#requests?.delete(packet.messageId) || packet.status === 'refused' || packet.status === 'unreachable';
    }
    return packet.type === 'taken' || (packet.type === 'message' && isLeaseType(packet.messageType));
  }
}
