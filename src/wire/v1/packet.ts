/** The types of the Go library's packets. `frame.ts` and `message.ts` encode them, and `protocol/go` acts on them. */
import type { MemberId } from '../../base/member-id.js';
import type { Metadata } from '../../base/metadata.js';

/**
 * The protocol's own message types. 6–63 are reserved, 64–127 belong to the library's modules, and those from 128 to
 * the application.
 */
export const V1_TYPE = {
  reply: 0,
  join: 1,
  leave: 2,
  pushPull: 3,
  metadata: 4,
  ping: 5,
  /** The first type whose payload is opaque to us. */
  dataMin: 64,
  max: 0xffff,
} as const;

/** A member's state; its index in {@link V1_STATES} is its number on the wire. `removed` (5) is never sent. */
export type V1State = 'unknown' | 'alive' | 'suspect' | 'dead' | 'leaving';

/** The states by their number on the wire. */
export const V1_STATES: readonly V1State[] = ['unknown', 'alive', 'suspect', 'dead', 'leaving'];

/** One known member in a join reply. */
interface V1Node {
  id: MemberId;
  address: string;
  tags: readonly string[];
  /** The native protocol version, if that member is native. */
  iso?: number;
}

/** One member's state in a push/pull exchange. */
export interface V1StateEntry {
  id: MemberId;
  address: string;
  state: V1State;
  /** HLC time of the last change of `state`, according to the sender. */
  stateTime: bigint;
  iso?: number;
}

/**
 * A packet's decoded payload. `iso` is our own field, which Go peers ignore: it marks a native sender, and holds its
 * protocol version.
 */
export type V1Message =
  | {
      kind: 'join';
      id: MemberId;
      address: string;
      protocolVersion: number;
      applicationVersion: string;
      state: V1State;
      tags: readonly string[];
      metadataTime: bigint;
      metadata: Metadata;
      iso?: number;
    }
  | {
      kind: 'join-reply';
      accepted: boolean;
      /** The reason for a rejection, otherwise empty. */
      reason: string;
      id: MemberId;
      address: string;
      tags: readonly string[];
      metadataTime: bigint;
      metadata: Metadata;
      nodes: readonly V1Node[];
      iso?: number;
    }
  | { kind: 'push-pull'; entries: readonly V1StateEntry[] }
  | { kind: 'metadata'; metadataTime: bigint; metadata: Metadata; state: V1State }
  | { kind: 'ping'; id: MemberId; address: string }
  | { kind: 'pong'; id: MemberId; address: string; metadataTime: bigint; metadata: Metadata; state: V1State }
  | { kind: 'leave' }
  /**
   * Refuses a request from one of the Go library's modules, in the form that it expects. Only sent: a received one
   * decodes as `data`.
   */
  | { kind: 'refusal'; answer: Readonly<Record<string, unknown>> }
  /** Every other type, and replies to it: the codec's bytes, untouched. */
  | { kind: 'data'; payload: Uint8Array };

/** One packet: header and message. */
export interface V1Packet {
  dialect: 'v1';
  /** 0–65,535; 0 is a reply, see {@link V1_TYPE}. */
  type: number;
  senderId: MemberId;
  /** The receiver. Absent: everyone. `NOBODY` in a join. */
  targetId?: MemberId;
  /** Only members with this tag handle and forward it. */
  tag?: string;
  /** An HLC time. Together with `senderId`, it identifies the packet. */
  messageId: bigint;
  /** How many more times it may be forwarded, 0–255. */
  ttl: number;
  /** The sender waits for a packet of type 0 on the same connection. */
  replyExpected: boolean;
  message: V1Message;
}
