/**
 * Joins Go peers, handles their joins, and exchanges member lists with them (push/pull). A peer that joins us enters
 * the table only after it has responded to our own join. We join listed members that are unknown or dead in our table.
 * A list makes nobody suspect or dead.
 */
import { type GossipError, isRefused, joinFailure } from '../../base/errors.js';
import type { MemberId } from '../../base/member-id.js';
import { V1_TYPE, type V1Message, type V1Packet, type V1StateEntry } from '../../wire/v1/packet.js';
import { v1Part } from '../addresses.js';
import { isActive, type MemberRow } from '../membership/row.js';
import {
  type GoContext,
  isoMark,
  joinPacket,
  type Rules,
  V1_PROTOCOL_VERSION,
  v1Address,
  v1Packet,
} from './packets.js';

/** The interval between push/pulls with a random Go peer. Source: StateGossipInterval of the Go library. */
const PUSH_PULL_MS = 45_000;
/** The most members that one packet can make us join. Source: guess, the Go library's largest push/pull. */
const CONTACTS_MAX = 16;

type Join = Extract<V1Message, { kind: 'join' }>;
/** The result of a first contact with an address, as in `go-rules.ts`. */
type Contact = 'native' | 'go' | GossipError;

export class Introductions {
  constructor(
    private readonly context: GoContext,
    private readonly rules: Rules,
  ) {
    context.every(
      () => context.random.jitter(PUSH_PULL_MS, 0.5),
      () => this.#pushPull(),
    );
  }

