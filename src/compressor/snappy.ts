/**
 * The Snappy block format, which Go peers also use: the original length as a varint, then literals and
 * copies. It also reads S2, which adds copies that repeat the last offset. Implemented from
 * format_description.txt in google/snappy, and the description of S2 in klauspost/compress.
 */
import { GossipError } from '../base/errors.js';
import { readOptions } from '../base/read-options.js';
import type { Compressor } from './compressor.js';

/** The kinds of elements, in the two low bits of their first byte. */
const LITERAL = 0;
const COPY_1 = 1;
const COPY_2 = 2;

/** Literals up to this many bytes have their length in the first byte. Source: the format. */
const SHORT_LITERAL_MAX = 60;
const COPY_LENGTH_MAX = 64;
/** The largest copy offset that this encoder emits. Source: the format, two-byte offsets. */
const OFFSET_MAX = 0xffff;
/** Shorter matches save no space. */
const MATCH_MIN = 4;
/** The size of the hash table of positions, as a power of two. Source: google/snappy, at most 2^14. */
const TABLE_BITS_MIN = 8;
const TABLE_BITS_MAX = 14;
/**
 * In Snappy, 3 bytes expand to at most 64, but in S2, 5 bytes expand to 16 MiB. A block that declares more than this
 * ratio is checked whole before its output is allocated.
 */
const UNCHECKED_EXPANSION_MAX = 22;
/** An S2 repeat with the length code 5, 6 or 7 adds a number of 1, 2 or 3 bytes to these lengths. Source: the format. */
const LONG_REPEATS = [8, 260, 65_540];

/**
 * Creates the Snappy compressor. It is fast, and the only one that Go peers support. It also reads
 * their S2. You can add it to a running cluster one member at a time.
 * @example
 * ```ts
 * import { snappy } from 'isogossip/compressor/snappy';
 *
 * const member = await createCluster({ transport, compressor: snappy() });
 * ```
 */
export function snappy(): Compressor;
export function snappy(options?: object): Compressor {
  readOptions(options, {});
  return { name: 'snappy', compress, decompress };
}

function compress(bytes: Uint8Array): Uint8Array {
  const end = bytes.length;
  const out = new Uint8Array(5 + end + Math.ceil(end / SHORT_LITERAL_MAX) + 5);
  let length = 0;
  for (let rest = end; ; rest >>>= 7) {
    out[length++] = rest < 0x80 ? rest : (rest & 0x7f) | 0x80;
    if (rest < 0x80) break;
  }

  const bits = Math.min(TABLE_BITS_MAX, Math.max(TABLE_BITS_MIN, 32 - Math.clz32(end)));
  /** Where four bytes with this hash were last seen, plus one. */
  const seen = new Uint32Array(1 << bits);
  let from = 0;
  let pos = 0;
  while (pos + MATCH_MIN <= end) {
    const here = load32(bytes, pos);
    const slot = Math.imul(here, 0x1e35a7bd) >>> (32 - bits);
    const candidate = (seen[slot] as number) - 1;
    seen[slot] = pos + 1;
    if (candidate < 0 || pos - candidate > OFFSET_MAX || load32(bytes, candidate) !== here) {
      // The step grows while nothing matches, so that incompressible data is skipped quickly.
      pos += 1 + ((pos - from) >> 5);
      continue;
    }
    let matched = MATCH_MIN;
    while (pos + matched < end && bytes[candidate + matched] === bytes[pos + matched]) matched++;
    length = writeLiteral(out, length, bytes, from, pos);
    length = writeCopy(out, length, pos - candidate, matched);
    pos += matched;
    from = pos;
  }
  length = writeLiteral(out, length, bytes, from, end);
  return out.slice(0, length);
}

function load32(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at] as number) |
    ((bytes[at + 1] as number) << 8) |
    ((bytes[at + 2] as number) << 16) |
    ((bytes[at + 3] as number) << 24)
  );
}

function writeLiteral(out: Uint8Array, at: number, bytes: Uint8Array, from: number, to: number): number {
  if (from === to) return at;
  let length = at;
  const size = to - from - 1;
  if (size < SHORT_LITERAL_MAX) out[length++] = (size << 2) | LITERAL;
  else {
    const sizeBytes = size <= 0xff ? 1 : size <= 0xffff ? 2 : size <= 0xff_ffff ? 3 : 4;
    out[length++] = ((SHORT_LITERAL_MAX - 1 + sizeBytes) << 2) | LITERAL;
    for (let i = 0; i < sizeBytes; i++) out[length++] = (size >>> (8 * i)) & 0xff;
  }
  copy(bytes, from, out, length, to - from);
  return length + to - from;
}

