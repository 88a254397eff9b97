/**
 * Strings in msgpack, unchanged at every length. The library drops a leading U+FEFF and replaces
 * unpaired surrogates, but only in long strings. Here an unpaired surrogate always takes the three
 * bytes of its code point (WTF-8), as the library writes it in short strings.
 */

const ENCODER = /* @__PURE__ */ new TextEncoder();
const DECODER = /* @__PURE__ */ new TextDecoder('utf-8', { ignoreBOM: true });

/** Writes the unpaired surrogates of `text` over their replacement characters in its UTF-8 form. */
export function restoreSurrogates(text: string, bytes: Uint8Array, end: number): void {
  let at = end - ENCODER.encode(text).length;
  for (const character of text) {
    const point = character.codePointAt(0) as number;
    if (point >> 11 === 0x1b) bytes.set([0xed, 0x80 | ((point >> 6) & 63), 0x80 | (point & 63)], at);
    at += point < 0x80 ? 1 : point < 0x800 ? 2 : point < 0x1_0000 ? 3 : 4;
  }
}

/** Decodes WTF-8. Other invalid bytes, which a Go string may contain, become U+FFFD. */
export function decodeText(bytes: Uint8Array): string {
  const text = DECODER.decode(bytes);
  if (!text.includes('\ufffd')) return text;
  /** Parts are joined in batches: each takes far more memory than its characters. */
  const PARTS_MAX = 1024;
  const parts: string[] = [];
  let joined = '';
  let from = 0;
  for (let at = bytes.indexOf(0xed); at >= 0; at = bytes.indexOf(0xed, at + 1)) {
    const second = bytes[at + 1] as number;
    const third = bytes[at + 2] as number;
    if (second >> 5 !== 0b101 || third >> 6 !== 0b10) continue;
    if (at > from) parts.push(DECODER.decode(bytes.subarray(from, at)));
    parts.push(String.fromCharCode(0xd000 | ((second & 63) << 6) | (third & 63)));
    if (parts.length > PARTS_MAX) joined += parts.splice(0).join('');
    from = at + 3;
  }
  return joined + parts.join('') + DECODER.decode(bytes.subarray(from));
}

/** Decodes strings, and caches short ones: keys, and values that are chosen from a few words. */
export class TextCache {
  /** ASCII strings, by a hash of their bytes. */
  readonly #known: string[] = [];

  /** @param decode - decodes bytes that are not in the cache. */
  constructor(private readonly decode: (bytes: Uint8Array) => string | Uint8Array) {}

  read(bytes: Uint8Array, from: number, length: number): string | Uint8Array {
    /** Source: guess. */
    const KNOWN_BYTES_MAX = 24;
    /** Source: guess; a few hundred keys seldom take each other's place. */
    const PLACES = 1024;
    const end = from + length;
    // The `subarray` of a Node `Buffer` runs four more functions.
    if (length > KNOWN_BYTES_MAX) return this.decode(new Uint8Array(bytes.buffer, bytes.byteOffset + from, length));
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
