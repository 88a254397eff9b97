/**
 * Decodes raw deflate (RFC 1951) from an untrusted sender, in linear time and into a buffer of the declared size.
 * fflate's decoder does not validate Huffman codes, so that 4 kB of input can block it for seconds.
 */
import { GossipError } from '../base/errors.js';

const CODE_BITS_MAX = 15;
/** Codes of up to this length are found with one lookup. Source: zlib. */
const LOOKUP_BITS = 9;
const END_OF_BLOCK = 256;
/** The order in which a block lists the code lengths of its header. */
const HEADER_ORDER = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15] as const;
/** Each block costs two tables, so there may be one for this much output, and a few more. Encoders make far fewer. */
const BLOCK_BYTES = 1024;
const SPARE_BLOCKS = 16;

/** A canonical Huffman code. */
interface Code {
  /** The number of symbols for each length. */
  readonly counts: Uint16Array;
  /** The symbols, in the order of their codes. */
  readonly symbols: Uint16Array;
  /** `symbol << 4 | length` for the next `LOOKUP_BITS` of input, or 0 if the code is longer. */
  readonly lookup: Uint16Array;
}

/** The error for a block of the `deflate` compressor. */
export function refuse(what: string): GossipError {
  return new GossipError('ERR_COMPRESSED', `deflate: the block ${what}`);
}

/** @throws GossipError `ERR_COMPRESSED` unless the input is valid, and expands to exactly `size` bytes. */
export function inflate(input: Uint8Array, size: number): Uint8Array {
  const bits = new BitReader(input);
  const out = new Uint8Array(size);
  let at = 0;
  for (let blocks = 0, isLast = 0; !isLast; blocks++) {
    if (blocks > SPARE_BLOCKS + size / BLOCK_BYTES) throw refuse('has too many parts for its size');
    isLast = bits.read(1);
    const type = bits.read(2);
    if (type === 3) throw refuse('has an invalid type');
    if (type === 0) {
      const stored = bits.readStored();
      if (stored.length > size - at) throw refuse('is longer than it declares');
      out.set(stored, at);
      at += stored.length;
    } else at = expand(bits, type === 1 ? fixedCodes() : readCodes(bits), out, at);
  }
  if (at < size) throw refuse('is shorter than it declares');
  return out;
}

/** Decodes one compressed block. @returns the position after its output. */
function expand(bits: BitReader, [literals, distances]: [Code, Code], out: Uint8Array, start: number): number {
  for (let at = start; ;) {
    const symbol = bits.readSymbol(literals);
    if (symbol === END_OF_BLOCK) return at;
    if (symbol < END_OF_BLOCK) out[at++] = symbol;
    else {
      const end = at + (symbol === 285 ? 258 : 3 + bits.readInRange(symbol - 257, 2));
      const distance = 1 + bits.readInRange(bits.readSymbol(distances), 1);
      if (symbol > 285 || distance > at) throw refuse('has an invalid reference');
      for (; at < end; at++) out[at] = out[at - distance] as number;
    }
    // A typed array ignores writes past its end.
    if (at > out.length) throw refuse('is longer than it declares');
  }
}

function fixedCodes(): [Code, Code] {
  const literals = new Uint8Array(288).fill(8).fill(9, 144, 256).fill(7, 256, 280);
  return [createCode(literals), createCode(new Uint8Array(30).fill(5))];
}

