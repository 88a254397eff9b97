/**
 * MessagePack for `isogossip/client`: the values of `msgpack()` in a quarter of its code. It does not
 * bound the memory of a decoded value, so it may only read what a server has encoded or decoded before.
 */
import { type Codec, DEPTH_MAX } from './codec.js';
import { decodeTime, encodeTime, TIME } from './time.js';
import { decodeText, hasLoneSurrogate, restoreSurrogates } from './utf8.js';
import { exactInteger, keysOf, kindOf, malformed, tooDeep } from './value.js';

const UTF8 = /* @__PURE__ */ new TextEncoder();

function encode(root: unknown): Uint8Array {
  let bytes = new Uint8Array(64);
  let at = 0;
  const write = (part: ArrayLike<number>) => {
    if (at + part.length > bytes.length) {
      const larger = new Uint8Array(2 * at + part.length);
      larger.set(bytes.subarray(0, at));
      bytes = larger;
    }
    bytes.set(part, at);
    at += part.length;
  };
  /** Writes a type byte and a big-endian integer. */
  const head = (type: number, size: number, value: number | bigint) =>
    write([
      type,
      ...Array.from({ length: size }, (_, i) => Number((BigInt(value) >> BigInt(8 * (size - 1 - i))) & 255n)),
    ]);
  /** @param type16 - the type with a length of 16 bits. That with 32 bits follows it. */
  const length = (count: number, type16: number, fixed = 0, fixedMax = -1) => {
    if (count <= fixedMax) write([fixed + count]);
    else if (count < 0x1_0000) head(type16, 2, count);
    else head(type16 + 1, 4, count);
  };
  const integer = (value: number | bigint) => {
    if (value >= -32 && value < 128) return write([Number(value) & 255]);
    let power = 0;
    while (power < 3 && (value < 0 ? value < -(2 ** (8 * 2 ** power - 1)) : value >= 2 ** (8 * 2 ** power))) power++;
    head((value < 0 ? 0xd0 : 0xcc) + power, 2 ** power, value);
  };
  const put = (value: unknown, levels: number): void => {
    const kind = kindOf(value);
    if (kind === 'nil') write([0xc0]);
    else if (kind === 'boolean') write([value ? 0xc3 : 0xc2]);
    else if (kind === 'bigint' || Number.isSafeInteger(value)) integer(value as number | bigint);
    else if (kind === 'number') {
      const float = new DataView(new ArrayBuffer(8));
      float.setFloat64(0, value as number);
      write([0xcb, ...new Uint8Array(float.buffer)]);
    } else if (kind === 'string') {
      const text = UTF8.encode(value as string);
      if (hasLoneSurrogate(value as string)) restoreSurrogates(value as string, text, text.length);
      length(text.length, 0xda, 0xa0, 31);
      write(text);
    } else if (kind === 'bytes') {
      length((value as Uint8Array).length, 0xc5);
      write(value as Uint8Array);
    } else if (kind === 'date') {
      const time = encodeTime(value as Date);
      write([0xc7, time.length, TIME & 255, ...time]);
    } else if (levels === 0) throw tooDeep(DEPTH_MAX);
    else if (kind === 'list') {
      const items = [...(value as unknown[])];
      length(items.length, 0xdc, 0x90, 15);
      for (const item of items) put(item, levels - 1);
    } else {
      const map = value as Record<string, unknown>;
      const keys = keysOf(map);
      length(keys.length, 0xde, 0x80, 15);
      for (const key of keys) for (const part of [key, map[key]]) put(part, levels - 1);
    }
  };
  put(root, DEPTH_MAX);
  return bytes.subarray(0, at);
}

function decode(bytes: Uint8Array): unknown {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let at = 0;
  /** @returns the offset of the next `count` bytes. */
  const skip = (count: number) => {
    if (count > bytes.length - at) throw malformed('the data is truncated');
    at += count;
    return at - count;
  };
  const take = (count: number) => bytes.subarray(skip(count), at);
  /** Reads an unsigned integer of 2^`power` bytes, up to 4. */
  const unsigned = (power: number) => take(2 ** power).reduce((sum, byte) => sum * 256 + byte, 0);
  const list = (count: number) => {
    const items: unknown[] = [];
    while (items.length < count) items.push(get());
    return items;
  };
  const map = (count: number) => {
    const parts = list(2 * count);
    return Object.fromEntries(Array.from({ length: count }, (_, i) => [String(parts[2 * i]), parts[2 * i + 1]]));
  };
  const extension = (count: number) => {
    if (view.getInt8(skip(1)) !== TIME) throw malformed('a msgpack extension type is not supported');
    return decodeTime(take(count));
  };
  const get = (): unknown => {
    const type = unsigned(0);
    if (type < 0x80) return type;
    if (type < 0x90) return map(type & 15);
    if (type < 0xa0) return list(type & 15);
    if (type < 0xc0) return decodeText(take(type & 31));
    if (type === 0xc0) return null;
    if (type === 0xc1) throw malformed('0xc1 is not a msgpack type');
    if (type < 0xc4) return type === 0xc3;
    if (type < 0xc7) return new Uint8Array(take(unsigned(type - 0xc4)));
    if (type < 0xca) return extension(unsigned(type - 0xc7));
    if (type === 0xca) return view.getFloat32(skip(4));
    if (type === 0xcb) return view.getFloat64(skip(8));
    if (type < 0xcf) return unsigned(type - 0xcc);
    if (type === 0xcf) return exactInteger(view.getBigUint64(skip(8)));
    if (type < 0xd3) {
      const shift = 32 - 8 * 2 ** (type - 0xd0);
      return (unsigned(type - 0xd0) << shift) >> shift;
    }
    if (type === 0xd3) return exactInteger(view.getBigInt64(skip(8)));
    if (type < 0xd9) return extension(2 ** (type - 0xd4));
    if (type < 0xdc) return decodeText(take(unsigned(type - 0xd9)));
    if (type < 0xde) return list(unsigned(type - 0xdb));
    return type < 0xe0 ? map(unsigned(type - 0xdd)) : type - 256;
  };
  const value = get();
  if (at < bytes.length) throw malformed('there are bytes after the value');
  return value;
}

/** It has the name of the full codec, because the format is the same. */
export const SMALL_MSGPACK: Codec = { name: 'msgpack', encode, decode };
