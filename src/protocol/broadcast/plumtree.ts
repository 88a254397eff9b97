/**
 * Plumtree: a broadcast reaches every member, and each delivers it once. A member pushes messages along its eager links and announces
 * them along its lazy ones. All eager links together form a tree, so that each message travels about N − 1 times.
 *
 * Two rules keep the tree. When a link brings a duplicate, a prune makes the link lazy. When a peer announces a message that does not
 * arrive, a graft makes the link to that peer eager and asks for the message.
 *
 * All origins share one tree, and so do messages with a tag: a member without the tag relays them and does not deliver them.
 *
 * @source Plumtree (Leitão, Pereira, Rodrigues 2007): §3.4 the tree, §3.5 its repair, §3.8 its optimisation.
 */

import type { MemberId } from '../../base/member-id.js';
import type { BroadcastMessage, NativePacket } from '../../wire/packet.js';
import type { Context, PacketSource } from '../context.js';
import type { MemberRow } from '../membership/row.js';
import { fitting, PACKET_BYTES_MAX } from '../packet-bytes.js';
import type { Broadcasts } from './broadcasts.js';
import { type Held, MessageCache, retainedBytes } from './message-cache.js';
import { PendingGrafts } from './pending-grafts.js';

/** Names of messages in one packet at most. Source: what the wire takes. */
const NAMES_MAX = 2048;
/** Bytes of a name, rounded up. */
const NAME_BYTES = 32;
/** Each message counts this much beside its payload, so that a packet holds no more messages than the wire takes. */
const HEAD_BYTES = 64;
/**
 * One graft moves at most this share of what may be queued towards one peer, each way; the peer asks again for the rest. Source:
 * measured, half a second of a flood; with less, a slow peer never catches up.
 */
const GRAFT_SHARE = 0.25;
/** A lazy link replaces the link to the parent when its way is shorter by more hops than this. Source: guess; the paper's is 3. */
const HOPS_WORTH = 3;
/** A root that has broadcast nothing for this long loses its role. Source: guess. */
const ROOT_MS = 3000;
/** Hops fit a byte. */
const HOPS_MAX = 255;
/** After a push, messages of this time leave together at the end of their turn of the event loop. Source: guess, several turns. */
const COALESCE_MS = 1;
/** Above so many bytes in one turn there is a flood: they wait as long again. Source: simulation; less than half as many packets leave. */
const FLOOD_BYTES = 4096;
/** Most messages start with no peer noted; they share one empty list. */
const NOBODY = [] as const;

interface TreeContext extends Context {
  readonly broadcasts: Pick<Broadcasts, 'deliver' | 'needs' | 'takeOwn' | 'ownBytes'>;
}

type Incoming<T extends NativePacket['type']> = Extract<NativePacket, { type: T }>;

export class Plumtree {
  /** `neighbours.ts` chooses the peers. The tree decides which links are eager. */
  readonly #links = new Map<MemberId, 'eager' | 'lazy'>();
  readonly cache: MessageCache;
  readonly pendingGrafts: PendingGrafts;
  /** Messages that wait for the next push, by the peer that pushed them to us. */
  readonly #outbox = new Map<MemberId | undefined, Held[]>();
  #outboxBytes = 0;
  #pushedMs = Number.NEGATIVE_INFINITY;
  #pushArmed = false;
  /** Messages that we have pushed and not announced yet. */
  #unannounced: Held[] = [];
  #unannouncedBytes = 0;
  #announceArmed = false;
  /**
   * The root is the recent origin with the lowest id. Only duplicates of its messages cause prunes, as messages of several origins would cut a
   * circle in several places at once. Source: simulation; while trees of 3 to 30 members take their shape, the slowest message takes 52 ms, and
   * 405 ms when those of every origin cause prunes (48 runs).
   */
  #root: MemberId = '';
  #rootMs = Number.NEGATIVE_INFINITY;
  /**
   * The parent is the peer that first pushed the root's newest message to us. Each parent had that message earlier than its child, so
   * the links to parents form no circle. While none of them is cut, every member hears the root.
   */
  #parent: MemberId | undefined;
  #newestId = 0n;

