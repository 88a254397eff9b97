/**
 * Packs the broadcasts that one member sends together into a bundle. Members cache, relay, announce and request it as
 * one message, and unpack it only for delivery. So a hundred messages in a millisecond cost the cluster little more
 * than their bytes.
 */
import type { BroadcastMessage } from '../../wire/packet.js';

/** One message, encoded by the cluster's codec. */
export type Part = Pick<BroadcastMessage, 'messageType' | 'payload'>;

/** The message type of a bundle. Its payload is a sequence of `[u16 type][u16 length][payload]`. */
export const BUNDLE = 0;
/** The size of each message's header in a bundle. */
export const PART_BYTES = 4;

/**
 * Packs messages, at most 64 KiB in all, into a new buffer that the cache can keep. A single message is only copied.
 */
export function pack(parts: readonly Part[]): Part {
  const { messageType, payload: alone } = parts[0] as Part;
  if (parts.length === 1) return { messageType, payload: new Uint8Array(alone) };
  const payload = new Uint8Array(parts.reduce((bytes, part) => bytes + PART_BYTES + part.payload.length, 0));
  let at = 0;
  for (const { messageType: type, payload: bytes } of parts) {
    payload[at++] = type;
    payload[at++] = type >> 8;
    payload[at++] = bytes.length;
    payload[at++] = bytes.length >> 8;
    payload.set(bytes, at);
    at += bytes.length;
  }
  return { messageType: BUNDLE, payload };
}

/** Unpacks a broadcast into messages whose payloads are views of its own. Returns none if the bundle is malformed. */
export function unpack(message: Part): readonly Part[] {
  const { messageType, payload: bytes } = message;
  if (messageType !== BUNDLE) return [message];
  const parts: Part[] = [];
  const word = (at: number) => (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
  for (let at = 0; at < bytes.length;) {
    const from = at + PART_BYTES;
    const type = word(at);
    at = from + word(at + 2);
    // Reject a truncated message, and the reserved types below 64, which include a nested bundle.
    if (!(at <= bytes.length && type >= 64)) return [];
    parts.push({ messageType: type, payload: bytes.subarray(from, at) });
  }
  return parts;
}
