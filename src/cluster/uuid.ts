/** Random ids and seeds from the platform's secure source. */

import { sha256 } from '@noble/hashes/sha2.js';
import { type MemberId, memberIdFromBytes } from '../base/member-id.js';

/** A new UUIDv7: 48 bits of Unix milliseconds, then random bits. @source RFC 9562 §5.7 */
export function uuidV7(): MemberId {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  bytes[8] = ((bytes[8] as number) & 0x3f) | 0x80;
  const time = Date.now().toString(16).padStart(12, '0');
  return `${time.slice(0, 8)}-${time.slice(8)}-7${memberIdFromBytes(bytes).slice(15)}`;
}

/**
 * A random secret, and the id that it proves: a UUIDv8 made from the SHA-256 of the secret.
 * @source RFC 9562 §5.8
 */
export function provableId(): { id: MemberId; proof: Uint8Array } {
  const proof = crypto.getRandomValues(new Uint8Array(16));
  return { id: idOfProof(proof), proof };
}

/** The id that belongs to a secret. */
export function idOfProof(proof: Uint8Array): MemberId {
  const bytes = sha256(proof);
  bytes[6] = ((bytes[6] as number) & 0x0f) | 0x80;
  bytes[8] = ((bytes[8] as number) & 0x3f) | 0x80;
  return memberIdFromBytes(bytes);
}

/** A random seed of 52 bits. */
export function randomSeed(): number {
  // The usual polyfill for React Native rejects a BigUint64Array.
  const [high = 0, low = 0] = crypto.getRandomValues(new Uint32Array(2));
  return (high >>> 12) * 2 ** 32 + low;
}