  constructor(private readonly context: TreeContext) {
    this.cache = new MessageCache(context);
    this.pendingGrafts = new PendingGrafts(context, this);
  }

  isEager(id: MemberId): boolean {
    return this.#links.get(id) === 'eager';
  }

  /** Adds or repairs a link, and tells the peer what we have. Source: simulation, refused connections; without this 1 message in 400 is lost. */
  linkUp(id: MemberId): void {
    this.#links.set(id, 'eager');
    this.#announce(id, this.cache.latest(NAMES_MAX), true);
  }

  /** Removes a link. If it was eager, a graft must replace it soon. */
  linkDown(id: MemberId): void {
    this.#links.delete(id);
    this.pendingGrafts.hurry();
  }

  /** Its connection failed: messages may be lost. Source: simulation, the same; the last hears after 0.6 s, and after 47 s if it stays eager. */
  linkFailed(id: MemberId): void {
    this.pendingGrafts.hurry();
    this.#turn(id, 'lazy');
  }

  #turn(id: MemberId, kind: 'eager' | 'lazy'): void {
    if (this.#links.has(id)) this.#links.set(id, kind);
  }

  /** Relays a message that no peer pushed to us: our own, a leaf's or a Go peer's. */
  broadcast(message: BroadcastMessage): void {
    this.#relay(this.#held(message, message.hops, undefined));
    this.#pushOutboxSoon();
  }

  onGossip({ from, messages }: Incoming<'gossip'>, source: PacketSource): void {
    let duplicate = false;
    for (const message of messages) if (this.#receive(message, from, source)) duplicate = true;
    if (from !== this.#parent) {
      if (duplicate) this.#prune(from);
    } else if (this.#links.get(from) === 'lazy') {
      // Our prune crossed this packet, and the packet makes the peer our parent. Source: simulation; while trees of 3 to 30 members take
      // their shape, the slowest message takes 47 ms with this rule, and 405 ms without it (288 runs).
      this.graft(from);
    }
    this.#pushOutboxSoon();
  }

  /** @returns whether the message is a duplicate that shows a circle: the root's, and first pushed by another peer. */
  #receive(message: BroadcastMessage, from: MemberId, source: PacketSource): boolean {
    const { origin, messageId } = message;
    const arrived = this.#held(message, Math.min(HOPS_MAX, message.hops + 1), from);
    const delivery = this.context.broadcasts.deliver(arrived, source, () => {
      this.#receive(message, from, source);
      this.#pushOutboxSoon();
    });
    if (delivery === 'new') {
      this.pendingGrafts.arrived(origin, messageId);
      this.#relay(arrived);
    }
    if (delivery !== 'duplicate') return false;
    const first = this.cache.get(origin, messageId);
    return origin === this.#root && first !== undefined && first.from !== from;
  }