/** Reads the header of a block that has its own codes. */
function readCodes(bits: BitReader): [Code, Code] {
  const literalCount = 257 + bits.read(5);
  const lengths = new Uint8Array(literalCount + 1 + bits.read(5));
  const headerLengths = new Uint8Array(HEADER_ORDER.length);
  for (const symbol of HEADER_ORDER.slice(0, 4 + bits.read(4))) headerLengths[symbol] = bits.read(3);
  const header = createCode(headerLengths);
  for (let at = 0; at < lengths.length;) {
    const symbol = bits.readSymbol(header);
    // Symbol 16 repeats the previous length, and 17 and 18 repeat 0.
    const count = symbol < 16 ? 1 : symbol < 18 ? 3 + bits.read(symbol - 14) : 11 + bits.read(7);
    const length = symbol < 16 ? symbol : symbol === 16 ? lengths[at - 1] : 0;
    if (length === undefined || at + count > lengths.length) throw refuse('has an invalid code');
    lengths.fill(length, at, at + count);
    at += count;
  }
  return [createCode(lengths.subarray(0, literalCount)), createCode(lengths.subarray(literalCount))];
}

/** @param lengths - the length of each symbol's code; 0 if it has none. */
function createCode(lengths: Uint8Array): Code {
  const counts = new Uint16Array(CODE_BITS_MAX + 1);
  const symbols = new Uint16Array(lengths.length);
  const lookup = new Uint16Array(1 << LOOKUP_BITS);
  for (let length = 1, code = 0, total = 0; length <= CODE_BITS_MAX; length++, code *= 2) {
    const before = total;
    for (let symbol = 0; symbol < lengths.length; symbol++) {
      if (lengths[symbol] !== length) continue;
      if (code >> length) throw refuse('has an invalid code');
      symbols[total++] = symbol;
      // The input has the first bit of a code in the lowest place.
      let index = 0;
      for (let bit = 0; bit < length; bit++) index = (index << 1) | ((code >> bit) & 1);
      for (; length <= LOOKUP_BITS && index < lookup.length; index += 1 << length)
        lookup[index] = (symbol << 4) | length;
      code++;
    }
    counts[length] = total - before;
  }
  return { counts, symbols, lookup };
}

class BitReader {
  #byte = 0;
  #bit = 0;

  constructor(private readonly input: Uint8Array) {}

  /** Reads up to 16 bits. */
  read(count: number): number {
    const value = this.#peek() & ((1 << count) - 1);
    this.#skip(count);
    return value;
  }

  readSymbol({ counts, symbols, lookup }: Code): number {
    const next = this.#peek();
    const entry = lookup[next & (lookup.length - 1)] as number;
    if (entry) {
      this.#skip(entry & 15);
      return entry >> 4;
    }
    // `rank` is the place of the bits so far among the codes of their length.
    for (let length = 1, rank = 0, shorter = 0; length <= CODE_BITS_MAX; length++) {
      const count = counts[length] as number;
      rank = 2 * rank + ((next >> (length - 1)) & 1);
      if (rank < count) {
        this.#skip(length);
        return symbols[shorter + rank] as number;
      }
      rank -= count;
      shorter += count;
    }
    throw refuse('has an invalid code');
  }

  /** Reads the extra bits of a length or distance. The ranges double in size after every `2 ** stepBits` of them. */
  readInRange(range: number, stepBits: number): number {
    const extraBits = (range >> stepBits) - 1;
    return extraBits > 0 ? ((range - (extraBits << stepBits)) << extraBits) + this.read(extraBits) : range;
  }

  /** Reads an uncompressed block. */
  readStored(): Uint8Array {
    this.#skip(-this.#bit & 7);
    const length = this.read(16);
    if ((length ^ this.read(16)) !== 0xffff) throw refuse('has an invalid length');
    this.#skip(8 * length);
    return this.input.subarray(this.#byte - length, this.#byte);
  }

  #peek(): number {
    const { input } = this;
    const at = this.#byte;
    return ((input[at] ?? 0) | ((input[at + 1] ?? 0) << 8) | ((input[at + 2] ?? 0) << 16)) >> this.#bit;
  }

  #skip(count: number): void {
    this.#byte += (this.#bit + count) >> 3;
    this.#bit = (this.#bit + count) & 7;
    if (this.#byte + (this.#bit && 1) > this.input.length) throw refuse('is truncated');
  }
}
