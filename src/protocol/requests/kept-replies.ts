/**
 * Recent responses to leaves of other gateways. A gateway that crashes loses the responses that it
 * holds, so they are sent again when their leaf appears at another gateway.
 */
import type { MemberId } from '../../base/member-id.js';

/** A leaf abandons a silent gateway after 9 s. Source: that, plus time to attach to another. */
const KEPT_MS = 15_000;
/** The memory of all kept responses, each with its overhead. Source: guess, as the queue of one leaf. */
const BYTES_MAX = 4 * 1024 * 1024;
const ENTRY_BYTES = 512;

interface Kept {
  readonly to: MemberId;
  via: MemberId;
  readonly atMs: number;
  readonly bytes: number;
  resend(): void;
}

export class KeptReplies {
  /** Oldest first. */
  readonly #all = new Set<Kept>();
  readonly #byLeaf = new Map<MemberId, Set<Kept>>();
  #bytes = 0;
  #isScheduled = false;

  constructor(private readonly context: { readonly nowMs: number; schedule(ms: number, run: () => void): unknown }) {}

  add(to: MemberId, via: MemberId, payloadBytes: number, resend: () => void): void {
    const kept: Kept = { to, via, atMs: this.context.nowMs, bytes: payloadBytes + ENTRY_BYTES, resend };
    this.#all.add(kept);
    this.#byLeaf.set(to, (this.#byLeaf.get(to) ?? new Set()).add(kept));
    this.#bytes += kept.bytes;
    this.#prune();
  }

  /** Resends a leaf's responses if it has moved to another gateway. */
  moved(id: MemberId, via: MemberId): void {
    for (const kept of this.#byLeaf.get(id) ?? []) {
      if (kept.via === via) continue;
      kept.via = via;
      // Later, because a gateway changes a leaf's row before it welcomes the leaf.
      this.context.schedule(0, kept.resend);
    }
  }

  #prune(): void {
    for (const kept of this.#all) {
      if (this.#bytes <= BYTES_MAX && this.context.nowMs - kept.atMs < KEPT_MS) break;
      this.#all.delete(kept);
      this.#bytes -= kept.bytes;
      const ofLeaf = this.#byLeaf.get(kept.to);
      if (ofLeaf?.delete(kept) && ofLeaf.size === 0) this.#byLeaf.delete(kept.to);
    }
    if (this.#isScheduled || this.#all.size === 0) return;
    this.#isScheduled = true;
    this.context.schedule(KEPT_MS, () => {
      this.#isScheduled = false;
      this.#prune();
    });
  }
}
