/**
 * Shared interfaces of the Go rules, and functions that build v1 packets. The packets describe this member, its leaves
 * and other members, using only addresses that a Go peer can dial.
 */
import type { GossipError } from '../../base/errors.js';
import { type MemberId, NOBODY } from '../../base/member-id.js';
import type { Metadata } from '../../base/metadata.js';
import type { MemberRecord, NativePacket } from '../../wire/packet.js';
import { V1_TYPE, type V1Message, type V1Packet } from '../../wire/v1/packet.js';
import { v1Part } from '../addresses.js';
import type { Context, MemberLookup, PacketSource, PartEffect } from '../context.js';
import type { EffectOf } from '../effect.js';
import type { Leaves } from '../leaf-host/leaves.js';
import type { Members } from '../membership/members.js';
import type { MemberRow } from '../membership/row.js';

/** `PROTOCOL_VERSION` of the Go library. */
export const V1_PROTOCOL_VERSION = 1;
/** How long a Go peer waits for a response, and our default too. Source: TCPDeadline of the Go library. */
export const EXCHANGE_TIMEOUT_MS = 2000;

/** A Go peer's information about itself. When a message leaves a field out, we keep the former value. */
export interface PeerInfo {
  version: bigint;
  metadata: Metadata;
  tags?: readonly string[];
  applicationVersion?: string;
}

/** What the Go rules need from the member that runs them. */
export interface GoContext extends Context {
  mint(): bigint;
  tooFarAhead(time: bigint): boolean;
  readonly hlc: { physical(nowMs: number): bigint; aheadMs(time: bigint, nowMs: number): number };
  readonly config: { refuseVersion(applicationVersion: string): string | undefined };
  readonly members: MemberLookup &
    Pick<Members, 'epoch' | 'active' | 'count' | 'merge' | 'mergeInfo' | 'mergeState' | 'setAddress'>;
  readonly compression: { isAcceptedBy(row: MemberRow | undefined): boolean };
  readonly contacts: { contact(address: string, done?: (error?: GossipError) => void): void };
  readonly leaves: Pick<Leaves, 'handOver'> & { readonly host: { rows(): MemberRow[] } | undefined };
  send(
    to: MemberRow | readonly MemberRow[] | string,
    packet: NativePacket | V1Packet,
    reliable: boolean,
    ref?: number,
  ): void;
  emit(effect: PartEffect | EffectOf<'exchange' | 'respond'>): void;
}

/** What the parts of the Go rules need from each other. */
export interface Rules {
  readonly peers: {
    active(): readonly MemberRow[];
    get(row: MemberRow): { introduced: boolean; latestId: bigint; readonly leafJoins: Map<MemberId, LeafJoin> };
    forwardsTo(id: MemberId): boolean;
    markReceived(row: MemberRow, messageId: bigint): void;
    mergeInfo(row: MemberRow, info: PeerInfo): void;
    record(id: MemberId, address: string, info: PeerInfo): MemberRecord;
  };
  readonly sender: {
    send(to: readonly MemberRow[], packet: V1Packet, reliable: boolean): void;
    keepAlive(to: readonly MemberRow[], packet: V1Packet): void;
  };
  readonly exchanges: {
    sendRequest(to: string, query: V1Packet, done: Done): void;
    respond(source: PacketSource, query: V1Packet, message: V1Message, senderId: MemberId): void;
    refuse(source: PacketSource, query: V1Packet, senderId: MemberId): void;
  };
  readonly presence: { whenKnown(leaf: MemberRow, peer: MemberRow, bytes: number, run: () => void): void };
}

/**
 * Called once with the result of a request. No packet and no error means that a native member without the v1 plug-in
 * responded.
 */
export type Done = (reply?: V1Packet, error?: GossipError) => void;

/** A join that we sent to a peer on behalf of a leaf. */
export interface LeafJoin {
  respondedMs?: number;
  /** The leaf's sends to this peer, deferred until the peer responds. */
  readonly waiting: (() => void)[];
}

/**
 * Builds a v1 packet with a new id.
 * @param targetId - `undefined` for a broadcast.
 * @param senderId - this member or one of its leaves.
 */
export function v1Packet(
  context: GoContext,
  type: number,
  message: V1Message,
  targetId?: MemberId,
  senderId = context.self.id,
): V1Packet {
  return {
    dialect: 'v1',
    type,
    senderId,
    ...(targetId === undefined ? {} : { targetId }),
    messageId: context.mint(),
    // Go peers need not forward our packets, because a native member sends to each of them directly.
    ttl: 0,
    replyExpected: false,
    message,
  };
}

/** Builds a metadata update, which also carries the state, for this member or on behalf of one of its leaves. */
export function metadataPacket(context: GoContext, row = context.self): V1Packet {
  const { id, version: metadataTime, metadata = {}, state } = row;
  return v1Packet(context, V1_TYPE.metadata, { kind: 'metadata', metadataTime, metadata, state }, undefined, id);
}

/** Builds a join that introduces this member, or one of its leaves, to the process at `to`. */
export function joinPacket(context: GoContext, row: MemberRow, to: string): V1Packet {
  const { id, version: metadataTime, metadata = {}, tags, applicationVersion } = row;
  const message: V1Message = {
    kind: 'join',
    id,
    address: v1Address(context, row, to) ?? '',
    protocolVersion: V1_PROTOCOL_VERSION,
    applicationVersion,
    state: 'alive',
    tags,
    metadataTime,
    metadata,
    ...isoMark(row),
  };
  return v1Packet(context, V1_TYPE.join, message, NOBODY, id);
}

/**
 * The address to give a Go peer for a member. A leaf gets the address of its gateway, which responds on its behalf.
 * @param peer - the peer's own address. If the member has several addresses, one of the same kind is preferred.
 * @returns `undefined` if Go peers cannot reach the member. It is then left out of member lists.
 */
export function v1Address({ members }: GoContext, row: MemberRow, peer = ''): string | undefined {
  const host = row.via ? members.get(row.via) : row;
  return host && (host.dialect === 'v1' || host.bilingual) ? v1Part(host.address, peer) : undefined;
}

/**
 * The `iso` field, by which native members recognize each other in v1 packets. Its value is the native protocol
 * version.
 */
export function isoMark({ dialect, protocolVersion }: MemberRow): { iso?: number } {
  return dialect === 'native' ? { iso: protocolVersion } : {};
}
