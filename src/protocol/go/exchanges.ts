/**
 * Requests to Go peers, and responses to theirs. Each request has its own connection, which also carries the response:
 * an "exchange".
 */
import type { GossipError } from '../../base/errors.js';
import type { MemberId } from '../../base/member-id.js';
import { V1_TYPE, type V1Message, type V1Packet } from '../../wire/v1/packet.js';
import type { PacketSource } from '../context.js';
import { REFUSALS } from './own-modules.js';
import { type Done, EXCHANGE_TIMEOUT_MS, type GoContext, v1Packet } from './packets.js';

export class Exchanges {
  readonly #open = new Map<number, Done>();
  #latest = 0;

  constructor(private readonly context: GoContext) {}

  sendRequest(to: string, query: V1Packet, done: Done, timeoutMs = EXCHANGE_TIMEOUT_MS): void {
    const exchange = ++this.#latest;
    this.#open.set(exchange, done);
    const packet = { ...query, ttl: 1, replyExpected: true, ...this.#compression(query.targetId) };
    this.context.emit({ type: 'exchange', exchange, to, packet, timeoutMs });
  }

  ended(result: { exchange: number; packet?: V1Packet | { dialect?: undefined }; error?: GossipError }): void {
    const { exchange, packet, error } = result;
    const done = this.#open.get(exchange);
    this.#open.delete(exchange);
    done?.(packet?.dialect === 'v1' ? packet : undefined, error);
  }

  /**
   * Responds to a request, or closes its connection if there is no message. The response repeats the request's message
   * id and target: Go peers require that since v0.31, and older ones ignore both.
   * @param senderId - the member that responds: this one by default, or a leaf.
   */
  respond({ exchange }: PacketSource, query: V1Packet, message: V1Message | undefined, senderId?: MemberId): void {
    if (exchange === undefined) return;
    if (!message) this.context.emit({ type: 'respond', exchange });
    else {
      const { messageId, targetId } = query;
      const packet = { ...v1Packet(this.context, V1_TYPE.reply, message, targetId, senderId), messageId, ttl: 1 };
      this.context.emit({ type: 'respond', exchange, packet: { ...packet, ...this.#compression(query.senderId) } });
    }
  }

  #compression(peer: MemberId | undefined): { compress?: true } {
    const { compression, members } = this.context;
    return peer !== undefined && compression.isAcceptedBy(members.get(peer)) ? { compress: true } : {};
  }

  /**
   * Sends the refusal that the Go library's module expects for this request type. For other types, closes the
   * connection.
   */
  refuse(source: PacketSource, query: V1Packet, senderId?: MemberId): void {
    const response = REFUSALS[query.type];
    this.respond(source, query, response && { kind: 'refusal', answer: response }, senderId);
  }
}
