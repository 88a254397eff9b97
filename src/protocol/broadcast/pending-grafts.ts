/**
 * Tracks messages that peers have announced but that have not arrived. When the wait for one times out, the tree
 * requests it from a peer that has it (a "graft"), and then from the next. If none can provide it, it is given up.
 * @source Plumtree (2007) §3.5, algorithm 2
 */

import type { MemberId } from '../../base/member-id.js';
import type { MessageName } from '../../wire/packet.js';
import type { Context } from '../context.js';
import { isActive } from '../membership/row.js';
import { AGE_MS, NOBODY } from './message-cache.js';

/**
 * The most pending messages. Source: what a cache of the default size holds. `order.ts` detects further ones from their
 * successors.
 */
const PENDING_MAX = 32_768;
/**
 * Gossip intervals to wait for an announced message. Source: simulation, 30 members with 200 kB/s each and messages of
 * 5 kB; each is transmitted 1.03 times, or 1.35 times with a wait of one interval.
 */
const WAIT_INTERVALS = 2;
/**
 * When one of our links ends, the tree is probably broken here, so for `HURRY_MS` the wait shrinks to this fraction.
 * Source: simulation, 30 members whose relays are killed; 0.8 % of the messages take over 0.1 s to reach the last
 * member, or 2.9 % without this.
 */
const HURRY_SHARE = 0.1;
const HURRY_MS = 60_000;
/** Peers remembered for one message. Source: guess, more than there are links. */
const SOURCES_MAX = 16;
/**
 * An origin's messages count as still arriving for this long after the last one, or a piece of it. Source: several
 * pieces at 128 kbit/s.
 */
const FLOWING_MS = 2000;
/**
 * While older messages are arriving, either the relay or our own link is slow. We try another peer after this many
 * gossip intervals, and multiply the wait by `TRIAL_GROWTH` each time that does not help.
 */
const TRIAL_INTERVALS = 3;
const TRIAL_GROWTH = 4;
/** A peer that has neither sent a message nor refused it is asked again after this time. Source: guess. */
const RETRY_MS = 2000;
/** How long later messages wait for a missing one when no peer is certain to respond. Source: guess. */
const BLOCKING_MS = 10_000;

interface PendingGraft extends MessageName {
  /** The peers that have the message and that we have not asked yet. */
  readonly sources: MemberId[];
  /** The peers that we have asked and that have not refused. */
  requested: MemberId[];
  /** A peer no longer has it. */
  isRefused: boolean;
  readonly cachedForMs: number;
  /** The latest peer to refuse it may never have had it, so it may still be on its way. */
  mayCome?: boolean;
  readonly sinceMs: number;
  /** When we last asked, and when we last saw that the message may still come. */
  requestedMs: number;
  hopeMs: number;
  dueMs: number;
}

interface Tree {
  isEager(id: MemberId): boolean;
  /** Asks a peer for all that {@link PendingGrafts.take} returns. */
  graft(source: MemberId): void;
  needs(name: MessageName): boolean;
  /** Whether later messages of this origin wait. */
  blocks(origin: MemberId): boolean;
  giveUp(name: MessageName, sinceMs: number): void;
}

export class PendingGrafts {
  readonly #pending = new Map<string, PendingGraft>();
  #armedMs = Number.POSITIVE_INFINITY;
  /** When one of our links last ended. */
  #brokenMs = Number.NEGATIVE_INFINITY;
  /** While anything is pending: the latest arrival of each origin, and when each peer last sent a message. */
  readonly #flows = new Map<MemberId, { readonly messageId: bigint; readonly from: MemberId; readonly atMs: number }>();
  readonly #sendingMs = new Map<MemberId, number>();
  #trialMs = Number.NEGATIVE_INFINITY;
  #trialIntervals = TRIAL_INTERVALS;

  constructor(
    private readonly context: Context,
    private readonly tree: Tree,
  ) {}

  get size(): number {
    return this.#pending.size;
  }

  /** For how long the oldest pending message has been missing, or 0. */
  get lagMs(): number {
    const [oldest] = this.#pending.values();
    return oldest ? this.context.nowMs - oldest.sinceMs : 0;
  }

