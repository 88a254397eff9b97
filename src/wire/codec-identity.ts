/**
 * Detects whether a peer uses the same codec. Data in another format can decode without an error, to a wrong value: the
 * JSON number 7 is the MessagePack number 55. So handshakes compare codecs.
 */
import { GossipError } from '../base/errors.js';
import { decodeValue, encodeValue, type WireEnv } from './env.js';

/** The peer's data is in the format of another codec. */
export class OtherCodecError extends GossipError {}

/**
 * A hash of the way the codec encodes a sample of all kinds of values. Codecs with different names
 * are compatible when their fingerprints are equal. 0: the codec cannot encode the sample.
 */
export function codecFingerprint(env: WireEnv): number {
  // Changing the sample would make codecs look different from those of running members.
  const sample = { s: 'é', a: [7, -300, 1.5, 2n ** 60n, null, true, Uint8Array.of(255), new Date(1)] };
  try {
    return encodeValue(sample, env).reduce((hash, byte) => Math.imul(hash ^ byte, 0x01000193), 0x811c9dc5) >>> 0;
  } catch {
    return 0;
  }
}

/** Whether a peer's fingerprint proves that its codec has the same format as ours. */
export function isOwnFingerprint(fingerprint: number, env: WireEnv): boolean {
  return fingerprint !== 0 && fingerprint === codecFingerprint(env);
}

/**
 * An encoded empty map, which a handshake carries in place of no metadata. A peer with
 * another codec fails to decode it. Empty if the codec does not support maps.
 */
export function encodeEmptyMap(env: WireEnv): Uint8Array {
  try {
    const bytes = encodeValue({}, env);
    if (isMap(decodeValue(bytes, env))) return bytes;
  } catch {
    // Such a codec works as long as no member has metadata.
  }
  return new Uint8Array();
}

/** Whether a decoded value is a map: neither null, nor an array, bytes or a date. */
export function isMap(value: unknown): boolean {
  return Object.prototype.toString.call(value) === '[object Object]';
}

/**
 * Guesses the codec of an encoded map that our codec has rejected.
 * @returns its name, or `undefined` if the bytes look like damaged data of our own format or of none.
 */
export function guessOtherCodec(bytes: Uint8Array, env: WireEnv): string | undefined {
  const formatOf = ([head = 0]: Uint8Array) =>
    head === 0x7b ? 'json' : head >> 4 === 8 || head >> 1 === 0x6f ? 'msgpack' : undefined;
  const format = formatOf(bytes);
  return format === formatOf(encodeEmptyMap(env)) ? undefined : format;
}
