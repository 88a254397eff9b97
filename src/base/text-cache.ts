/** Decodes strings, and caches short ones: keys, message names, and values that are chosen from a few words. */
export class TextCache<Decoded extends string | Uint8Array> {
  /** ASCII strings, by a hash of their bytes. */
  readonly #known: string[] = [];

  /** @param decode - decodes bytes that are not in the cache. */
  constructor(private readonly decode: (bytes: Uint8Array) => Decoded) {}

  read(bytes: Uint8Array, from: number, length: number): string | Decoded {
    /** Source: guess. */
    const KNOWN_BYTES_MAX = 24;
    /** Source: guess; a few hundred keys seldom take each other's place. */
    const PLACES = 1024;
    const end = from + length;
    if (length > KNOWN_BYTES_MAX) return this.decode(bytes.subarray(from, end));
    let place = length;
    let bits = 0;
    for (let at = from; at < end; at++) {
      place = (place * 31 + (bytes[at] as number)) & (PLACES - 1);
      bits |= bytes[at] as number;
    }
    const known = this.#known[place];
    if (known?.length === length) {
      let i = 0;
      while (i < length && known.charCodeAt(i) === bytes[from + i]) i++;
      if (i === length) return known;
    }
    const text = this.decode(bytes.subarray(from, end));
    // Only in ASCII is each character one byte, which the comparison above relies on.
    if (bits < 0x80) this.#known[place] = text as string;
    return text;
  }
}
