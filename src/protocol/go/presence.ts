/**
 * Keeps us and our leaves alive at Go peers, which ask for whoever is silent. A peer knows a leaf as a node at its gateway's address, after
 * the gateway has joined it in the leaf's name.
 *
 * A Go peer learns a member's new address only from the answer to a ping at the old one. So whichever member is asked for a leaf of another
 * gateway answers with that gateway's address. And a new gateway sends no keep-alives for a leaf at first, because a peer that hears from a
 * leaf does not ask.
 */

import type { MemberId } from '../../base/member-id.js';
import { V1_TYPE } from '../../wire/v1/packet.js';
import type { MemberRow } from '../membership/row.js';
import { type GoContext, joinPacket, type LeafJoin, metadataPacket, type Rules, v1Packet } from './packets.js';

/** Joins of leaves without an answer yet, to all peers. The other leaves wait for the next keep-alive. Source: guess. */
const JOINS_MAX = 64;
/** By then a peer has asked the leaf's former gateway for it. Source: every 2 s it asks whoever was silent for 1.5 s. */
const FOLLOW_MS = 4000;
/**
 * How often we tell each peer our metadata, and our leaves'. A peer opens a connection to ask whoever was silent for 1.5 s.
 * Source: its SuspectTimeout, and a live measurement (no question in 45 s at 1.2 s). In simulations peers ask twice as often without this.
 */
const KEEPALIVE_MS = 1200;
/**
 * Changes of metadata within this time leave as one packet. A Go peer compares and stores metadata in two steps, so of two packets at the same
 * moment it may keep the older one: without this 12 of 6,000 changes in a row, until the next keep-alive. Source: guess, its handlers' time many
 * times over.
 */
const METADATA_PAUSE_MS = 50;
/**
 * Keep-alives a second, enough for 1,200 pairs of a leaf and a peer. One datagram for each replaces a connection every
 * 2 s, some ten packets, so that it is worth it for as many as can be; but a peer's checks are bounded (256 waiting, four at
 * a time) and ours are not. Peers ask for the leaves beyond, and we answer. Source: guess, a few per cent of a core.
 */
const KEEPALIVES_PER_S = 1000;
/** A datagram holds no more. A leaf with more metadata gets no keep-alive: it would need a connection every 1.2 s, and peers ask every 2 s. */
const KEEPALIVE_METADATA_BYTES_MAX = 1000;
/** Our leaves' keep-alives are spread over so many parts of the interval. Source: guess. */
const PARTS = 10;
/** Packets that wait until a peer has answered a leaf's join. Source: what a leaf may send within `EXCHANGE_TIMEOUT_MS`, about. */
const WAITING_MAX = 500;
/** The memory of a waiting packet beside its payload. Source: estimated from its objects and closures. */
const WAITING_OVERHEAD_BYTES = 768;

export class Presence {
  readonly #metadataDue = new Set<MemberId>();
  /** Joins without an answer yet. */
  #joining = 0;
  /** The memory of all packets that wait for such answers. */
  #waitingBytes = 0;
  #part = 0;
  #armed = false;

  constructor(
    private readonly context: GoContext,
    private readonly rules: Omit<Rules, 'presence'>,
  ) {}

  /** A leaf of ours is new, back, or has changed its metadata. @param gone - it is not ours any more. */
  leafChanged(row: MemberRow, gone: boolean): void {
    const { context } = this;
    if (!gone) {
      this.#join(row);
      this.metadataChanged(row.id);
      return;
    }
    const { peers, sender } = this.rules;
    const to = this.#knowing(row);
    for (const peer of peers.active()) peers.get(peer).leafJoins.delete(row.id);
    // Peers are told of no death: they notice that nobody answers for the leaf.
    if (row.via !== context.self.id || row.state !== 'leaving') return;
    sender.send(to, v1Packet(context, V1_TYPE.leave, { kind: 'leave' }, undefined, row.id), true);
  }

