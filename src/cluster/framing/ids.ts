/**
 * Interns member ids. Maps find a string faster when it is the same object, and sharing it between packets saves
 * memory.
 */
import { type MemberId, memberIdFromBytes } from '../../base/member-id.js';

/**
 * Creates an id decoder that caches recent ids.
 * @param slots - the cache size, a power of two. Each slot takes 16 bytes and the string.
 */
export function idReader(slots: number): (bytes: Uint8Array, at?: number) => MemberId {
  const ids: MemberId[] = [];
  const words = new Int32Array(slots * 4);
  return (bytes, at = 0) => {
    const a = word(bytes, at);
    const b = word(bytes, at + 4);
    const c = word(bytes, at + 8);
    const d = word(bytes, at + 12);
    const slot = (a ^ (b << 7) ^ (c >>> 5) ^ d ^ (d >>> 16)) & (slots - 1);
    const known = ids[slot];
    const first = slot * 4;
    if (
      known !== undefined &&
      words[first] === a &&
      words[first + 1] === b &&
      words[first + 2] === c &&
      words[first + 3] === d
    ) {
      return known;
    }
    words.set([a, b, c, d], first);
    const id = memberIdFromBytes(bytes, at);
    ids[slot] = id;
    return id;
  };
}

function word(b: Uint8Array, at: number): number {
  return (
    (b[at] as number) | ((b[at + 1] as number) << 8) | ((b[at + 2] as number) << 16) | ((b[at + 3] as number) << 24)
  );
}
