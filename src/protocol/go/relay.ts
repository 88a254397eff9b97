/**
 * Forwards broadcasts to Go peers. Each peer gets a broadcast from one member: its designated forwarder, or the gateway
 * of a sending leaf.
 */

import { isNativeOnly } from '../../messages/message-types.js';
import type { BroadcastMessage } from '../../wire/packet.js';
import type { MemberRow } from '../membership/row.js';
import { isForOwnScope } from '../user-tag.js';
import { type GoContext, type Rules, v1Packet } from './packets.js';

/**
 * The age limit for broadcasts sent before our incarnation, so before we started or while we were cut off. Another
 * member has forwarded those. A Go peer forgets message ids after 30 s, and would deliver them twice. Source: those 30
 * s, minus time in transit.
 */
const AGE_MAX_MS = 20_000;

export class Relay {
  constructor(
    private readonly context: GoContext,
    private readonly rules: Omit<Rules, 'exchanges'>,
  ) {}

  /**
   * @param from - the address that the broadcast came from, or `undefined` for our own.
   * @returns whether any peer gets it from us.
   */
  broadcast(message: BroadcastMessage, from: string | undefined): boolean {
    const { context } = this;
    const { peers, presence, sender } = this.rules;
    const { messageId, messageType, payload, reliable } = message;
    if (messageId <= context.self.incarnation && this.#ageMs(messageId) > AGE_MAX_MS) {
      context.count('v1BroadcastsTooOld');
      return false;
    }
    const origin = context.members.get(message.origin);
    // Go peers use the type numbers of src/modules/ for something else.
    if (origin?.dialect !== 'v1' && isNativeOnly(messageType)) return false;
    // Peers drop packets from unknown senders, and only a leaf's gateway knows which peers know the leaf.
    const isOurs = ({ id }: MemberRow) => (origin?.via ? origin.via === context.self.id : peers.forwardsTo(id));
    const lacksIt = ({ id, address }: MemberRow) => id !== message.origin && address !== from;
    // A Go peer is a server, and would drop a broadcast with a tag that it lacks.
    const tag = origin && isForOwnScope(message.tag, origin) ? '' : message.tag;
    const isFor = ({ tags }: MemberRow) => tag === '' || tags.includes(tag);
    const to = peers.active().filter((row) => lacksIt(row) && isFor(row) && isOurs(row));
    context.count('v1BroadcastsSent', to.length);
    const packet = v1Packet(context, messageType, { kind: 'data', payload }, undefined, message.origin);
    packet.messageId = messageId;
    if (tag !== '') packet.tag = tag;
    if (origin?.via) {
      for (const row of to) presence.whenKnown(origin, row, payload.length, () => sender.send([row], packet, reliable));
    } else sender.send(to, packet, reliable);
    return to.length > 0;
  }

  #ageMs(messageId: bigint): number {
    const { hlc, nowMs } = this.context;
    return hlc.aheadMs(this.context.mint(), nowMs) - hlc.aheadMs(messageId, nowMs);
  }
}
