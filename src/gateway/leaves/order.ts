/**
 * The order of packets on a leaf's connection. On a slow link, packets that keep a lock alive pass
 * the others, in both directions.
 */
import { isLeaseType } from '../../messages/message-types.js';
import type { NativePacket } from '../../wire/packet.js';

/** Lock requests whose response will be urgent. Source: guess, far above the open requests of a leaf's locks. */
const REQUESTS_MAX = 64;

/** A packet is confirmed once the rules have confirmed this number. */
export interface Receipt {
  number: number;
}

export class LeafOrder {
  /** Messages, requests and responses that the gateway's rules have got. They number them the same way. */
  #passed = 0;
  /** Those that are not confirmed, in the order in which the leaf sent them. */
  readonly #unconfirmed: Receipt[] = [];
  /** Urgent packets whose place has not come yet; `undefined` for a leave message. */
  readonly #early: (Receipt | undefined)[] = [];
  #takenPassed = 0;
  #takenSent = 0;
  #requests: Set<bigint> | undefined;

  /** Packets that wait for those that they overtook. */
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

  /** The rules get a packet. @param receipt - absent if the packet is confirmed already. */
  passed(receipt: Receipt | undefined): void {
    this.#passed++;
    if (receipt) receipt.number = this.#passed;
  }

  /** The packets have arrived that the oldest early packet overtook. */
  caughtUp(): void {
    const receipt = this.#early.shift();
    if (receipt) this.#unconfirmed.push(receipt);
  }

  /**
   * Converts a confirmation from the order of the rules to the order of sending.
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