function writeCopy(out: Uint8Array, at: number, offset: number, matched: number): number {
  let length = at;
  let rest = matched;
  const copy2 = (size: number) => {
    out[length++] = ((size - 1) << 2) | COPY_2;
    out[length++] = offset & 0xff;
    out[length++] = offset >> 8;
    rest -= size;
  };
  // Split a long match so that the last copy still has at least four bytes.
  while (rest >= COPY_LENGTH_MAX + MATCH_MIN) copy2(COPY_LENGTH_MAX);
  if (rest > COPY_LENGTH_MAX) copy2(COPY_LENGTH_MAX - MATCH_MIN);
  if (rest >= 12 || offset >= 2048) copy2(rest);
  else {
    out[length++] = ((offset >> 8) << 5) | ((rest - 4) << 2) | COPY_1;
    out[length++] = offset & 0xff;
  }
  return length;
}

function decompress(bytes: Uint8Array, bytesMax: number): Uint8Array {
  let pos = 0;
  let declared = 0;
  for (let scale = 1; ; scale *= 0x80) {
    if (scale > 2 ** 28) throw refuse('has a length of more than 32 bits');
    const byte = bytes[pos++];
    if (byte === undefined) throw refuse('is truncated');
    declared += (byte & 0x7f) * scale;
    if (byte < 0x80) break;
  }
  if (declared > bytesMax) throw refuse(`declares ${declared} bytes, which exceeds the limit of ${bytesMax}`);
  if (declared > bytes.length * UNCHECKED_EXPANSION_MAX) readElements(bytes, pos, declared);
  const out = new Uint8Array(declared);
  readElements(bytes, pos, declared, out);
  return out;
}

/** Checks that the elements from `start` on produce exactly `declared` bytes, and writes them to `out` if it is given. */
function readElements(bytes: Uint8Array, start: number, declared: number, out?: Uint8Array): void {
  let pos = start;
  const uint = (size: number): number => {
    if (pos + size > bytes.length) throw refuse('is truncated');
    let value = 0;
    for (let i = 0; i < size; i++) value |= (bytes[pos++] as number) << (8 * i);
    return value >>> 0;
  };

  let length = 0;
  let offset = 0;
  while (pos < bytes.length) {
    const tag = bytes[pos++] as number;
    const kind = tag & 3;
    if (kind === LITERAL) {
      const code = tag >> 2;
      const size = (code < SHORT_LITERAL_MAX ? code : uint(code - SHORT_LITERAL_MAX + 1)) + 1;
      if (size > bytes.length - pos) throw refuse('is truncated');
      if (size > declared - length) throw refuse('is longer than it declares');
      if (out) copy(bytes, pos, out, length, size);
      pos += size;
      length += size;
      continue;
    }
    let size = (tag >> 2) + 1;
    if (kind === COPY_1) {
      const code = (tag >> 2) & 7;
      const given = ((tag >> 5) << 8) | uint(1);
      // In S2, an offset of zero repeats the last offset.
      offset = given || offset;
      size = given || code < 5 ? code + 4 : (LONG_REPEATS[code - 5] as number) + uint(code - 4);
    } else offset = uint(kind === COPY_2 ? 2 : 4);
    if (offset === 0 || offset > length) throw refuse('has a copy with an invalid offset');
    if (size > declared - length) throw refuse('is longer than it declares');
    if (out) repeat(out, length - offset, length, size);
    length += size;
  }
  if (length !== declared) throw refuse('is shorter than it declares');
}

/** Appends `size` bytes at `at`, by repeating those from `start` to `at`. */
function repeat(out: Uint8Array, start: number, at: number, size: number): void {
  if (size <= COPY_LENGTH_MAX) copy(out, start, out, at, size);
  // Each step doubles the repeated bytes, so a long run takes few steps.
  else
    for (let to = at; to < at + size; to += to - start)
      out.copyWithin(to, start, start + Math.min(to - start, at + size - to));
}

/** For a short run, a loop is faster than a view. It also repeats the bytes of a copy that overlaps its source. */
function copy(from: Uint8Array, start: number, to: Uint8Array, at: number, size: number): void {
  if (size > COPY_LENGTH_MAX) to.set(from.subarray(start, start + size), at);
  else for (let i = 0; i < size; i++) to[at + i] = from[start + i] as number;
}

function refuse(what: string): GossipError {
  return new GossipError('ERR_COMPRESSED', `snappy: the block ${what}`);
}
