/** Snappy and S2 blocks as the Go library's compressors write them. This does not use our own compressor, whose bugs would cancel out in a round trip. */

/** A copy starts at four equal bytes. Source: the snappy format's own encoders. */
const MATCH_MIN = 4;
/** Longer copies are written in pieces of this length. Source: the golden frames. */
const COPY_MAX = 60;
const OFFSET_MAX = 0xffff;
/** Bits of a slot in the table of places seen. Source: the snappy format's own encoders. */
const TABLE_BITS = 14;
/** The shortest S2 repeat whose length has 0, 1, 2 or 3 bytes of its own. Source: the S2 format. */
const REPEAT_MIN = [4, 8, 260, 65_540];

/** Compresses one block. In S2, it must be smaller than 16 MiB. */
export function compress(bytes: Buffer, s2 = false): Buffer {
  const out: Buffer[] = [Buffer.from(uvarint(bytes.length))];
  /** Where four bytes with this hash were last seen, plus one. */
  const seen = new Uint32Array(1 << TABLE_BITS);
  let from = 0;
  let at = 0;
  while (at + MATCH_MIN <= bytes.length) {
    const word = bytes.readUInt32LE(at);
    const slot = Math.imul(word, 0x9e3779b1) >>> (32 - TABLE_BITS);
    const earlier = (seen[slot] as number) - 1;
    seen[slot] = at + 1;
    if (earlier < 0 || at - earlier > OFFSET_MAX || bytes.readUInt32LE(earlier) !== word) {
      // The longer nothing matches, the larger the steps.
      at += 1 + ((at - from) >> 5);
      continue;
    }
    out.push(literal(bytes.subarray(from, at)));
    const offset = at - earlier;
    from = at;
    while (at < bytes.length && bytes[at] === bytes[at - offset]) at++;
    if (s2 && at - from >= COPY_MAX + MATCH_MIN) out.push(copy(offset, COPY_MAX), repeat(at - from - COPY_MAX));
    else for (let left = at - from; left > 0; left -= COPY_MAX) out.push(copy(offset, Math.min(left, COPY_MAX)));
    from = at;
  }
  out.push(literal(bytes.subarray(from)));
  return Buffer.concat(out);
}

function uvarint(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...uvarint(value >>> 7)];
}

function literal(bytes: Buffer): Buffer {
  const last = bytes.length - 1;
  if (last < 0) return bytes;
  if (last < 60) return Buffer.concat([Buffer.from([last << 2]), bytes]);
  const size = last < 0x100 ? 1 : last < 0x1_0000 ? 2 : 3;
  const head = Buffer.alloc(1 + size, (59 + size) << 2);
  head.writeUIntLE(last, 1, size);
  return Buffer.concat([head, bytes]);
}

function copy(offset: number, length: number): Buffer {
  if (length >= MATCH_MIN && length < 12 && offset < 2048) {
    return Buffer.from([((offset >> 8) << 5) | ((length - 4) << 2) | 1, offset & 255]);
  }
  return Buffer.from([((length - 1) << 2) | 2, offset & 255, offset >> 8]);
}

/** An S2 copy with the offset of the one before it. */
function repeat(length: number): Buffer {
  const size = REPEAT_MIN.findLastIndex((least) => least <= length);
  const rest = length - (REPEAT_MIN[size] as number);
  const element = Buffer.alloc(2 + size);
  element[0] = ((size === 0 ? rest : 4 + size) << 2) | 1;
  if (size > 0) element.writeUIntLE(rest, 2, size);
  return element;
}

/**
 * Decompresses one block.
 * @throws Error: it is not whole, or refers to what is not there.
 */
export function decompress(bytes: Buffer): Buffer {
  let at = 0;
  let length = 0;
  for (let shift = 0; ; shift += 7) {
    const byte = bytes.readUInt8(at++);
    length += (byte & 0x7f) * 2 ** shift;
    if (byte < 0x80) break;
  }
  const out: Buffer = Buffer.alloc(length);
  let done = 0;
  let offset = 0;
  while (at < bytes.length) {
    const tag = bytes.readUInt8(at++);
    if ((tag & 3) === 0) {
      const size = Math.max(0, (tag >> 2) - 59);
      const count = 1 + (size === 0 ? tag >> 2 : bytes.readUIntLE(at, size));
      at += size;
      if (at + count > bytes.length || done + count > length) throw new Error('snappy: a literal is too long');
      done += bytes.copy(out, done, at, at + count);
      at += count;
      continue;
    }
    const size = [1, 2, 4][(tag & 3) - 1] as number;
    const given = bytes.readUIntLE(at, size) + (size === 1 ? (tag >> 5) << 8 : 0);
    let count = size === 1 ? ((tag >> 2) & 7) + 4 : (tag >> 2) + 1;
    at += size;
    if (size > 1 || given > 0) offset = given;
    else if (count > 8) {
      const extra = count - 8;
      count = (REPEAT_MIN[extra] as number) + bytes.readUIntLE(at, extra);
      at += extra;
    }
    if (offset === 0 || offset > done || done + count > length) throw new Error('snappy: a copy of what is not there');
    for (const end = done + count; done < end; done++) out[done] = out[done - offset] as number;
  }
  if (done !== length) throw new Error('snappy: the block is not whole');
  return out;
}
