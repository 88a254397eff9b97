/**
 * Keeps messages in order while a leaf switches gateways. All messages wait for the former gateway's inbox. Senders
 * learn of the move later, so their messages can still be on that longer path when newer ones arrive here directly.
 * The application's direct arrivals therefore wait until the hold ends. The inbox limits what is held.
 */
import type { MemberId } from '../../base/member-id.js';
import { isModuleType } from '../../messages/message-types.js';
import type { AddressedPacket } from '../../wire/packet.js';

export class Hold {
  readonly #held = new Set<AddressedPacket>();
  /** By sender, the id of the latest message that came through the former gateway. */
  readonly #forwarded = new Map<MemberId, bigint>();
  #hasInbox = false;

  constructor(private readonly former: MemberId | undefined) {}

  /** @param hop - the member whose stream carried the packet. @returns the packets to send to the leaf now. */
  add(packet: AddressedPacket, hop: MemberId | undefined): AddressedPacket[] {
    const isForwarded = hop !== undefined && hop === this.former;
    if (packet.type === 'message') {
      this.#held.add(packet);
      if (isForwarded) this.#forwarded.set(packet.from, packet.messageId);
      return this.#hasInbox && this.#isReady(packet) ? this.take((one) => this.#isReady(one)) : [];
    }
    if (!this.#hasInbox || isForwarded) return [packet];
    // Requests and responses have deadlines, so they never wait, and take their sender's messages along.
    return [...this.take(({ from }) => from === packet.from), packet];
  }

  /** Records that the inbox has arrived. @returns the messages that waited only for it. */
  transferred(): AddressedPacket[] {
    this.#hasInbox = true;
    return this.take((one) => this.#isReady(one));
  }

  /** Removes held messages. @returns them in the order in which they were sent. */
  take(selects: (packet: AddressedPacket) => boolean): AddressedPacket[] {
    const packets = [...this.#held].filter(selects);
    for (const packet of packets) this.#held.delete(packet);
    return packets.sort((a, b) => (a.messageId < b.messageId ? -1 : 1));
  }

  #isReady(packet: AddressedPacket): boolean {
    if ('messageType' in packet && isModuleType(packet.messageType)) return true;
    return packet.messageId <= (this.#forwarded.get(packet.from) ?? 0n);
  }
}
