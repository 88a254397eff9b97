/** Takes the messages and requests of Go peers to leaves, and brings the answers of our own leaves back. */

import type { MemberId } from '../../base/member-id.js';
import type { V1Packet } from '../../wire/v1/packet.js';
import type { PacketSource } from '../context.js';
import type { MemberRow } from '../membership/row.js';
import { EXCHANGE_TIMEOUT_MS, type GoContext, type Rules } from './packets.js';

export class LeafRequests {
  /** Requests that a leaf of ours has not answered yet. */
  readonly #open = new Map<string, (payload?: Uint8Array) => void>();

  constructor(
    private readonly context: GoContext,
    private readonly exchanges: Rules['exchanges'],
  ) {}

  /** Sends a peer's message on to a leaf, at whichever gateway it is. */
  deliver(leaf: MemberRow, packet: V1Packet, payload: Uint8Array): void {
    this.context.send(leaf, { type: 'message', ...addressed(leaf, packet, payload) }, true);
  }

  /** A peer asks a leaf. The answer must come by the peer's connection to us, so a leaf of another gateway cannot give it. */
  ask(leaf: MemberRow, packet: V1Packet, payload: Uint8Array, source: PacketSource): void {
    const { context, exchanges } = this;
    const { senderId, messageId } = packet;
    const key = requestKey(leaf.id, senderId, messageId);
    // The deadline's timer must not retain the payload.
    const question: V1Packet = { ...packet, message: { kind: 'data', payload: new Uint8Array() } };
    const answer = (reply?: Uint8Array) => {
      if (!this.#open.delete(key)) return;
      if (reply) exchanges.answer(source, question, { kind: 'data', payload: reply }, leaf.id);
      else exchanges.refuse(source, question, leaf.id);
    };
    const full = this.#open.size >= context.limits.incomingRequestsMax;
    if (full) context.drop('incomingRequestsOverLimit', senderId);
    if (full || this.#open.has(key) || leaf.via !== context.self.id) {
      exchanges.refuse(source, packet, leaf.id);
      return;
    }
    this.#open.set(key, answer);
    if (context.leaves.handOver({ type: 'request', ...addressed(leaf, packet, payload) })) answer();
    // The peer does not wait longer.
    else context.schedule(EXCHANGE_TIMEOUT_MS, answer);
  }

  /** A leaf of ours has answered a peer. @param payload - `undefined`: the leaf could not answer. */
  answered(leaf: MemberId, peer: MemberId, messageId: bigint, payload?: Uint8Array): void {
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