  /** Our metadata have changed, or a leaf's. */
  metadataChanged(id: MemberId): void {
    const { context } = this;
    if (this.#metadataDue.has(id)) return;
    this.#metadataDue.add(id);
    context.schedule(METADATA_PAUSE_MS, () => {
      this.#metadataDue.delete(id);
      const row = context.members.get(id);
      if (row && this.#vouchesFor(row)) {
        this.rules.sender.send(this.#knowing(row), metadataPacket(context, row), false);
      }
    });
  }

  /** The peers that know us, or have known a leaf for some time. */
  #knowing(row: MemberRow, forMs = 0): readonly MemberRow[] {
    const { context } = this;
    const { peers } = this.rules;
    if (row === context.self) return peers.active();
    return peers.active().filter((peer) => {
      const { answeredMs = Number.POSITIVE_INFINITY } = peers.get(peer).leafJoins.get(row.id) ?? {};
      return context.nowMs - answeredMs >= forMs;
    });
  }

  /** Runs something once a peer knows a leaf: a peer drops packets of members that it does not know. */
  whenKnown(leaf: MemberRow, peer: MemberRow, bytes: number, run: () => void): void {
    const join = this.#joinAt(leaf, peer);
    const held = bytes + WAITING_OVERHEAD_BYTES;
    if (join.answeredMs !== undefined) run();
    else if (join.waiting.length < WAITING_MAX && this.#waitingBytes + held <= this.context.limits.sendQueueBytesMax) {
      this.#waitingBytes += held;
      join.waiting.push(() => {
        this.#waitingBytes -= held;
        run();
      });
    } else this.context.drop('waitingOverLimit', leaf.id);
  }

  /** Joins the peers that do not know a leaf yet, in its name. */
  #join(leaf: MemberRow): void {
    for (const peer of this.rules.peers.active()) if (this.#joining < JOINS_MAX) this.#joinAt(leaf, peer);
  }

  #joinAt(leaf: MemberRow, peer: MemberRow): LeafJoin {
    const { context } = this;
    const { leafJoins } = this.rules.peers.get(peer);
    const known = leafJoins.get(leaf.id);
    if (known) return known;
    const join: LeafJoin = { waiting: [] };
    leafJoins.set(leaf.id, join);
    this.#joining++;
    context.count('v1LeafJoinsSent');
    this.rules.exchanges.ask(peer.address, joinPacket(context, leaf, peer.address), (reply) => {
      this.#joining--;
      if (reply?.senderId === peer.id && reply.message.kind === 'join-reply') {
        const { accepted, reason } = reply.message;
        join.answeredMs = context.nowMs;
        if (!accepted) context.drop('v1LeafJoinsRejected', `${leaf.id} by ${peer.id}: ${reason}`);
      } else if (leafJoins.get(leaf.id) === join) leafJoins.delete(leaf.id);
      // Without an answer as well: nothing better will come.
      for (const run of join.waiting.splice(0)) run();
    });
    return join;
  }

  /** Sends keep-alives from now on, as long as there are peers. */
  start(): void {
    const { context } = this;
    if (this.#armed) return;
    this.#armed = true;
    const parts = Math.min(PARTS, this.#rows.length);
    context.schedule(context.random.jitter(KEEPALIVE_MS / parts, 0.1), () => {
      this.#armed = false;
      const peers = this.rules.peers.active();
      if (peers.length === 0) return;
      this.#keepAlive(this.#part++ % parts, parts, peers.length);
      this.start();
    });
  }

  get #rows(): readonly MemberRow[] {
    const { leaves, self } = this.context;
    return [self, ...(leaves.host?.rows() ?? [])];
  }

  #keepAlive(part: number, parts: number, peers: number): void {
    const { context } = this;
    const most = Math.floor((KEEPALIVES_PER_S * KEEPALIVE_MS) / 1000 / peers);
    for (const [i, row] of this.#rows.entries()) {
      if (i % parts !== part || !this.#vouchesFor(row)) continue;
      if (row !== context.self) this.#join(row);
      const isSmall = row === context.self || row.metadataBytes <= KEEPALIVE_METADATA_BYTES_MAX;
      if (i <= most && isSmall) {
        this.rules.sender.keepAlive(this.#knowing(row, FOLLOW_MS), metadataPacket(context, row));
      }
    }
  }

  #vouchesFor(row: MemberRow): boolean {
    const { self } = this.context;
    return row === self || (row.via === self.id && row.state === 'alive');
  }
}
