/**
 * A fast path that writes and reads a v1 header as MessagePack without the codec: up to six fields, in a fixed order.
 * The codec would build a map first, which takes longer than encoding most payloads.
 */
import { type MemberId, memberIdFromBytes } from '../../base/member-id.js';
import type { WireEnv } from '../env.js';
import { Writer } from '../native/bytes.js';
import type { V1Packet } from './packet.js';

/** The fields of a header. */
export type V1Header = Pick<V1Packet, 'type' | 'senderId' | 'targetId' | 'tag' | 'messageId' | 'ttl'>;

/** The fallback, which encodes and decodes headers with the configured codec. */
export interface HeaderCodec {
  encode(header: V1Header, env: WireEnv): Uint8Array;
  decode(bytes: Uint8Array, env: WireEnv): V1Header;
}

const ID_BYTES = 16;
/** The longest MessagePack fixstr. Longer tags are left to the codec. */
const TEXT_BYTES_MAX = 31;
/** An unpaired surrogate. Codecs differ in how they write one, and `TextEncoder` replaces it. */
const HALF_A_PAIR = /\p{Surrogate}/u;
/** MessagePack type bytes. */
const HEAD = { map: 0x80, text: 0xa0, bytes: 0xc4, u8: 0xcc, u16: 0xcd, u32: 0xce, u64: 0xcf };
/**
 * Each key with its length byte, packed into one little-endian number, so that it is written and compared in few steps.
 */
const KEY = { mt: 0x746da2, si: 0x6973a2, ti: 0x6974a2, tag: 0x676174a3, mi: 0x696da2, ttl: 0x6c7474a3 };
/** Scratch space for converting between a 64-bit integer and its 32-bit halves. */
const LONG = new DataView(new ArrayBuffer(8));
const UTF8 = new TextEncoder();
const FROM_UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * Whether the codec encodes and decodes headers exactly as this file does. We test that with sample headers, because a
 * custom codec can have any name.
 */
export function hasSameForm(env: WireEnv, generic: HeaderCodec): boolean {
  if (env.headersAsMsgpack !== undefined) return env.headersAsMsgpack;
  const probes: V1Header[] = [
    { type: 7, senderId: 'ffffffff-ffff-ffff-ffff-ffffffffffff', messageId: 300n, ttl: 200 },
    {
      type: 0xffff,
      senderId: '41414141-4141-4141-4141-414141414141',
      targetId: '01890a5d-ac96-774b-bcce-b302099a8057',
      tag: 'é✓',
      messageId: 0x8000_0001_0000_0002n,
      ttl: 1,
    },
  ];
  let same = false;
  try {
    same = probes.every((probe) => {
      const writer = new Writer();
      writeHeader(writer, probe);
      const bytes = writer.finish();
      const read = generic.decode(bytes, env);
      return (
        bytes.join() === generic.encode(probe, env).join() &&
        (Object.keys(probe) as (keyof V1Header)[]).every((name) => read[name] === probe[name])
      );
    });
  } catch {
    // The codec cannot encode a header at all. Sending the first packet will throw.
  }
  env.headersAsMsgpack = same;
  return same;
}

/** Appends a header. @returns `false`: nothing was written, and the codec must write this header. */
export function writeHeader(w: Writer, { type, senderId, targetId, tag, messageId, ttl }: V1Header): boolean {
  const text = tag === undefined ? undefined : UTF8.encode(tag);
  if (text && (text.length > TEXT_BYTES_MAX || HALF_A_PAIR.test(tag as string))) return false;
  w.u8(HEAD.map + 4 + (targetId === undefined ? 0 : 1) + (text ? 1 : 0));
  writeUint(w, KEY.mt, type);
  writeId(w, KEY.si, senderId);
  if (targetId !== undefined) writeId(w, KEY.ti, targetId);
  if (text) {
    w.u32(KEY.tag);
    w.u8(HEAD.text + text.length);
    w.raw(text);
  }
  LONG.setBigUint64(0, messageId);
  if (LONG.getUint32(0) > 0) {
    w.u32(KEY.mi | (HEAD.u64 << 24));
    w.u32(LONG.getUint32(0, true));
    w.u32(LONG.getUint32(4, true));
  } else writeUint(w, KEY.mi, LONG.getUint32(4));
  w.u32(KEY.ttl);
  if (ttl >= 0x80) w.u8(HEAD.u8);
  w.u8(ttl);
  return true;
}

