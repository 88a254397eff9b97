/**
 * Broadcasts between the application and the tree (`plumtree.ts`). Our own messages leave in bundles. Each message that arrives is
 * delivered once: to the application, and to members outside the tree, which are leaves and Go peers.
 */

import type { MemberId } from '../../base/member-id.js';
import type { BroadcastMessage, MessageName } from '../../wire/packet.js';
import type { Context, PacketSource, PartEffect } from '../context.js';
import { PACKET_BYTES_MAX } from '../packet-bytes.js';
import { PART_BYTES, type Part, pack, unpack } from './bundle.js';
import type { Held } from './message-cache.js';

type OwnMessage = Part & Pick<BroadcastMessage, 'tag' | 'reliable'>;

interface BroadcastContext extends Context {
  readonly hlc: { aheadMs(time: bigint, nowMs: number): number; observe(time: bigint): void };
  mint(): bigint;
  aheadMs(time: bigint): number;
  readonly apartMaxMs: number;
  readonly history: {
    accept(origin: MemberId, messageId: bigint): boolean;
    knows(origin: MemberId, id: bigint): boolean;
  };
  readonly unknownSenders: { hold(from: MemberId, messageId: bigint, bytes: number, retry: () => void): void };
  readonly sync: { pull(from: MemberId, ids: readonly MemberId[]): void };
  readonly tree: {
    broadcast(message: BroadcastMessage): void;
    push(): void;
    pushSoon(own?: boolean): void;
    readonly packetBytesMax: number;
    readonly cache: { since(sinceMs: number): Iterable<Held> };
  };
  /** The rules toward Go peers, if there are any; and at a gateway those of its leaves. */
  readonly goRules: { broadcast(message: BroadcastMessage, source: PacketSource | undefined): void } | undefined;
  readonly leaves: { readonly host: { broadcast(message: BroadcastMessage): void } | undefined };
  emit(
    effect: PartEffect | ({ type: 'message'; from: MemberId; tag: string; direct: false; hops: number } & Part),
  ): void;
}