  /**
   * A peer has a message that we lack.
   * @param isBlocking - a later message has arrived and waits for it.
   * @param cachedForMs - if this peer refuses it, one that is not our neighbor yet may have it for this long.
   */
  add({ origin, messageId }: MessageName, source: MemberId, isBlocking = false, cachedForMs = 0): void {
    const key = `${origin}${messageId}`;
    const { nowMs, timing } = this.context;
    const isUrgent = isBlocking || nowMs - this.#brokenMs < HURRY_MS;
    const dueMs = nowMs + timing.gossipIntervalMs * WAIT_INTERVALS * (isUrgent ? HURRY_SHARE : 1);
    const pending = this.#pending.get(key);
    if (pending) {
      const { sources } = pending;
      if (sources.length < SOURCES_MAX && !sources.includes(source)) sources.push(source);
      if (isBlocking && pending.requested.length === 0) pending.dueMs = Math.min(pending.dueMs, dueMs);
      this.#arm(pending.dueMs);
    } else if (this.#pending.size >= PENDING_MAX && !isBlocking) this.context.drop('missingOverLimit', source);
    else {
      const times = { sinceMs: nowMs, requestedMs: nowMs, hopeMs: nowMs, dueMs };
      this.#pending.set(key, {
        origin,
        messageId,
        sources: [source],
        requested: [],
        isRefused: false,
        cachedForMs,
        ...times,
      });
      this.#arm(dueMs);
    }
  }

  /** Shortens the wait for the next missing messages, because one of our links ended. */
  hurry(): void {
    this.#brokenMs = this.context.nowMs;
  }

  /**
   * A new message, or a piece of one, has arrived from a peer.
   * @param isFlow - the peer will push the origin's later messages too. It does not if they take one hop.
   * @returns the peers that had announced it.
   */
  arrived({ origin, messageId }: MessageName, from: MemberId, isFull: boolean, isFlow = true): readonly MemberId[] {
    if (this.#pending.size === 0) return NOBODY;
    const key = `${origin}${messageId}`;
    const pending = this.#pending.get(key);
    const { nowMs: atMs } = this.context;
    if (isFull) this.#pending.delete(key);
    if (isFlow && this.context.members.get(origin)) this.#flows.set(origin, { messageId, from, atMs });
    this.#sendingMs.set(from, atMs);
    if (this.#pending.size === 0) this.#rest();
    return pending ? [...pending.requested, ...pending.sources] : NOBODY;
  }

  /** A peer does not have a message. @param mayCome - others may still have it. @returns whether we had asked. */
  refused({ origin, messageId }: MessageName, by: MemberId, mayCome = false): boolean {
    const pending = this.#pending.get(`${origin}${messageId}`);
    if (!pending?.requested.includes(by)) return false;
    pending.requested = pending.requested.filter((id) => id !== by);
    pending.isRefused = true;
    pending.mayCome = mayCome;
    return true;
  }

  /** Gives up the messages that a peer has refused, because this member is leaving. */
  giveUpRefused(): void {
    this.#giveUp([...this.#pending.values()].filter((pending) => pending.isRefused && this.tree.needs(pending)));
  }

  /** The latest message of each origin covers its earlier ones. */
  #giveUp(lost: readonly PendingGraft[]): void {
    const latest = new Map<MemberId, PendingGraft>();
    for (const one of lost) if (one.messageId > (latest.get(one.origin)?.messageId ?? 0n)) latest.set(one.origin, one);
    for (const pending of latest.values()) this.tree.giveUp(pending, pending.sinceMs);
  }

  #rest(): void {
    this.#flows.clear();
    this.#sendingMs.clear();
    this.#trialIntervals = TRIAL_INTERVALS;
  }

  /** Arms one timer for the message that is due first. A timer that was armed for a later time does nothing. */
  #arm(dueMs: number): void {
    if (dueMs >= this.#armedMs) return;
    this.#armedMs = dueMs;
    this.context.schedule(dueMs - this.context.nowMs, () => {
      if (this.#armedMs !== dueMs) return;
      this.#armedMs = Number.POSITIVE_INFINITY;
      const lost: PendingGraft[] = [];
      let nextMs = Number.POSITIVE_INFINITY;
      for (const [key, pending] of this.#pending) {
        const isDue = pending.dueMs <= this.context.nowMs;
        if (isDue && !this.tree.needs(pending)) this.#pending.delete(key);
        else if (isDue && !this.#pursue(pending)) {
          this.#pending.delete(key);
          this.context.count('broadcastsMissed');
          lost.push(pending);
        } else nextMs = Math.min(nextMs, pending.dueMs);
      }
      this.#giveUp(lost);
      if (this.#pending.size === 0) this.#rest();
      this.#arm(nextMs);
    });
  }

  /** Asks the next peer for a message, or waits. @returns false if the message is lost. */
  #pursue(pending: PendingGraft): boolean {
    const { members, nowMs, pausedUntilMs, timing } = this.context;
    const { origin, messageId, sources, requested } = pending;
    pending.dueMs = nowMs + timing.gossipIntervalMs;
    // A link preserves order, so while older messages of this origin arrive, this one is probably queued behind them.
    // Source: measured; ten busy processes transmit a flood 1.06 to 1.3 times, or 1.16 to 1.7 times without this rule.
    const flow = this.#flows.get(origin);
    const isFlowing = flow !== undefined && messageId >= flow.messageId && nowMs - flow.atMs < FLOWING_MS;
    const isComing = isFlowing || requested.some((id) => nowMs - (this.#sendingMs.get(id) ?? -FLOWING_MS) < FLOWING_MS);
    if (isComing || nowMs < pausedUntilMs) pending.hopeMs = nowMs;
    // If messages arrive too slowly, their sender is the wrong peer to ask.
    const isBetter = (id: MemberId) => (isFlowing ? id !== flow.from : this.tree.isEager(id));
    const source = sources.find(isBetter) ?? sources[0];
    if (source !== undefined) {
      if (isFlowing && (flow.atMs > this.#brokenMs || this.#trialIntervals > TRIAL_INTERVALS)) {
        const trialMs = Math.max(pending.sinceMs, this.#trialMs) + this.#trialIntervals * timing.gossipIntervalMs;
        pending.dueMs = Math.min(pending.dueMs, trialMs);
        if (nowMs < trialMs) return true;
        this.#trialMs = nowMs;
        this.#trialIntervals *= TRIAL_GROWTH;
      }
      this.tree.graft(source);
      return true;
    }
    const isBlocking = this.tree.blocks(origin);
    const hasNoSource = requested.length === 0 && pending.cachedForMs <= 0;
    // An unknown origin's record may still be in flight, and we need it to report a loss.
    const isHopeless =
      pending.isRefused && !pending.mayCome && (hasNoSource || isBlocking) && members.get(origin) !== undefined;
    const timeoutMs = isHopeless ? timing.probeTimeoutMs : isBlocking || pending.isRefused ? BLOCKING_MS : AGE_MS;
    // A live peer sends the message or refuses it, however congested its link is.
    const isAwaited = requested.some((id) => {
      const row = members.get(id);
      return row && isActive(row);
    });
    const mayBeOffered = !isBlocking && nowMs < pending.sinceMs + pending.cachedForMs;
    if (!mayBeOffered && nowMs - pending.hopeMs >= (isAwaited ? AGE_MS : timeoutMs)) return false;
    // Our graft may have been lost, so repeat it.
    if (nowMs - pending.requestedMs >= (isFlowing ? BLOCKING_MS : RETRY_MS)) {
      sources.push(...requested.filter((id) => (members.get(id)?.state ?? 'dead') !== 'dead'));
    }
    return true;
  }

  /**
   * Returns every missing message that a peer has, and marks them as requested. One graft covers all, so that one link
   * repairs the tree.
   */
  take(source: MemberId): MessageName[] {
    const { nowMs, timing } = this.context;
    const taken: PendingGraft[] = [];
    for (const pending of this.#pending.values()) {
      const at = pending.sources.indexOf(source);
      if (at < 0) continue;
      pending.sources.splice(at, 1);
      if (!pending.requested.includes(source) && pending.requested.length < SOURCES_MAX) {
        pending.requested.push(source);
        pending.hopeMs = nowMs;
      }
      pending.requestedMs = nowMs;
      // The peer gets this long to respond before we ask the next one.
      pending.dueMs = nowMs + timing.probeTimeoutMs;
      taken.push(pending);
    }
    return taken;
  }
}
