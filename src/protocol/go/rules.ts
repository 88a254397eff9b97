/**
 * The rules for peers that run the Go library, installed by the v1 plug-in (src/v1.ts). Go peers only ever get v1
 * frames.
 *
 * We trust what a Go peer reports about itself. What it reports about other members is only a hint, which we check by
 * contacting them. Members with the plug-in probe and suspect Go peers (failure/probe.ts) by v1 pings, each on its own
 * connection. A refused ping is no hard evidence. A Go peer cannot refute, so we do that for it when it sends a new
 * packet (peers.ts).
 */
import { GossipError } from '../../base/errors.js';
import type { MemberId } from '../../base/member-id.js';
import { estimateBytes } from '../../base/metadata.js';
import { isInternalType, isNativeOnly, LEAF_GO_PING } from '../../messages/message-types.js';
import type { AddressedPacket, BroadcastMessage } from '../../wire/packet.js';
import { V1_TYPE, type V1Message, type V1Packet } from '../../wire/v1/packet.js';
import { v1Part } from '../addresses.js';
import type { Contact, GoRules } from '../go-rules.js';
import type { ExchangeDone, Outgoing, Packet, PacketSource, RequestResult } from '../input.js';
import { isActive, type KnownMember, type MemberRow } from '../membership/row.js';
import type { MemberRequests } from '../requests/member-requests.js';
import { Exchanges } from './exchanges.js';
import { Introductions } from './introductions.js';
import { LeafRequests } from './leaf-requests.js';
import { type GoContext, type Rules, v1Address, v1Packet } from './packets.js';
import { V1Peers } from './peers.js';
import { Presence } from './presence.js';
import { Relay } from './relay.js';
import { Sender } from './sender.js';

/**
 * The share of `connectionsMax` for Go peers' requests to the application. Each holds a connection, and pings and votes
 * need some too. Source: guess, below the three quarters that a transport accepts.
 */
const REQUESTS_SHARE = 2 / 3;

/** How long we wait for a Go peer's response to a leaf: the default request timeout. The leaf has its own deadline. */
const PASSED_TIMEOUT_MS = 10_000;

interface RulesContext extends GoContext {
  readonly prober: { probeNow(row: MemberRow, evidence?: 'failed'): void };
  readonly unknownSenders: { hold(from: MemberId, messageId: bigint, bytes: number, retry: () => void): void };
  readonly broadcasts: { enter(message: BroadcastMessage, source: PacketSource): void };
  readonly requests: Pick<MemberRequests, 'deliver' | 'receiveRequest'>;
}

/**
 * Creates a member's Go rules, unless Go peers cannot dial its address.
 * @param datagrams - `false`: never send UDP to Go peers.
 */
export function createV1Rules(context: RulesContext, datagrams = true): GoRules | undefined {
  return v1Part(context.self.address) === undefined ? undefined : new V1Rules(context, datagrams);
}

class V1Rules implements GoRules, Rules {
  readonly peers: V1Peers;
  readonly sender: Sender;
  readonly exchanges: Exchanges;
  readonly presence: Presence;
  readonly #leafRequests: LeafRequests;
  /** Go peers' requests that the application is handling. */
  #openRequests = 0;
  readonly #introductions: Introductions;
  readonly #relay: Relay;
  /** Go peers do not announce their compressor. This has the incarnation in which each last used ours. */
  readonly #compressing = new WeakMap<KnownMember, bigint>();

  constructor(
    private readonly context: RulesContext,
    datagrams: boolean,
  ) {
    this.peers = new V1Peers(context);
    this.sender = new Sender(context, this.peers, datagrams);
    this.exchanges = new Exchanges(context);
    this.presence = new Presence(context, this);
    this.#leafRequests = new LeafRequests(context, this.exchanges);
    this.#introductions = new Introductions(context, this);
    this.#relay = new Relay(context, this);
  }

  receive(packet: V1Packet, source: PacketSource): void {
    const { exchanges } = this;
    const leaf = packet.message.kind === 'join' ? undefined : this.#leafOf(packet);
    if (!this.#isWelcome(packet, source, leaf)) exchanges.respond(source, packet, undefined);
    else if (packet.message.kind === 'data' && packet.replyExpected) {
      this.#onRequest(packet, packet.message.payload, source, leaf);
    } else exchanges.respond(source, packet, this.#respond(packet, source, leaf), leaf?.id);
    this.#learnCompressor(packet);
  }

  exchanged(result: ExchangeDone): void {
    this.exchanges.ended(result);
    if (result.packet?.dialect === 'v1') this.#learnCompressor(result.packet);
  }

  /** Call it after handling the packet, which may add its sender to the table. */
  #learnCompressor({ senderId, message, wasCompressed }: Extract<Packet, V1Packet>): void {
    const row = this.context.members.get(senderId);
    if (row?.dialect !== 'v1') return;
    if (wasCompressed) this.#compressing.set(row, row.incarnation);
    // A join may come from a restarted process with other options.
    else if (message.kind === 'join') this.#compressing.delete(row);
  }

  hasOurCompressor(row: KnownMember): boolean {
    return this.#compressing.get(row) === row.incarnation;
  }

  /** The leaf that a packet is addressed to, if it is alive and Go peers can reach it. */
  #leafOf({ targetId }: V1Packet): MemberRow | undefined {
    const row = targetId === undefined ? undefined : this.context.members.get(targetId);
    return row?.via && row.state === 'alive' && v1Address(this.context, row) !== undefined ? row : undefined;
  }