export class Broadcasts {
  /** Our own messages since the last push. They leave as one bundle. */
  #own: OwnMessage[] = [];
  #ownBytes = 0;
  /** We ask for no older message: it was sent before we took part. */
  #sinceId: bigint;
  /** When that was. What others had said before has not come to us. */
  begunMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly context: BroadcastContext) {
    this.#sinceId = context.mint();
  }

  /**
   * We have met the first other member, and take part from now on. Members that know us mint later ids than our incarnation. Our clock
   * may run ahead of theirs, so the present time would hide their next messages.
   */
  begin(): void {
    /** A member that started longer ago was alone all that time, and begins now. Source: guess, a start with its joins. */
    const STARTED_MS = 5000;
    const { hlc, nowMs, self } = this.context;
    const { incarnation } = self;
    this.#sinceId = hlc.aheadMs(incarnation, nowMs) > -STARTED_MS ? incarnation : this.context.mint();
    this.begunMs = nowMs;
  }

  /** The messages that arrived since a moment, one by one, the latest first. */
  *since(sinceMs: number): Generator<BroadcastMessage & { atMs: number }> {
    for (const held of this.context.tree.cache.since(sinceMs)) yield* singly(held, unpack(held)).reverse();
  }

  start(message: OwnMessage): void {
    const { tree } = this.context;
    const first = this.#own[0] ?? message;
    const bytes = PART_BYTES + message.payload.length;
    if (
      first.tag !== message.tag ||
      first.reliable !== message.reliable ||
      this.#ownBytes + bytes > tree.packetBytesMax
    ) {
      const bundle = this.takeOwn();
      if (bundle) tree.broadcast(bundle);
    }
    this.context.count('broadcastsSent');
    this.#own.push(message);
    this.#ownBytes += bytes;
    if (this.#ownBytes >= PACKET_BYTES_MAX) tree.push();
    else tree.pushSoon(true);
  }

  get ownBytes(): number {
    return this.#ownBytes;
  }

  /** Makes one bundle of our own messages, and serves them to members outside the tree. */
  takeOwn(): BroadcastMessage | undefined {
    const { context } = this;
    const own = this.#own;
    const first = own[0];
    if (!first) return undefined;
    this.#own = [];
    this.#ownBytes = 0;
    const messageId = context.mint();
    // Each message has an id of its own, for members that get them one by one.
    context.hlc.observe(messageId + BigInt(own.length));
    const { tag, reliable } = first;
    const { messageType, payload } = pack(own);
    const bundle = { origin: context.self.id, messageId, messageType, hops: 0, reliable, tag, payload };
    this.#serve(bundle, own, undefined);
    return bundle;
  }

  /** Takes a broadcast from outside the tree, of a Go peer or of a leaf of ours. If it is new, the tree carries it on. */
  enter(message: BroadcastMessage, source: PacketSource): void {
    if (this.#accept(message, [message], source)) this.context.tree.broadcast(message);
  }

  /**
   * Delivers a message that a peer pushed. `retry` takes the message again when its origin is known.
   * @returns `ignored`: it is malformed, or its origin is not known yet.
   */
  deliver(message: Held, source: PacketSource, retry: () => void): 'new' | 'duplicate' | 'ignored' {
    const { context } = this;
    const { origin, messageId, payload, from } = message;
    const parts = unpack(message);
    if (parts.length === 0) {
      context.drop('packetsMalformed', 'invalid bundle of broadcasts');
      return 'ignored';
    }
    if (!context.members.get(origin)) {
      // The peer that relayed the message knows its origin. Source: simulation; what 60 leaves say as soon as they have attached reaches the last
      // member after 0.12 s, and after 1.4 s without this.
      if (from) context.sync.pull(from, [origin]);
      context.unknownSenders.hold(origin, messageId, payload.length, retry);
      return 'ignored';
    }
    context.count('broadcastsReceived', parts.length);
    return this.#accept(message, parts, source) ? 'new' : 'duplicate';
  }

  #accept(message: BroadcastMessage, parts: readonly Part[], source: PacketSource): boolean {
    const { context } = this;
    const { origin, tag, hops } = message;
    if (origin === context.self.id) return false;
    if (!context.members.get(origin)) {
      context.drop('unknownSenders', origin);
      return false;
    }
    if (!context.history.accept(origin, message.messageId)) return false;
    if (tag === '' || context.self.tags.includes(tag)) {
      context.count('broadcastsDelivered', parts.length);
      for (const { messageType, payload } of parts) {
        context.emit({ type: 'message', from: origin, messageType, payload, tag, direct: false, hops });
      }
    }
    this.#serve(message, parts, source);
    return true;
  }

  /** Sends a message to the members outside the tree that are ours to serve, one by one. */
  #serve(message: BroadcastMessage, parts: readonly Part[], source: PacketSource | undefined): void {
    const { goRules, leaves } = this.context;
    if (!goRules && !leaves.host) return;
    for (const one of singly(message, parts)) {
      goRules?.broadcast(one, source);
      leaves.host?.broadcast(one);
    }
  }

  /** Whether we lack an announced message: it is new to us, and neither from before our memory nor from the future. */
  needs({ origin, messageId }: MessageName): boolean {
    const { apartMaxMs, history, limits, self } = this.context;
    if (messageId <= this.#sinceId || origin === self.id) return false;
    const aheadMs = this.context.aheadMs(messageId);
    return aheadMs >= -limits.historyAgeMs && aheadMs <= apartMaxMs && !history.knows(origin, messageId);
  }
}

/** The messages of a bundle, each with an id of its own. */
function singly<T extends BroadcastMessage>(bundle: T, parts: readonly Part[]): T[] {
  return parts.map(({ messageType, payload }, i) => {
    return { ...bundle, messageId: bundle.messageId + BigInt(i), messageType, payload };
  });
}
