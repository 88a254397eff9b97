/**
 * The rate limit of one leaf. The gateway sends the leaf its terms, and a leaf that follows them never
 * exceeds the limit.
 */
import { HEAD_BYTES } from '../../base/call-window.js';
import { TokenBucket } from '../../base/token-bucket.js';
import type { LeafTerms } from '../../wire/packet.js';
import type { ConnectionLimits } from '../admission.js';

/** The burst size, in seconds at the full rate. */
const BURST_S = 2;
const UINT32_MAX = 0xffff_ffff;

export class Allowance {
  /**
   * The terms sent to the leaf. It may send half a burst, and must then wait for a confirmation, which the gateway
   * sends when another half is allowed. So a leaf that follows the terms stays within its limits at any latency.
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
      messages: toInteger(messagesPerS),
      bytes: toInteger(bytes),
      payloadBytesMax: toInteger(Math.min(payloadBytesMax, bytes - HEAD_BYTES)),
      metadataBytesMax: toInteger(metadataBytesMax),
    };
  }

  /** Subtracts a packet. @returns whether the leaf may send it. */
  take(bytes: number, nowMs: number): boolean {
    return bytes <= this.#bytes.available(nowMs) && this.#messages.take(1, nowMs) && this.#bytes.take(bytes, nowMs);
  }

  /** The time until a full window is allowed. */
  roomInMs(nowMs: number): number {
    const { messages, bytes } = this.terms;
    return Math.max(this.#messages.waitMs(messages, nowMs), this.#bytes.waitMs(bytes, nowMs));
  }
}

/** Clamps to a positive uint32 for the wire. */
function toInteger(value: number): number {
  return Math.min(UINT32_MAX, Math.max(1, Math.floor(value)));
}