  /**
   * Accepts a packet if its time is plausible, it is for us or a leaf, and we know its sender. Anyone may send a join
   * or a ping.
   */
  #isWelcome(packet: V1Packet, source: PacketSource, leaf: MemberRow | undefined): boolean {
    const { context } = this;
    // Respond to our own join, sent to one of our own addresses. The native join that follows detects that.
    const ownJoin = packet.message.kind === 'join' && packet.message.iso !== undefined;
    if (packet.senderId === context.self.id && !ownJoin) context.drop('ownPackets', `v1 type ${packet.type}`);
    else if (packet.type === V1_TYPE.reply) context.drop('repliesNobodyAskedFor', packet.senderId);
    else if (context.tooFarAhead(packet.messageId)) return false;
    else if (packet.message.kind === 'join') return true;
    else if (packet.targetId !== undefined && packet.targetId !== context.self.id && !leaf) {
      context.drop('packetsForOthers', packet.targetId);
    } else if (packet.message.kind !== 'ping' && !context.members.get(packet.senderId)) {
      this.#onStranger(packet, source);
    } else if (isNativeOnly(packet.type) && context.members.get(packet.senderId)?.dialect === 'native') {
      // Our modules trust native senders. We never give their message types to a Go peer to relay, so this packet is
      // forged.
      context.drop('packetsMisplaced', `v1 type ${packet.type} with the id of a native member`);
    } else return true;
    return false;
  }

  /**
   * Holds a message from an unknown sender, because a joiner's first messages can overtake its response to our join.
   * Source: simulation, 12 members; 1 % of a peer's messages in its first half second are lost without this. Requests
   * are not held: their sender is waiting.
   */
  #onStranger(packet: V1Packet, source: PacketSource): void {
    const { senderId, messageId, message } = packet;
    if (message.kind !== 'data' || source.exchange !== undefined) this.context.drop('unknownSenders', senderId);
    else {
      const retry = () => this.receive(packet, source);
      this.context.unknownSenders.hold(senderId, messageId, message.payload.length, retry);
    }
  }

  /** Handles any accepted packet except an application's request. @returns the response, if the packet has one. */
  #respond(packet: V1Packet, source: PacketSource, leaf: MemberRow | undefined): V1Message | undefined {
    const { context, peers } = this;
    context.count('v1PacketsReceived');
    const { message } = packet;
    if (message.kind === 'join') return this.#introductions.onJoin(packet, message);
    const row = context.members.get(packet.senderId);
    if (row) {
      // Ids are clock times. A newer one shows that the sender is alive, unless it is leaving.
      const state = message.kind === 'metadata' ? message.state : undefined;
      if (message.kind === 'leave' || state === 'leaving') peers.leaving(row, packet.messageId);
      else peers.markReceived(row, packet.messageId, state === 'alive');
      const bytes = message.kind === 'metadata' ? estimateBytes(message.metadata) : undefined;
      peers.arrived(row, source, bytes);
    }
    if (message.kind === 'ping') {
      const requested = leaf ?? context.self;
      context.count('v1PingsReceived');
      // A peer pings only members that it knows. If we do not know it in turn, join it.
      if (!row) context.contacts.contact(message.address);
      const { id, version: metadataTime, metadata = {}, state } = requested;
      const address = v1Address(context, requested, message.address) ?? '';
      return { kind: 'pong', id, address, metadataTime, metadata, state };
    }
    if (!row) return undefined;
    if (message.kind === 'push-pull') return this.#introductions.onPushPull(row, message.entries);
    if (message.kind === 'metadata') {
      peers.mergeInfo(row, { version: message.metadataTime, metadata: message.metadata });
    } else if (message.kind === 'data') {
      if (leaf) this.#leafRequests.deliver(leaf, packet, message.payload);
      else this.#onData(packet, message.payload, source);
    } else if (message.kind !== 'leave') context.drop('repliesNobodyAskedFor', packet.senderId);
    return undefined;
  }

  #onRequest(packet: V1Packet, payload: Uint8Array, source: PacketSource, leaf: MemberRow | undefined): void {
    const { context, exchanges } = this;
    context.count('v1PacketsReceived');
    const row = context.members.get(packet.senderId);
    if (row) this.peers.markReceived(row, packet.messageId);
    if (leaf) {
      this.#leafRequests.forwardRequest(leaf, packet, payload, source);
      return;
    }
    const { senderId, messageId, type: messageType } = packet;
    const counted = isInternalType(messageType) ? 0 : 1;
    if (counted && this.#openRequests >= context.limits.connectionsMax * REQUESTS_SHARE) {
      context.drop('incomingRequestsOverLimit', `${senderId}: Go peers may use two thirds of limits.connectionsMax`);
      exchanges.refuse(source, packet);
      return;
    }
    const taken = context.requests.receiveRequest(senderId, messageId, { messageType, payload }, (status, response) => {
      this.#openRequests -= counted;
      if (status === 'ok') exchanges.respond(source, packet, { kind: 'data', payload: response });
      else exchanges.refuse(source, packet);
    });
    if (taken) this.#openRequests += counted;
    else exchanges.refuse(source, packet);
  }

  #onData(packet: V1Packet, payload: Uint8Array, source: PacketSource): void {
    const { broadcasts, requests } = this.context;
    const { reliable } = source;
    const { senderId: origin, messageId, type: messageType, tag = '' } = packet;
    if (packet.targetId !== undefined) requests.deliver(origin, messageId, { messageType, payload });
    // The Go library sends a reliable broadcast only one hop, so we relay every broadcast.
    else broadcasts.enter({ messageType, payload, hops: 0, origin, messageId, tag, reliable }, source);
  }

  contact(address: string, done: (contact: Contact) => void): void {
    this.#introductions.contact(address, done);
  }

  ping(row: MemberRow, timeoutMs: number, done: (alive: boolean) => void): void {
    const { context } = this;
    const { self, members } = context;
    const message: V1Message = { kind: 'ping', id: self.id, address: v1Part(self.address, row.address) ?? '' };
    context.count('v1PingsSent');
    const onReply = (reply?: V1Packet) => {
      const pong = reply?.message;
      if (pong?.kind !== 'pong' || pong.id !== row.id) {
        done(false);
        return;
      }
      if (members.get(row.id) === row) {
        if (pong.state === 'alive') this.peers.onResponse(row);
        members.setAddress(row, pong.address);
        this.peers.mergeInfo(row, { version: pong.metadataTime, metadata: pong.metadata });
      }
      done(true);
    };
    this.exchanges.sendRequest(row.address, v1Packet(context, V1_TYPE.ping, message, row.id), onReply, timeoutMs);
  }

  broadcast(message: BroadcastMessage, source: PacketSource | undefined): boolean {
    return this.#relay.broadcast(message, source?.address);
  }

  send(row: MemberRow, message: Outgoing, reliable: boolean, ref: number): void {
    this.sender.send([row], this.#dataPacket(row, message), reliable, ref);
  }

  request(row: MemberRow, message: Outgoing, timeoutMs: number, done: (response: RequestResult) => void): void {
    this.#request(row, this.#dataPacket(row, message), timeoutMs, done);
  }

  /** @param from - one of our leaves, or `undefined` for this member. */
  #dataPacket({ id }: MemberRow, { messageType, payload }: Outgoing, from?: MemberId): V1Packet {
    return v1Packet(this.context, messageType, { kind: 'data', payload }, id, from);
  }

  #request(row: MemberRow, packet: V1Packet, timeoutMs: number, done: (response: RequestResult) => void): void {
    const onReply = (reply?: V1Packet, error?: GossipError) => {
      if (reply?.message.kind === 'data' && reply.senderId === row.id) {
        done({ payload: reply.message.payload });
        return;
      }
      if (error?.code === 'ERR_UNREACHABLE') this.context.prober.probeNow(row, 'failed');
      const text = 'the response is not from the member that was called';
      done({ error: error ?? new GossipError('ERR_PACKET', text) });
    };
    this.exchanges.sendRequest(row.address, packet, onReply, timeoutMs);
  }

  leafChanged(row: MemberRow, gone: boolean): void {
    this.presence.leafChanged(row, gone);
  }

  pass(row: MemberRow, passed: AddressedPacket, responded: (response: RequestResult) => void): void {
    const { type, from } = passed;
    if (type === 'reply') {
      const { messageId, payload, status } = passed;
      this.#leafRequests.onResponse(from, row.id, messageId, status === 'ok' ? payload : undefined);
      return;
    }
    const leaf = this.context.members.get(from);
    if (!leaf) return;
    this.presence.whenKnown(leaf, row, passed.payload.length, () => {
      const isPing = type === 'request' && passed.messageType === LEAF_GO_PING;
      const packet = this.#dataPacket(row, isPing ? { ...passed, messageType: V1_TYPE.ping } : passed, from);
      if (type === 'message') this.sender.send([row], packet, true);
      else this.#request(row, packet, PASSED_TIMEOUT_MS, responded);
    });
  }

  changed(row: MemberRow): void {
    if (!isActive(row)) {
      this.peers.gone(row);
      return;
    }
    this.presence.start();
    this.#introductions.introduce(row);
  }

  metadataChanged(): void {
    this.presence.metadataChanged(this.context.self.id);
  }

  leave(): void {
    this.sender.send(this.peers.active(), v1Packet(this.context, V1_TYPE.leave, { kind: 'leave' }), true);
  }
}