function writeId(w: Writer, key: number, id: MemberId): void {
  w.u32(key | (HEAD.bytes << 24));
  w.u8(ID_BYTES);
  w.id(id);
}

/** Writes a key and an unsigned integer. @param key - three bytes, written in one word with the value's first byte. */
function writeUint(w: Writer, key: number, value: number): void {
  const size = value < 0x80 ? 0 : value <= 0xff ? 1 : value <= 0xffff ? 2 : 4;
  const head = [value, HEAD.u8, HEAD.u16, 0, HEAD.u32][size] as number;
  w.u32(key | (head << 24));
  for (let left = size; left > 0; left--) w.u8(value >>> ((left - 1) * 8));
}

/**
 * Reads the header between `from` and `end`.
 * @returns `undefined` if it has another layout, and the codec must read it.
 */
export function readHeader(bytes: Uint8Array, from: number, end: number, env: WireEnv): V1Header | undefined {
  const r = new HeaderReader(bytes, env.readId ?? memberIdFromBytes, from + 1);
  const type = r.key(KEY.mt) ? r.uint(0xffff) : -1;
  const senderId = r.key(KEY.si) ? r.id() : undefined;
  const targetId = r.key(KEY.ti) ? r.id() : undefined;
  const tag = r.key(KEY.tag) ? r.text(Math.min(TEXT_BYTES_MAX, env.limits.stringBytesMax)) : undefined;
  const messageId = r.key(KEY.mi) ? r.u64() : undefined;
  const ttl = r.key(KEY.ttl) ? r.uint(0xff) : -1;
  // After an unexpected field the rest was not read.
  if (
    r.at !== end ||
    r.fields !== bytes[from] ||
    type < 0 ||
    ttl < 0 ||
    senderId === undefined ||
    messageId === undefined
  ) {
    return undefined;
  }
  const header: V1Header = { type, senderId, messageId, ttl };
  if (targetId !== undefined) header.targetId = targetId;
  if (tag !== undefined) header.tag = tag;
  return header;
}

class HeaderReader {
  /** The map's expected type byte, which includes the number of fields read so far. */
  fields = HEAD.map;

  constructor(
    private readonly bytes: Uint8Array,
    private readonly readId: (bytes: Uint8Array, at: number) => MemberId,
    public at: number,
  ) {}

  /** Skips a key. @returns false when another one is next. */
  key(key: number): boolean {
    const { at, bytes } = this;
    const size = key > 0xff_ffff ? 4 : 3;
    for (let i = 0; i < size; i++) if (bytes[at + i] !== ((key >> (i * 8)) & 255)) return false;
    this.at = at + size;
    this.fields++;
    return true;
  }

  /** @returns -1 if the next value is not an integer, or is above `max`. */
  uint(max: number): number {
    const head = this.bytes[this.at++] as number;
    if (head < 0x80) return head;
    const size = head === HEAD.u8 ? 1 : head === HEAD.u16 ? 2 : head === HEAD.u32 ? 4 : 0;
    const value = size > 0 ? this.#number(size) : -1;
    return value <= max ? value : -1;
  }

  u64(): bigint | undefined {
    if (this.bytes[this.at] !== HEAD.u64) {
      const value = this.uint(0xffff_ffff);
      return value < 0 ? undefined : BigInt(value);
    }
    if (this.at + 9 > this.bytes.length) return undefined;
    this.at++;
    LONG.setUint32(0, this.#number(4));
    LONG.setUint32(4, this.#number(4));
    return LONG.getBigUint64(0);
  }

  id(): MemberId | undefined {
    const { at, bytes } = this;
    if (bytes[at] !== HEAD.bytes || bytes[at + 1] !== ID_BYTES || at + 2 + ID_BYTES > bytes.length) return undefined;
    this.at = at + 2 + ID_BYTES;
    return this.readId(bytes, at + 2);
  }

  text(bytesMax: number): string | undefined {
    const length = (this.bytes[this.at] as number) - HEAD.text;
    const from = this.at + 1;
    if (!(length >= 0 && length <= bytesMax)) return undefined;
    this.at = from + length;
    try {
      return FROM_UTF8.decode(this.bytes.subarray(from, this.at));
    } catch {
      // The codec must read this header.
      this.at = 0;
      return undefined;
    }
  }

  #number(size: number): number {
    let value = 0;
    for (let left = size; left > 0; left--) value = value * 256 + (this.bytes[this.at++] as number);
    return value;
  }
}
