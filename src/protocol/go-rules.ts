/** The interface between a member and the optional v1 plug-in for Go peers, which `go/` implements. */
import type { GossipError } from '../base/errors.js';
import type { AddressedPacket, BroadcastMessage } from '../wire/packet.js';
import type { V1Packet } from '../wire/v1/packet.js';
import type { ExchangeDone, Outgoing, PacketSource, RequestResult } from './input.js';
import type { KnownMember, MemberRow } from './membership/row.js';

/**
 * The result of a first contact with an address: a native member, which we join next; a Go peer, which is in the table
 * now; or an error.
 */
export type Contact = 'native' | 'go' | GossipError;

/** One member's rules for Go peers. They are called only while the member handles an input. */
export interface GoRules {
  receive(packet: V1Packet, source: PacketSource): void;
  /** Handles the result of an `exchange` effect. */
  exchanged(result: ExchangeDone): void;
  /** Sends a v1 join to an address. */
  contact(address: string, done: (contact: Contact) => void): void;
  /** Pings a Go peer; `done` is called once. */
  ping(row: MemberRow, timeoutMs: number, done: (alive: boolean) => void): void;
  /** Forwards a broadcast to the Go peers that must get it from us. @returns whether there are any. */
  broadcast(message: BroadcastMessage, source: PacketSource | undefined): boolean;
  send(row: KnownMember, message: Outgoing, reliable: boolean, ref: number): void;
  /** Sends a request to a Go peer; `done` is called once. */
  request(row: KnownMember, message: Outgoing, timeoutMs: number, done: (response: RequestResult) => void): void;
  /** Whether a member is a Go peer that has sent a frame which our compressor could decompress. */
  hasOurCompressor(row: KnownMember): boolean;
  /** A Go peer was added to the table or has a new state or incarnation. */
  changed(row: MemberRow): void;
  metadataChanged(): void;
  /** A leaf attached to us or updated its record. `gone`: it left, died or moved, or this gateway is closing. */
  leafChanged(row: MemberRow, gone: boolean): void;
  /** Forwards a packet from one of our leaves to a Go peer. `responded` is called once, and only for a request. */
  pass(row: MemberRow, packet: AddressedPacket, responded: (response: RequestResult) => void): void;
  leave(): void;
}
