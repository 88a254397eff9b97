/** A browser's copy of a channel's shared state. It changes only when a round of packets is complete. */
import type { GossipError } from '../base/errors.js';
import { fnv1a, mix } from '../base/hash.js';
import type { StateRound } from '../wire/client-packets.js';
import { isSameBytes } from './port.js';

/** The longest time that a response waits for shared state. Source: a tenth of a request's default timeout. */
export const STATE_WAIT_MS = 1000;

/** Whether a reported problem keeps rounds from coming. An invalid row does not. */
export const delaysRounds = (problem: GossipError | undefined): boolean =>
  !!problem && problem.code !== 'ERR_INVALID_DATA';

/** Keys divide a state into this many parts. */
export const PARTS = 32;
/** A digest has two sums for each part, and then two random seeds. */
export const DIGEST_WORDS = 2 * PARTS + 2;

const partOf = (key: string) => mix(fnv1a(key)) & (PARTS - 1);
export const partBit = (key: string): number => 1 << partOf(key);

/** Adds an entry's hashes to the sums of its part. Nobody knows the seeds in advance, or can prepare a collision. */
export function addToDigest(digest: Int32Array, key: string, value: Uint8Array, sign = 1): void {
  let a = mix((digest[2 * PARTS] as number) + key.length);
  let b = mix((digest[2 * PARTS + 1] as number) ^ key.length);
  for (let at = -key.length; at < value.length; at++) {
    const unit = at < 0 ? key.charCodeAt(key.length + at) : (value[at] as number);
    a = mix((a + unit) | 0);
    b = mix(b ^ unit);
  }
  const sum = 2 * partOf(key);
  (digest[sum] as number) += sign * a;
  (digest[sum + 1] as number) += sign * b;
}

export class SharedState {
  /** Why the gateway cannot keep the entries current. */
  error: GossipError | undefined;
  /** Whether a whole round has arrived since the first handler was added. A further one then needs no download. */
  isComplete = false;
  /** A new map after each change, so that handlers may keep it. */
  entries = new Map<string, unknown>();
  /** The same values as they arrived, to find out what differs at another gateway. */
  readonly #encoded = new Map<string, Uint8Array>();
  readonly #round = new Map<string, Uint8Array | undefined>();

  /** @returns `undefined` without entries. */
  digest(random: () => number): Uint8Array | undefined {
    if (this.#encoded.size === 0) return undefined;
    const digest = new Int32Array(DIGEST_WORDS);
    digest.set([random() * 2 ** 32, random() * 2 ** 32], 2 * PARTS);
    for (const [key, value] of this.#encoded) addToDigest(digest, key, value);
    return new Uint8Array(digest.buffer);
  }

  /**
   * @param decode - returns `undefined` for a value that it cannot decode, whose key is then absent.
   * @returns the keys that have changed, if the round is complete.
   */
  receive(piece: StateRound, decode: (bytes: Uint8Array) => unknown): string[] | undefined {
    const { isFirst, isLast, entries, kept = 0 } = piece;
    const round = this.#round;
    const encoded = this.#encoded;
    if (isFirst) {
      round.clear();
      for (const key of encoded.keys()) if (!(kept & partBit(key))) round.set(key, undefined);
    }
    for (const { key, value } of entries) round.set(key, value);
    if (!isLast) return undefined;
    const changes = [...round].filter(([key, value]) => !isSameBytes(value, encoded.get(key)));
    round.clear();
    if (changes.length > 0) this.entries = new Map(this.entries);
    return changes.map(([key, value]) => {
      const decoded = value && decode(value);
      if (value && decoded !== undefined) {
        this.entries.set(key, decoded);
        encoded.set(key, value);
      } else for (const map of [this.entries, encoded]) map.delete(key);
      return key;
    });
  }
}
