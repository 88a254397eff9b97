/**
 * Bundles. Broadcasts of one member that leave together travel as one: members remember, pass on, announce and ask for the whole bundle.
 * Only the delivery takes it apart. So a hundred messages in a millisecond cost the cluster little more than their bytes.
 */
import type { BroadcastMessage } from '../../wire/packet.js';

/** One message, encoded by the cluster's codec. */
export type Part = Pick<BroadcastMessage, 'messageType' | 'payload'>;

/** In place of a message type: the payload is messages, `[u16 type][u16 length][payload]` each. */
export const BUNDLE = 0;
/** What a message takes beside its payload. */
export const PART_BYTES = 4;

/** Puts messages together, in memory of their own, as they are remembered; one alone stays a message. All of them together must fit 64 KiB. */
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

/** The messages of a broadcast, whose payloads are views; none, when it is not what a bundle must be. */
export function unpack(message: Part): readonly Part[] {
  const { messageType, payload: bytes } = message;
  if (messageType !== BUNDLE) return [message];
  const parts: Part[] = [];
  const word = (at: number) => (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
  for (let at = 0; at < bytes.length; ) {
    const from = at + PART_BYTES;
    const type = word(at);
    at = from + word(at + 2);
    // Nor one of less than the wire takes for an application's type, or of what was not there.
    if (!(at <= bytes.length && type >= 64)) return [];
    parts.push({ messageType: type, payload: bytes.subarray(from, at) });
  }
  return parts;
}
