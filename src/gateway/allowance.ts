/**
 * Counts how much one leaf may send now. The gateway tells the leaf its terms. A leaf that keeps to them is never
 * above the limit.
 */
import type { LeafTerms } from '../wire/packet.js';
import type { ConnectionLimits } from './admission.js';

/** A burst may be as large as what the rate allows in so many seconds. */
const BURST_S = 2;
/** Bytes of a packet beside its payload, rounded up. */
const HEAD_BYTES = 100;
const UINT32_MAX = 0xffff_ffff;

export class Allowance {
  /** How many messages and bytes the leaf may still send. */
  #messages: number;
  #bytes: number;
  #filledMs: number;

  constructor(
    private readonly limits: ConnectionLimits,
    nowMs: number,
  ) {
    this.#messages = this.#burstMessages;
    this.#bytes = limits.bytesPerS * BURST_S;
    this.#filledMs = nowMs;
  }

  /** At least one, or a very low rate would let nothing pass. */
  get #burstMessages(): number {
    return Math.max(1, this.limits.messagesPerS * BURST_S);
  }

  /**
   * The terms that the gateway tells the leaf. The leaf may send half of a burst, and must then wait until the gateway confirms it. The gateway
   * confirms when the leaf may send as much again. So a leaf that keeps to the terms never exceeds its limits, however long its packets take.
   */
  get terms(): LeafTerms {
    const { messagesPerS, bytesPerS, payloadBytesMax, metadataBytesMax } = this.limits;
    const bytes = Math.max(bytesPerS, Math.min(payloadBytesMax + HEAD_BYTES, bytesPerS * BURST_S));
    return {
      messages: whole(messagesPerS),
      bytes: whole(bytes),
      payloadBytesMax: whole(Math.min(payloadBytesMax, bytes - HEAD_BYTES)),
      metadataBytesMax: whole(metadataBytesMax),
    };
  }

  /** Subtracts a packet. @returns whether the leaf may send it. */
  take(bytes: number, nowMs: number): boolean {
    this.#fill(nowMs);
    if (bytes > this.#bytes || this.#messages < 1) return false;
    this.#bytes -= bytes;
    this.#messages--;
    return true;
  }

  /** How long until all that the terms allow may come at once. */
  roomInMs(nowMs: number): number {
    this.#fill(nowMs);
    const { messagesPerS, bytesPerS } = this.limits;
    const { messages, bytes } = this.terms;
    const forMessages = missing(messages, this.#messages) / messagesPerS;
    return Math.max(forMessages, missing(bytes, this.#bytes) / bytesPerS) * 1000;
  }

  /** Adds what the rates allow for the time that has passed. */
  #fill(nowMs: number): void {
    const { messagesPerS, bytesPerS } = this.limits;
    const seconds = (nowMs - this.#filledMs) / 1000;
    if (!(seconds > 0)) return;
    this.#messages = Math.min(this.#burstMessages, this.#messages + messagesPerS * seconds);
    this.#bytes = Math.min(bytesPerS * BURST_S, this.#bytes + bytesPerS * seconds);
    this.#filledMs = nowMs;
  }
}

/** How much `have` lacks; both are infinite where the application has lifted a limit. */
function missing(most: number, have: number): number {
  return have < most ? most - have : 0;
}

/** The value as the wire carries it. */
function whole(value: number): number {
  return Math.min(UINT32_MAX, Math.max(1, Math.floor(value)));
}
