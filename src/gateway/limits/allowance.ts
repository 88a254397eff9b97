/**
 * The rate limit of one leaf. The gateway sends the leaf its terms, and a leaf that follows them never
 * exceeds the limit.
 */
import { HEAD_BYTES } from '../../base/call-window.js';
import { GossipError } from '../../base/errors.js';
import { BURST_S, raiseText, STORE_PAYLOAD_BYTES } from '../../base/payload-limit.js';
import { TokenBucket } from '../../base/token-bucket.js';
import type { LeafTerms } from '../../wire/packet.js';
import type { ConnectionLimits } from '../admission.js';

/** Control packets a second that do not count as messages. Source: a leaf pings at most 2.5 times a second. */
const CONTROL_PER_S = 5;
const UINT32_MAX = 0xffff_ffff;

export class Allowance {
  /**
   * The terms sent to the leaf. It may send half a burst, and must then wait for a confirmation, which the gateway
   * sends when another half is allowed. So a leaf that follows the terms stays within its limits at any latency.
   */
  readonly terms: LeafTerms;
  readonly #messages: TokenBucket;
  readonly #bytes: TokenBucket;
  readonly #burst: { readonly messages: number; readonly bytes: number };
  readonly #control = new TokenBucket(CONTROL_PER_S, CONTROL_PER_S * BURST_S);
  /** What packets outside the window have taken since the latest confirmation. The window may overdraw as much. */
  #lentMessages = 0;
  #lentBytes = 0;

  /** @param frameBytesMax - the member's limit. A larger frame ends the connection. */
  constructor(limits: ConnectionLimits, frameBytesMax = Number.POSITIVE_INFINITY, headBytesMin = 0) {
    const { messagesPerS, bytesPerS, metadataBytesMax } = limits;
    // At least one, or a very low rate would let nothing pass.
    this.#burst = { messages: Math.max(1, messagesPerS * BURST_S), bytes: bytesPerS * BURST_S };
    this.#messages = new TokenBucket(messagesPerS, this.#burst.messages);
    this.#bytes = new TokenBucket(bytesPerS, this.#burst.bytes);
    const bounds = payloadBounds(limits, frameBytesMax - headBytesMin);
    const { option, bytes: payloadBytesMax } = bounds.reduce((least, one) => (one.bytes < least.bytes ? one : least));
    this.terms = {
      messages: toInteger(messagesPerS),
      bytes: toInteger(Math.max(bytesPerS, payloadBytesMax + HEAD_BYTES)),
      payloadBytesMax: toInteger(payloadBytesMax),
      metadataBytesMax: toInteger(metadataBytesMax),
      payloadOption: option,
      frameBytesMax: toInteger(frameBytesMax),
      burst: { messages: toInteger(this.#burst.messages), bytes: toInteger(this.#burst.bytes) },
    };
  }

  /** Takes other rates. The bursts stay, because the browser keeps the window of its terms. */
  setRates({ messagesPerS, bytesPerS }: ConnectionLimits): void {
    this.#messages.perS = messagesPerS;
    this.#bytes.perS = bytesPerS;
  }

  /** Subtracts a packet of the window. @returns whether the leaf may send it. */
  take(bytes: number, nowMs: number): boolean {
    const messagesLeft = this.#messages.available(nowMs);
    const bytesLeft = this.#bytes.available(nowMs);
    // What has been earned back must not be granted twice.
    if (messagesLeft + this.#lentMessages > this.#burst.messages)
      this.#lentMessages = this.#burst.messages - messagesLeft;
    if (bytesLeft + this.#lentBytes > this.#burst.bytes) this.#lentBytes = this.#burst.bytes - bytesLeft;
    if (messagesLeft + this.#lentMessages < 1 || bytesLeft + this.#lentBytes < bytes) return false;
    this.#messages.spend(1, nowMs);
    this.#bytes.spend(bytes, nowMs);
    return true;
  }

  /** Subtracts a packet that waits for no window, such as metadata. It delays the next window, and spares this one. */
  takeOutsideWindow(bytes: number, nowMs: number): boolean {
    if (this.#messages.available(nowMs) < 1 || !this.#bytes.take(bytes, nowMs)) return false;
    this.#messages.spend(1, nowMs);
    this.#lentMessages = Math.min(this.terms.messages, this.#lentMessages + 1);
    this.#lentBytes = Math.min(this.terms.bytes, this.#lentBytes + bytes);
    return true;
  }

  /** Subtracts a small packet that keeps the connection alive. Such packets have a rate of their own. */
  takeControl(bytes: number, nowMs: number): boolean {
    return bytes <= HEAD_BYTES && this.#control.take(1, nowMs);
  }

  /** The time until a full window is allowed. At 0, the caller confirms, and that window begins. */
  roomInMs(nowMs: number): number {
    const { messages, bytes } = this.terms;
    const waitMs = Math.max(this.#messages.waitMs(messages, nowMs), this.#bytes.waitMs(bytes, nowMs));
    if (waitMs === 0) this.#lentMessages = this.#lentBytes = 0;
    // A rounding error leaves a wait too short to advance a virtual clock.
    return Math.ceil(waitMs);
  }
}

/** @throws GossipError `ERR_OPTION`, naming each limit that is too low for the store of a leaf. */
export function checkStoreLimits(limits: ConnectionLimits, frameBytesMax: number): void {
  const low = payloadBounds(limits, frameBytesMax - HEAD_BYTES).filter(({ bytes }) => bytes < STORE_PAYLOAD_BYTES);
  if (low.length === 0) return;
  const fixes = low.map(({ option }) => raiseText(option, STORE_PAYLOAD_BYTES)).join('; ');
  throw new GossipError(
    'ERR_OPTION',
    `this gateway exposes a store, which its limits would stop from syncing; ${fixes}`,
  );
}

/** The largest payload that each option allows. */
function payloadBounds({ payloadBytesMax, bytesPerS }: ConnectionLimits, frameRoomBytes: number) {
  return [
    { option: 'payloadBytesMax', bytes: payloadBytesMax },
    { option: 'bytesPerS', bytes: bytesPerS * BURST_S - HEAD_BYTES },
    { option: 'frameBytesMax', bytes: frameRoomBytes },
  ];
}

/** Clamps to a positive uint32 for the wire. */
function toInteger(value: number): number {
  return Math.min(UINT32_MAX, Math.max(1, Math.floor(value)));
}