  #held(message: BroadcastMessage, hops: number, from: MemberId | undefined): Held {
    const { origin, messageId, messageType, reliable, tag, payload } = message;
    const { nowMs: atMs } = this.context;
    // V8 needs many times as long for a spread: it was the dearest line on the way of a broadcast.
    return { origin, messageId, messageType, hops, reliable, tag, payload, from, atMs, known: NOBODY };
  }

  /** Keeps a new message, and queues it for the next push. */
  #relay(held: Held): void {
    const { origin, messageId, payload, from, atMs } = held;
    this.cache.add(held);
    if (origin <= this.#root || atMs - this.#rootMs > ROOT_MS) {
      // A Go peer cannot be the root: many members get its messages directly.
      if (this.context.members.get(origin)?.dialect === 'native') {
        if (origin !== this.#root || messageId > this.#newestId) {
          this.#parent = from;
          this.#newestId = messageId;
        }
        this.#root = origin;
        this.#rootMs = atMs;
      }
    }
    const queue = this.#outbox.get(from);
    if (queue) queue.push(held);
    else this.#outbox.set(from, [held]);
    this.#outboxBytes += payload.length;
    if (this.#outboxBytes >= PACKET_BYTES_MAX) this.push();
  }

  #pushOutboxSoon(): void {
    if (this.#outbox.size > 0) this.pushSoon();
  }

  /**
   * Pushes at once when the last push is long enough ago. Otherwise it waits for the end of the turn and pushes all messages together.
   * @param own - the application has broadcast, and may do so again in the same turn: this always waits. Source: measured; at 400 a second
   *   in pairs a member takes 20 % less processor time.
   */
  pushSoon(own = false): void {
    const { context } = this;
    if (this.#pushArmed) return;
    if (!own && context.nowMs - this.#pushedMs >= COALESCE_MS) {
      this.push();
      return;
    }
    this.#pushArmed = true;
    context.emit({ type: 'turn' });
  }

  /** The turn of the event loop has ended in which messages were queued. */
  turnOver(): void {
    const push = () => {
      this.#pushArmed = false;
      this.push();
    };
    const { context } = this;
    if (this.#outboxBytes + context.broadcasts.ownBytes < FLOOD_BYTES) push();
    else context.schedule(COALESCE_MS, push);
  }

  /** Pushes all that waits, our own messages included. */
  push(): void {
    const own = this.context.broadcasts.takeOwn();
    if (own) this.#relay(this.#held(own, own.hops, undefined));
    if (this.#outbox.size === 0) return;
    this.#pushedMs = this.context.nowMs;
    for (const [from, queue] of this.#outbox) {
      const to = this.#eagerPeers(from);
      const pushed = to.map(({ id }) => id);
      for (const held of queue) {
        held.known = held.known.length > 0 ? [...held.known, ...pushed] : pushed;
        this.#unannounced.push(held);
        this.#unannouncedBytes += retainedBytes(held);
      }
      this.#send(to, queue);
    }
    this.#outbox.clear();
    this.#outboxBytes = 0;
    // Waiting longer would retain messages that the cache has dropped, and that no peer can ask for.
    if (this.#unannouncedBytes > this.context.limits.broadcastCacheBytesMax / 2) this.#announceAll();
    else this.#announceSoon();
  }

  #eagerPeers(except: MemberId | undefined): MemberRow[] {
    const rows: MemberRow[] = [];
    for (const [id, kind] of this.#links) {
      const row = kind === 'eager' && id !== except && this.context.members.get(id);
      if (row) rows.push(row);
    }
    return rows;
  }

  /** Sends messages in as many packets as their bytes need. */
  #send(to: readonly MemberRow[], messages: readonly Held[]): void {
    if (to.length === 0) return;
    this.context.count('broadcastsRelayed', to.length * messages.length);
    let packet: Held[] = [];
    let room = this.packetBytesMax;
    const send = () => this.context.send(to, { type: 'gossip', from: this.context.self.id, messages: packet }, true);
    for (const held of messages) {
      const bytes = HEAD_BYTES + held.payload.length;
      if (bytes > room && packet.length > 0) {
        send();
        packet = [];
        room = this.packetBytesMax;
      }
      packet.push(held);
      room -= bytes;
    }
    if (packet.length > 0) send();
  }

  get packetBytesMax(): number {
    return fitting(PACKET_BYTES_MAX, this.context.limits);
  }

  get #namesMax(): number {
    return Math.min(NAMES_MAX, Math.floor(this.packetBytesMax / NAME_BYTES));
  }

  /** Announces pushed messages after a delay, which gives the pushed copies a head start. */
  #announceSoon(): void {
    if (this.#unannounced.length === 0 || this.#announceArmed) return;
    this.#announceArmed = true;
    const { context } = this;
    context.schedule(context.random.jitter(context.timing.gossipIntervalMs, 0.25), () => {
      this.#announceArmed = false;
      this.#announceAll();
    });
  }

  #announceAll(): void {
    const messages = this.#unannounced;
    this.#unannounced = [];
    this.#unannouncedBytes = 0;
    for (const id of this.#links.keys()) this.#announce(id, messages);
  }

  /**
   * Announces messages to a peer that may lack them.
   * @param again - includes messages that we pushed to the peer before: its connection was down, and they may be lost.
   */
  #announce(id: MemberId, messages: readonly Held[], again = false): void {
    const { context } = this;
    const row = context.members.get(id);
    const news = messages.filter((held) => (again ? held.from !== id : !has(held, id)));
    if (!row) return;
    while (news.length > 0) {
      context.count('ihavesSent');
      context.send(row, { type: 'ihave', from: context.self.id, messages: news.splice(0, this.#namesMax) }, true);
    }
  }

  onIHave({ from, messages }: Incoming<'ihave'>): void {
    const { context } = this;
    let shorter = false;
    for (const name of messages) {
      const held = this.cache.get(name.origin, name.messageId);
      if (held) {
        note(held, from);
        const fromParent = name.origin === this.#root && held.from === this.#parent;
        shorter ||= fromParent && held.hops > name.hops + 1 + HOPS_WORTH;
      } else if (context.broadcasts.needs(name)) this.pendingGrafts.add(name.origin, name.messageId, from);
    }
    if (shorter && this.#links.get(from) === 'lazy' && this.#parent) {
      context.count('shortened');
      this.#prune(this.#parent);
      this.#parent = from;
      this.graft(from);
    }
  }

  /** Makes the link to a peer eager on both sides, and asks the peer for the messages that it announced and we lack. */
  graft(to: MemberId): void {
    const { context } = this;
    const messages = this.pendingGrafts.take(to);
    const row = context.members.get(to);
    this.#turn(to, 'eager');
    if (!row) return;
    context.count('grafts');
    do context.send(row, { type: 'graft', from: context.self.id, messages: messages.splice(0, this.#namesMax) }, true);
    while (messages.length > 0);
    this.#catchUp(row, []);
  }

  onGraft({ from, messages }: Incoming<'graft'>, sender: MemberRow): void {
    this.#turn(from, 'eager');
    this.#catchUp(
      sender,
      messages.flatMap(({ origin, messageId }) => this.cache.get(origin, messageId) ?? []),
    );
  }

  /**
   * A link has become eager: pushes to the peer what it asked for, and what the next announcement would have named to it. Source:
   * simulation, relays of 30 members die; with the latter 0.5 % of the messages are more than 0.1 s late, without it 1.1 %.
   */
  #catchUp(to: MemberRow, asked: readonly Held[]): void {
    const bytesMax = this.context.limits.sendQueueBytesMax * GRAFT_SHARE;
    const sent: Held[] = [];
    let bytes = 0;
    const all = [...new Set([...asked, ...this.#unannounced.filter((one) => !has(one, to.id))])];
    for (const held of all) {
      if (bytes > bytesMax) break;
      note(held, to.id);
      sent.push(held);
      bytes += held.payload.length;
    }
    this.#send([to], sent);
    // The peer asks nobody twice for a message that was announced once: without this the rest is lost when it has no other peer to ask.
    this.#announce(to.id, all.slice(sent.length), true);
  }

  /** Makes the link to a peer lazy on both sides. */
  #prune(to: MemberId): void {
    const { context } = this;
    const row = context.members.get(to);
    this.#turn(to, 'lazy');
    if (!row) return;
    context.count('prunes');
    context.send(row, { type: 'prune', from: context.self.id }, true);
  }

  /** Source: simulation, the same runs; the slowest message takes 781 ms without the graft, and 210 ms without a prune of our own. */
  onPrune({ from }: Incoming<'prune'>): void {
    if (from === this.#parent) this.graft(from);
    // A graft of ours may have crossed this prune, and then the peer takes the link for eager.
    else if (this.isEager(from)) this.#prune(from);
  }
}

/** Whether a peer has a message, as far as we know. */
function has({ from, known }: Held, id: MemberId): boolean {
  return from === id || known.includes(id);
}

/** Notes that a peer has a message. The bound is above any number of links. */
function note(held: Held, id: MemberId): void {
  if (held.known.length < 255 && !has(held, id)) held.known = [...held.known, id];
}
