/** Forwards messages and requests from Go peers to leaves, and returns the responses of this gateway's leaves. */

import type { MemberId } from '../../base/member-id.js';
import type { V1Packet } from '../../wire/v1/packet.js';
import type { PacketSource } from '../context.js';
import type { MemberRow } from '../membership/row.js';
import { EXCHANGE_TIMEOUT_MS, type GoContext, type Rules } from './packets.js';

export class LeafRequests {
  /** Requests that our leaves have not responded to yet. */
  readonly #open = new Map<string, (payload?: Uint8Array) => void>();

  constructor(
    private readonly context: GoContext,
    private readonly exchanges: Rules['exchanges'],
  ) {}

  /** Forwards a peer's message to a leaf, through whichever gateway has it. */
  deliver(leaf: MemberRow, packet: V1Packet, payload: Uint8Array): void {
    this.context.send(leaf, { type: 'message', ...addressed(leaf, packet, payload) }, true);
  }

  /**
   * Forwards a peer's request to a leaf. The response must use the peer's connection to us, so a leaf of another
   * gateway is refused.
   */
  forwardRequest(leaf: MemberRow, packet: V1Packet, payload: Uint8Array, source: PacketSource): void {
    const { context, exchanges } = this;
    const { senderId, messageId } = packet;
    const key = requestKey(leaf.id, senderId, messageId);
    // The deadline's timer must not retain the payload.
    const query: V1Packet = { ...packet, message: { kind: 'data', payload: new Uint8Array() } };
    const respond = (reply?: Uint8Array) => {
      if (!this.#open.delete(key)) return;
      if (reply) exchanges.respond(source, query, { kind: 'data', payload: reply }, leaf.id);
      else exchanges.refuse(source, query, leaf.id);
    };
    const full = this.#open.size >= context.limits.incomingRequestsMax;
    if (full) context.drop('incomingRequestsOverLimit', senderId);
    if (full || this.#open.has(key) || leaf.via !== context.self.id) {
      exchanges.refuse(source, packet, leaf.id);
      return;
    }
    this.#open.set(key, respond);
    if (context.leaves.handOver({ type: 'request', ...addressed(leaf, packet, payload) })) respond();
    // The peer gives up after this time.
    else context.schedule(EXCHANGE_TIMEOUT_MS, respond);
  }

  /** Returns a leaf's response to the peer. @param payload - `undefined` if the leaf could not handle the request. */
  onResponse(leaf: MemberId, peer: MemberId, messageId: bigint, payload?: Uint8Array): void {
    this.#open.get(requestKey(leaf, peer, messageId))?.(payload);
  }
}

function addressed(
  { id: to }: MemberRow,
  { senderId: from, messageId, type: messageType }: V1Packet,
  payload: Uint8Array,
) {
  return { from, to, messageId, messageType, payload };
}

function requestKey(leaf: MemberId, peer: MemberId, messageId: bigint): string {
  return `${leaf}${peer}${messageId}`;
}
