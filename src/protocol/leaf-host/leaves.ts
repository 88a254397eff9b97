/**
 * How every full member treats leaves. Packets for a leaf go to its gateway, the only member that probes it. When a
 * gateway dies, each member independently suspects its leaves, and later declares dead those that have not attached
 * elsewhere.
 */
import { GossipError } from '../../base/errors.js';
import type { MemberId } from '../../base/member-id.js';
import type { AddressedPacket, NativePacket } from '../../wire/packet.js';
import type { Context, MemberLookup, PartEffect } from '../context.js';
import type { Members } from '../membership/members.js';
import { isActive, type KnownMember, type MemberRow } from '../membership/row.js';
import { MAY_HAVE_RUN } from '../requests/unreachable.js';
import type { LeafHost, NotHandedOver } from './leaf-host.js';

interface LeafContext extends Context {
  readonly members: MemberLookup & Pick<Members, 'leaves' | 'mergeState'>;
  readonly requests: { onReply(reply: Extract<NativePacket, { type: 'reply' }>): void };
  emit(effect: PartEffect | { type: 'settled'; ref: number; error?: GossipError | undefined }): void;
}

export class Leaves {
  /** The gateway's rules, if this member is one. */
  host: LeafHost | undefined;

  constructor(private readonly context: LeafContext) {}

  /**
   * @returns the next hop for a packet: the member itself, or a leaf's gateway. Empty if the packet was delivered here
   * or has no route.
   */
  way(row: KnownMember, packet: object, ref?: number): readonly KnownMember[] {
    if (!row.via) return [row];
    const gateway = this.context.members.get(row.via);
    if (gateway && gateway !== this.context.self && gateway.state !== 'dead') return [gateway];
    const addressed = packet as AddressedPacket;
    const failed = gateway === this.context.self ? this.handOver(addressed) : 'unreachable';
    if (failed) this.#bounce(addressed, failed);
    if (ref !== undefined) this.context.emit({ type: 'settled', ref, error: failed && errorOf(row.id, failed) });
    return [];
  }

  /** Delivers a packet to a leaf of this gateway. @returns the reason if that failed. */
  handOver(packet: AddressedPacket, hop?: MemberId): NotHandedOver | undefined {
    return this.host ? this.host.send(packet, hop) : 'unreachable';
  }

  /** Handles a packet addressed to another member: a leaf of this gateway, or one that has moved. */
  deliver(packet: AddressedPacket, hop: MemberId | undefined): void {
    const { context } = this;
    const failed = this.handOver(packet, hop);
    const row = context.members.get(packet.to);
    if (failed && failed !== 'unreachable') this.#bounce(packet, failed);
    else if (failed) {
      // The sender does not know yet that the leaf has moved.
      if (row?.via && row.via !== context.self.id && isActive(row)) context.send(row, packet, true);
      else {
        context.drop('packetsForOthers', packet.to);
        // A request from the inbox of another gateway may have reached the leaf there. If that gateway is its sender's,
        // only its age tells.
        const isOlder = !!row && packet.messageId < row.incarnation;
        const isPassedOn = hop !== undefined && hop !== (context.members.get(packet.from)?.via ?? packet.from);
        if (row?.via) this.#bounce(packet, failed, isPassedOn || isOlder ? Uint8Array.of(MAY_HAVE_RUN) : undefined);
      }
    }
  }

  /** Fails a request that cannot reach its leaf, so that its sender need not wait for the timeout. */
  #bounce({ type, from, to, messageId }: AddressedPacket, status: NotHandedOver, payload = new Uint8Array()): void {
    const row = this.context.members.get(from);
    if (type !== 'request' || row?.dialect !== 'native') return;
    const reply = { type: 'reply', from: to, to: from, messageId, status, payload } as const;
    if (row === this.context.self) this.context.requests.onReply(reply);
    else this.context.send(row, reply, true);
  }

  /** Called when a row was added or changed. Suspects the leaves of a gateway that is gone. */
  changed(row: MemberRow): void {
    /**
     * A leaf whose gateway is unknown is suspected after this. Source: as `unknown-senders.ts`; with 0, a seventh more
     * false suspicions.
     */
    const GATEWAY_UNKNOWN_MS = 5000;
    if (!row.via) {
      if (isActive(row)) return;
      for (const leaf of this.context.members.leaves().filter(({ via }) => via === row.id)) this.#suspect(leaf);
      return;
    }
    if (this.host?.review(row) || !isActive(row)) return;
    const gateway = this.context.members.get(row.via);
    if (gateway && isActive(gateway)) this.#lookAfter(row);
    // If the gateway is gone, read the rest of the packet first: the record that names a new gateway follows the leaf's
    // new state.
    else this.context.schedule(gateway ? 0 : GATEWAY_UNKNOWN_MS, () => this.#lookAfter(row));
  }

  /** Suspects a leaf whose gateway is gone, or does not know the leaf. */
  #lookAfter(row: MemberRow): void {
    const gateway = this.context.members.get(row.via as MemberId);
    const vouched = gateway && (gateway === this.context.self ? this.host?.review(row) : isActive(gateway));
    if (!vouched && this.context.members.get(row.id) === row && row.state === 'alive') this.#suspect(row);
  }

  /**
   * Every member reaches this conclusion itself, so it is not gossiped: a member that was paused may be wrong. Source:
   * simulation; gossip made others suspect a healthy leaf in 1 of 30 runs. Only the leaf's own gateway spreads it.
   */
  #suspect(row: MemberRow): void {
    const { members, self } = this.context;
    members.mergeState(row, row.incarnation, 'suspect', self.id, row.via !== self.id);
  }
}

function errorOf(id: MemberId, why: NotHandedOver): GossipError {
  return why !== 'unreachable'
    ? new GossipError(
        'ERR_REFUSED',
        `leaf ${id} may not receive this message type (option expose or limits.receiveTypes of its gateway)`,
      )
    : new GossipError('ERR_UNREACHABLE', `leaf ${id} is not reachable through a gateway`);
}