  /**
   * Exchanges members with a random peer. Source: simulation; after a 60 s partition, peers find each other in 9 s, or
   * 17 s without this.
   */
  #pushPull(): void {
    const { context } = this;
    const { peers } = this.rules;
    const [peer] = context.random.sample(peers.active(), 1, ({ state }) => state === 'alive');
    if (peer) this.#exchangeMembers(peer, this.#sample(peer));
  }

  /**
   * Sends a new peer the members that appeared while it was joining. Our join reply could not list them, because they
   * enter the table only after they have responded to our own join.
   */
  #announceNewcomers(id: MemberId, sinceMs: number): void {
    const peer = this.context.members.get(id);
    if (peer?.dialect !== 'v1' || peer.state !== 'alive') return;
    // Native members join the peer themselves, so list only Go peers.
    const entries = this.#sample(peer, (row) => row.dialect === 'v1' && row.stateMs >= sinceMs);
    if (entries.length > 0) this.#exchangeMembers(peer, entries);
  }

  #exchangeMembers(peer: MemberRow, entries: readonly V1StateEntry[]): void {
    const query = v1Packet(this.context, V1_TYPE.pushPull, { kind: 'push-pull', entries }, peer.id);
    this.rules.exchanges.sendRequest(peer.address, query, (reply) => {
      if (reply?.message.kind === 'push-pull') this.onPushPull(peer, reply.message.entries);
    });
  }

  /** Sends a v1 join to an address, where a Go peer or a native member may be listening. */
  contact(address: string, done: (contact: Contact) => void): void {
    const join = joinPacket(this.context, this.context.self, address);
    this.rules.exchanges.sendRequest(address, join, (reply, error) => {
      if (reply) done(this.#met(address, reply));
      else if (!error) done('native');
      else done(Object.assign(joinFailure(`${address}: ${error.message}${hintFor(error)}`), { cause: error }));
    });
  }

  /** Handles a join reply. If it is from a Go peer, adds that peer to the table and joins the members that it lists. */
  #met(address: string, { senderId, messageId, message }: V1Packet): Contact {
    const { context } = this;
    const { members, self } = context;
    const { peers } = this.rules;
    if (message.kind !== 'join-reply' || message.id !== senderId) {
      return joinFailure(`${address}: the response is not a valid join reply`);
    }
    if (message.id === self.id && message.iso === undefined) {
      context.drop('idConflicts', `the join reply from ${address} has this member's own id ${message.id}`);
      return joinFailure(`${address}: the join reply has this member's own id`);
    }
    if (!message.accepted) return joinFailure(`${address}: ${message.reason}`, true);
    // A native member responded. The native join that follows fetches the whole table, and also detects if the address
    // is our own.
    if (message.iso !== undefined) return 'native';
    this.#joinUnknown(message.nodes);
    const { metadataTime: version, metadata, tags } = message;
    if ([messageId, version].some((time) => context.tooFarAhead(time))) {
      return joinFailure(`${address}: its clock is too far ahead of this member's`);
    }
    const at = message.address || address;
    const info = { version, metadata, tags };
    const row = members.merge(peers.record(message.id, at, info), self.id);
    if (!row) return joinFailure(`${address}: the member table is full (limits.membersMax)`);
    // Since v0.31 a reply repeats the request's id, which says nothing about the peer's clock. Use the time of its
    // metadata instead.
    Object.assign(peers.get(row), { latestId: version, introduced: true });
    members.markReceived(row.id);
    members.setAddress(row, at);
    return 'go';
  }

  onJoin(packet: V1Packet, message: Join): V1Message {
    const { context } = this;
    const { self } = context;
    const reason = this.#refusal(packet, message);
    if (reason === undefined) context.count('joinsAccepted');
    else context.drop('joinsRejected', `${packet.senderId}: ${reason}`);
    // Do not add a native member, which is only detecting our wire format and sends a native join next. Nor add a Go
    // peer that is leaving, which may still be retrying its seeds.
    if (reason === undefined && message.iso === undefined && message.state !== 'leaving') this.#accept(packet, message);
    return {
      kind: 'join-reply',
      accepted: reason === undefined,
      reason: reason ?? '',
      id: self.id,
      address: v1Part(self.address, message.address) ?? '',
      tags: self.tags,
      metadataTime: self.version,
      metadata: self.metadata ?? {},
      nodes: reason === undefined ? this.#sample(message) : [],
      ...isoMark(self),
    };
  }

  #refusal(packet: V1Packet, message: Join): string | undefined {
    if (message.id !== packet.senderId) return "the id in the join request is not the sender's";
    if (message.iso !== undefined) return undefined;
    if (message.id === this.context.self.id) return 'unable to join self';
    if (message.protocolVersion !== V1_PROTOCOL_VERSION) {
      return `incompatible protocol version: ${message.protocolVersion} != ${V1_PROTOCOL_VERSION}`;
    }
    return this.context.config.refuseVersion(message.applicationVersion);
  }

  /**
   * Accepts a join. A peer that is new, is returning or has a new address must first respond to our own join at that
   * address.
   */
  #accept(packet: V1Packet, message: Join): void {
    const { context } = this;
    const { peers } = this.rules;
    const row = context.members.get(message.id);
    if (row?.dialect !== 'v1' || row.address !== message.address || !isActive(row)) {
      const { id } = message;
      const sinceMs = context.nowMs;
      context.contacts.contact(message.address, (error) => {
        // Wait for gossip about Go peers that are joining other members, to list them too.
        if (!error) context.schedule(context.timing.gossipIntervalMs, () => this.#announceNewcomers(id, sinceMs));
      });
      return;
    }
    const { metadataTime: version, metadata, tags, applicationVersion } = message;
    peers.get(row).introduced = true;
    peers.markReceived(row, packet.messageId);
    peers.mergeInfo(row, { version, metadata, tags, applicationVersion });
  }

  onPushPull(from: MemberRow, entries: readonly V1StateEntry[]): V1Message {
    this.#joinUnknown(entries.filter(({ state }) => state === 'alive' || state === 'suspect'));
    return { kind: 'push-pull', entries: this.#sample(from) };
  }

  #joinUnknown(named: readonly { id: MemberId; address: string }[]): void {
    const { contacts, members, self } = this.context;
    const unknown = named.filter(({ id }) => {
      const row = members.get(id);
      // We learn about a leaf from its gateway.
      return id !== self.id && (!row || (row.state === 'dead' && !row.via));
    });
    for (const { address } of unknown.slice(0, CONTACTS_MAX)) contacts.contact(address);
  }

  /** A random sample of the live members that a peer can reach, for a join reply or a push/pull. */
  #sample({ id: peer, address }: Pick<MemberRow, 'id' | 'address'>, isWanted = (_: MemberRow) => true) {
    const { context } = this;
    const { hlc, members, random } = context;
    const isNotified = (row: MemberRow) =>
      row.state === 'alive' && row.id !== peer && isWanted(row) && v1Address(context, row) !== undefined;
    return random.sample(members.active(), joinReplySize(members.count('alive')), isNotified).map((row) => ({
      id: row.id,
      address: v1Address(context, row, address) ?? '',
      tags: row.tags,
      state: row.state,
      stateTime: hlc.physical(row.stateMs),
      ...isoMark(row),
    }));
  }

  /**
   * Joins a peer that we learned of from other members, because a Go peer drops packets from senders that it does not
   * know.
   */
  introduce(row: MemberRow): void {
    if (!this.rules.peers.get(row).introduced) this.context.contacts.contact(row.address);
  }
}

/** A peer with another key or codec closes the connection, or sends a response that cannot be read. */
function hintFor(error: GossipError): string {
  // The header was decrypted and decoded before the payload was decompressed.
  if (error.code === 'ERR_COMPRESSED') return '; check that both sides use the same compressor';
  const isNotReached = isRefused(error) || error.code === 'ERR_RESOLVE' || error.code === 'ERR_ADDRESS';
  return isNotReached ? '' : '; check that both sides use the same encryption key (the cipher option) and codec';
}

/** How many members to list for a peer at a time. @source calculateJoinResponseSize of the Go library */
function joinReplySize(alive: number): number {
  if (alive <= 5) return alive;
  if (alive <= 20) return Math.ceil(alive * 0.8);
  return alive <= 100 ? 20 : 25;
}
