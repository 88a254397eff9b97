/**
 * Joins Go peers, answers their joins, and exchanges with them the members that each side knows. A peer that joins us is believed once it has
 * answered a join of ours. When a peer names a member that we do not know, we join that member. No peer can make us suspect one.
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

/** Each of us exchanges members with one Go peer this often. Source: StateGossipInterval of the Go library. */
const PUSH_PULL_MS = 45_000;
/** Members that one packet can make us join. Source: guess, the Go library's largest push/pull. */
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

  /** Tells a Go peer of others. Source: simulation; after a partition of 60 s peers find each other after 9 s, and after 17 s without this. */
  #pushPull(): void {
    const { context } = this;
    const { peers } = this.rules;
    const [peer] = context.random.sample(peers.active(), 1, ({ state }) => state === 'alive');
    if (peer) this.#exchangeMembers(peer, this.#sample(peer));
  }

  /**
   * Tells a new peer of the members that appeared while it joined. Our reply to its join could not
   * name them: they enter the table only when they have answered our own join.
   */
  #tellOfNewcomers(id: MemberId, sinceMs: number): void {
    const peer = this.context.members.get(id);
    if (peer?.dialect !== 'v1' || peer.state !== 'alive') return;
    // Members with a native record join the peer themselves.
    const entries = this.#sample(peer, (row) => row.dialect === 'v1' && row.stateMs >= sinceMs);
    if (entries.length > 0) this.#exchangeMembers(peer, entries);
  }

  #exchangeMembers(peer: MemberRow, entries: readonly V1StateEntry[]): void {
    const question = v1Packet(this.context, V1_TYPE.pushPull, { kind: 'push-pull', entries }, peer.id);
    this.rules.exchanges.ask(peer.address, question, (reply) => {
      if (reply?.message.kind === 'push-pull') this.onPushPull(peer, reply.message.entries);
    });
  }

  /** Joins whoever is at an address. */
  contact(address: string, done: (contact: Contact) => void): void {
    const join = joinPacket(this.context, this.context.self, address);
    this.rules.exchanges.ask(address, join, (reply, error) => {
      if (reply) done(this.#met(address, reply));
      else done(error ? joinFailure(`${address}: ${error.message}${hintFor(error)}`) : 'native');
    });
  }

  /** Reads the answer to a join: adds the member that answered, and joins those that it names. */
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
    // The native join that follows brings the whole table. It also finds out when the address is our own, where we answer ourselves.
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
    // Since v0.31 an answer has the id of its question, which says nothing of the peer's own clock.
    Object.assign(peers.get(row), { latestId: version, introduced: true });
    members.heard(row.id);
    members.setAddress(row, at);
    return 'go';
  }

  onJoin(packet: V1Packet, message: Join): V1Message {
    const { context } = this;
    const { self } = context;
    const reason = this.#refusal(packet, message);
    if (reason === undefined) context.count('joinsAccepted');
    else context.drop('joinsRejected', `${packet.senderId}: ${reason}`);
    // A member of our own kind only asks which dialect we speak: its native join follows.
    // A Go peer that is leaving may still try its seeds: it does not come to stay.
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

  /** A peer that is new, or names a new address, must first answer there. */
  #accept(packet: V1Packet, message: Join): void {
    const { context } = this;
    const { peers } = this.rules;
    const row = context.members.get(message.id);
    if (row?.dialect !== 'v1' || row.address !== message.address || !isActive(row)) {
      const { id } = message;
      const sinceMs = context.nowMs;
      context.contacts.contact(message.address, (error) => {
        // The pause lets updates arrive about peers that join other members at the same time.
        if (!error) context.schedule(context.timing.gossipIntervalMs, () => this.#tellOfNewcomers(id, sinceMs));
      });
      return;
    }
    const { metadataTime: version, metadata, tags, applicationVersion } = message;
    peers.get(row).introduced = true;
    peers.heard(row, packet.messageId);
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
      // A leaf's gateway tells us about it.
      return id !== self.id && (!row || (row.state === 'dead' && !row.via));
    });
    for (const { address } of unknown.slice(0, CONTACTS_MAX)) contacts.contact(address);
  }

  /** Some of the members that are alive, for a peer that asks. */
  #sample({ id: peer, address }: Pick<MemberRow, 'id' | 'address'>, isWanted = (_: MemberRow) => true) {
    const { context } = this;
    const { hlc, members, random } = context;
    const isTold = (row: MemberRow) =>
      row.state === 'alive' && row.id !== peer && isWanted(row) && v1Address(context, row) !== undefined;
    return random.sample(members.active(), joinReplySize(members.count('alive')), isTold).map((row) => ({
      id: row.id,
      address: v1Address(context, row, address) ?? '',
      tags: row.tags,
      state: row.state,
      stateTime: hlc.physical(row.stateMs),
      ...isoMark(row),
    }));
  }

  /** Introduces us to a peer that others told us of: it drops packets of members that it does not know. */
  introduce(row: MemberRow): void {
    if (!this.rules.peers.get(row).introduced) this.context.contacts.contact(row.address);
  }
}

/** A peer with another key or codec closes the connection, or sends a response that cannot be read. */
function hintFor(error: GossipError): string {
  const isNotReached = isRefused(error) || error.code === 'ERR_RESOLVE' || error.code === 'ERR_ADDRESS';
  return isNotReached ? '' : '; check that both sides use the same encryption key (the cipher option) and codec';
}

/** Members that a peer is told of at a time. @source calculateJoinResponseSize of the Go library */
function joinReplySize(alive: number): number {
  if (alive <= 5) return alive;
  if (alive <= 20) return Math.ceil(alive * 0.8);
  return alive <= 100 ? 20 : 25;
}
