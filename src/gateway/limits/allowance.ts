/**
 * Counts how much one leaf may send now. The gateway tells the leaf its terms. A leaf that keeps to them is never
 * above the limit.
 */
import { HEAD_BYTES } from '../../base/call-window.js';
import { TokenBucket } from '../../base/token-bucket.js';
import type { LeafTerms } from '../../wire/packet.js';
import type { ConnectionLimits } from '../admission.js';

/** A burst may be as large as what the rate allows in so many seconds. */
const BURST_S = 2;
const UINT32_MAX = 0xffff_ffff;

export class Allowance {
  /**
   * The terms that the gateway tells the leaf. The leaf may send half of a burst, and must then wait until the gateway confirms it. The gateway
   * confirms when the leaf may send as much again. So a leaf that keeps to the terms never exceeds its limits, however long its packets take.
   */
  readonly terms: LeafTerms;
  readonly #messages: TokenBucket;
  readonly #bytes: TokenBucket;

  constructor({ messagesPerS, bytesPerS, payloadBytesMax, metadataBytesMax }: ConnectionLimits) {
    // At least one, or a very low rate would let nothing pass.
    this.#messages = new TokenBucket(messagesPerS, Math.max(1, messagesPerS * BURST_S));
    this.#bytes = new TokenBucket(bytesPerS, bytesPerS * BURST_S);
    const bytes = Math.max(bytesPerS, Math.min(payloadBytesMax + HEAD_BYTES, bytesPerS * BURST_S));
    this.terms = {
      messages: whole(messagesPerS),
      bytes: whole(bytes),
      payloadBytesMax: whole(Math.min(payloadBytesMax, bytes - HEAD_BYTES)),
      metadataBytesMax: whole(metadataBytesMax),
    };
  }

  /** Subtracts a packet. @returns whether the leaf may send it. */
  take(bytes: number, nowMs: number): boolean {
    return bytes <= this.#bytes.available(nowMs) && this.#messages.take(1, nowMs) && this.#bytes.take(bytes, nowMs);
  }

  /** How long until all that the terms allow may come at once. */
  roomInMs(nowMs: number): number {
    const { messages, bytes } = this.terms;
    return Math.max(this.#messages.waitMs(messages, nowMs), this.#bytes.waitMs(bytes, nowMs));
  }
}

/** The value as the wire carries it. */
function whole(value: number): number {
  return Math.min(UINT32_MAX, Math.max(1, Math.floor(value)));
}
