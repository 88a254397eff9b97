/**
 * Sends keep-alives to Go peers for this member and its leaves, because a Go peer pings every member that has been
 * silent. The gateway joins each peer on behalf of each leaf, so the peer sees the leaf as a node at the gateway's
 * address.
 *
 * A Go peer learns a member's new address only from the response to a ping at the old one. So a member that is pinged
 * for a leaf of another gateway responds with that gateway's address. The new gateway holds back the leaf's keep-alives
 * at first, because the peer would not send that ping while it receives them.
 */

import type { MemberId } from '../../base/member-id.js';
import { V1_TYPE } from '../../wire/v1/packet.js';
import type { MemberRow } from '../membership/row.js';
import { type GoContext, joinPacket, type LeafJoin, metadataPacket, type Rules, v1Packet } from './packets.js';

/**
 * With this many leaf joins in flight, others wait for the next keep-alive, unless the leaf is sending. Source: guess.
 */
const JOINS_MAX = 64;
/**
 * By this time a peer has pinged a leaf at its former gateway. Source: every 2 s, a peer pings members that were silent
 * for 1.5 s.
 */
const FOLLOW_MS = 4000;
/**
 * The interval between keep-alives, which are metadata updates. A peer opens a connection to ping any member that was
 * silent for 1.5 s. Source: its SuspectTimeout, and a live measurement (no ping in 45 s at 1.2 s). In simulations peers
 * ping twice as often without this.
 */
const KEEPALIVE_MS = 1200;
/**
 * Metadata changes within this time are sent as one packet. A Go peer compares and stores metadata in two steps, so of
 * two simultaneous packets it may keep the older until the next keep-alive. Without the pause, that happened to 12 of
 * 6,000 consecutive changes. Source: guess, many times as long as its handlers take.
 */
const METADATA_PAUSE_MS = 50;
/**
 * The most keep-alives per second, enough for 1,200 leaf-peer pairs. Each datagram saves a connection of about ten
 * packets every 2 s, so more would be better. But nothing else bounds our sends, while a peer bounds its pings (256
 * queued, four at a time). Peers ping the remaining leaves, and we respond. Source: guess, a few percent of a core.
 */
const KEEPALIVES_PER_S = 1000;
/**
 * More does not fit a datagram. Such a leaf gets no keep-alives: a connection every 1.2 s costs more than the peer's
 * ping every 2 s.
 */
const KEEPALIVE_METADATA_BYTES_MAX = 1000;
/** The keep-alives of our leaves are spread over this many slices of the interval. Source: guess. */
const PARTS = 10;
/**
 * The most packets that wait for a peer's response to a leaf's join. Source: about what a leaf may send in
 * `EXCHANGE_TIMEOUT_MS`.
 */
const WAITING_MAX = 500;
/** The memory of a waiting packet, in addition to its payload. Source: estimated from its objects and closures. */
const WAITING_OVERHEAD_BYTES = 768;

export class Presence {
  readonly #metadataDue = new Set<MemberId>();
  #joining = 0;
  /** The memory of all packets that wait for leaf joins. */
  #waitingBytes = 0;
  #part = 0;
  #armed = false;

  constructor(
    private readonly context: GoContext,
    private readonly rules: Omit<Rules, 'presence'>,
  ) {}

  /**
   * Updates the peers when one of our leaves attaches, returns or changes its metadata.
   * @param gone - it is no longer our leaf.
   */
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
    // Announce only a graceful leave. Peers detect a death themselves, when their pings for the leaf go unanswered.
    if (row.via !== context.self.id || row.state !== 'leaving') return;
    sender.send(to, v1Packet(context, V1_TYPE.leave, { kind: 'leave' }, undefined, row.id), true);
  }

  /** Schedules a metadata update for this member or one of its leaves. */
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

  /** The peers that have known a leaf for at least `forMs`. For this member itself, all active peers. */
  #knowing(row: MemberRow, forMs = 0): readonly MemberRow[] {
    const { context } = this;
    const { peers } = this.rules;
    if (row === context.self) return peers.active();
    return peers.active().filter((peer) => {
      const { respondedMs = Number.POSITIVE_INFINITY } = peers.get(peer).leafJoins.get(row.id) ?? {};
      return context.nowMs - respondedMs >= forMs;
    });
  }

  /** Defers `run` until the leaf's join has ended, as a Go peer ignores unknown senders. Drops it over a limit. */
  whenKnown(leaf: MemberRow, peer: MemberRow, bytes: number, run: () => void): void {
    const join = this.#joinAt(leaf, peer);
    const held = bytes + WAITING_OVERHEAD_BYTES;
    if (join.respondedMs !== undefined) run();
    else if (join.waiting.length < WAITING_MAX && this.#waitingBytes + held <= this.context.limits.sendQueueBytesMax) {
      this.#waitingBytes += held;
      join.waiting.push(() => {
        this.#waitingBytes -= held;
        run();
      });
    } else this.context.drop('waitingOverLimit', leaf.id);
  }

  /** Joins, on behalf of a leaf, the peers that do not know it yet. */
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
    this.rules.exchanges.sendRequest(peer.address, joinPacket(context, leaf, peer.address), (reply) => {
      this.#joining--;
      if (reply?.senderId === peer.id && reply.message.kind === 'join-reply') {
        const { accepted, reason } = reply.message;
        join.respondedMs = context.nowMs;
        if (!accepted) context.drop('v1LeafJoinsRejected', `${leaf.id} by ${peer.id}: ${reason}`);
      } else if (leafJoins.get(leaf.id) === join) leafJoins.delete(leaf.id);
      // Send the waiting packets even if the join failed, because waiting longer would not help.
      for (const run of join.waiting.splice(0)) run();
    });
    return join;
  }

  /** Starts the keep-alive timer, which runs as long as there are Go peers. */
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
