/**
 * Pending grafts: messages that peers announced and that have not arrived. When the time of a message is over, the tree grafts a peer that
 * announced it, then the next one. @source Plumtree (2007) §3.5, algorithm 2
 */

import type { MemberId } from '../../base/member-id.js';
import type { MessageName } from '../../wire/packet.js';
import type { Context } from '../context.js';

/** Pending messages at most. Source: guess. */
const PENDING_MAX = 16_384;
/**
 * A message has so many gossip intervals. Source: simulation, 30 members with 200 kB/s each and messages of 5 kB; each is carried 1.03 times, and
 * 1.35 times with one.
 */
const WAIT_INTERVALS = 2;
/**
 * When one of our links ends, the tree is probably broken here: for this long, new messages have only this share of it. Source: simulation,
 * relays of 30 members are killed; 0.8 % of the messages reach the last member later than 0.1 s, without this 2.9 %.
 */
const HURRY_SHARE = 0.1;
const HURRY_MS = 60_000;
/** Peers remembered for one message. Source: guess, more than there are links. */
const SOURCES_MAX = 16;

interface PendingGraft extends MessageName {
  /** The peers that announced the message and that we have not asked yet. */
  readonly sources: MemberId[];
  /** When we ask the next of them. */
  dueMs: number;
}

export class PendingGrafts {
  readonly #pending = new Map<string, PendingGraft>();
  #armedMs = Number.POSITIVE_INFINITY;
  /** When one of our links last ended. */
  #brokenMs = Number.NEGATIVE_INFINITY;
  /** The new message that arrived last, and when. */
  #origin: MemberId = '';
  #messageId = 0n;
  #arrivedMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly context: Context,
    /** `graft` asks a peer for all that {@link take} returns. */
    private readonly tree: { isEager(id: MemberId): boolean; graft(source: MemberId): void },
  ) {}

  get size(): number {
    return this.#pending.size;
  }

  /** A peer announced a message that we lack. */
  add(origin: MemberId, messageId: bigint, source: MemberId): void {
    const key = `${origin}${messageId}`;
    const pending = this.#pending.get(key);
    if (pending) {
      if (pending.sources.length < SOURCES_MAX && !pending.sources.includes(source)) pending.sources.push(source);
      return;
    }
    if (this.#pending.size >= PENDING_MAX) {
      this.context.drop('missingOverLimit', source);
      return;
    }
    const { nowMs, timing } = this.context;
    const dueMs =
      nowMs + timing.gossipIntervalMs * WAIT_INTERVALS * (nowMs - this.#brokenMs < HURRY_MS ? HURRY_SHARE : 1);
    this.#pending.set(key, { origin, messageId, sources: [source], dueMs });
    this.#arm(dueMs);
  }

  /** Shortens the time of the next messages, because one of our links ended. */
  hurry(): void {
    this.#brokenMs = this.context.nowMs;
  }

  arrived(origin: MemberId, messageId: bigint): void {
    if (this.#pending.size > 0) this.#pending.delete(`${origin}${messageId}`);
    this.#arrivedMs = this.context.nowMs;
    this.#origin = origin;
    this.#messageId = messageId;
  }

  /** Arms one timer for the message that is due first. A timer that was armed for a later time does nothing. */
  #arm(dueMs: number): void {
    if (dueMs >= this.#armedMs) return;
    this.#armedMs = dueMs;
    this.context.schedule(dueMs - this.context.nowMs, () => {
      if (this.#armedMs !== dueMs) return;
      this.#armedMs = Number.POSITIVE_INFINITY;
      this.#graftDue();
      this.#arm(Math.min(...[...this.#pending.values()].map((pending) => pending.dueMs)));
    });
  }

  #graftDue(): void {
    const { nowMs, timing } = this.context;
    const flowing = nowMs - this.#arrivedMs < timing.gossipIntervalMs && this.#arrivedMs > this.#brokenMs;
    for (const [key, pending] of this.#pending) {
      const { origin, messageId, sources, dueMs } = pending;
      if (dueMs > nowMs) continue;
      // A link keeps the order of messages. While older ones of this origin arrive, a slow link still carries this one. Source: measured,
      // ten busy processes carry a flood 1.06 to 1.3 times, and 1.16 to 1.7 times without this rule.
      if (flowing && origin === this.#origin && messageId > this.#messageId) {
        pending.dueMs = nowMs + timing.gossipIntervalMs;
        continue;
      }
      const source = sources.find((one) => this.tree.isEager(one)) ?? sources[0];
      if (source === undefined) {
        this.#pending.delete(key);
        this.context.count('broadcastsMissed');
        continue;
      }
      this.tree.graft(source);
    }
  }

  /** Takes every message that a peer announced: one graft asks for them all, because one link is to mend the tree. */
  take(source: MemberId): MessageName[] {
    const taken: PendingGraft[] = [];
    for (const pending of this.#pending.values()) {
      const at = pending.sources.indexOf(source);
      if (at < 0) continue;
      pending.sources.splice(at, 1);
      // The peer gets this long to answer before we ask the next one.
      pending.dueMs = this.context.nowMs + this.context.timing.probeTimeoutMs;
      taken.push(pending);
    }
    return taken;
  }
}
