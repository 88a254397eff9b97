/**
 * Writes and reads the commonest `stream` packet in one pass: one whole message, request or successful response, and
 * perhaps an ack. The bytes are those of `stream-packet.ts`, which handles every packet that this file declines, and
 * alone rejects malformed ones.
 */
import { type MemberId, memberIdFromBytes, memberIdToBytes } from '../../base/member-id.js';
import { andThen, type MaybePromise } from '../../base/now-or-later.js';
import { type NativeEnv, openBytes, sealBytes } from '../env.js';
import { FRAME_VERSION, type NativePacket, type Segment, type StreamAck, type StreamPacket } from '../packet.js';
import { Writer } from './bytes.js';
import { HEAD_BYTES } from './open-frame.js';
import { decodePacket } from './packet-codec.js';
import { pooledCopy } from './stream-packet.js';

/** The largest frame. Frames share buffers of twice this size. */
const FRAME_BYTES_MAX = 4096;
/** The most bytes of a frame beside its payload and credits, and of one credit. */
const FIELDS_BYTES_MAX = 128;
const CREDIT_BYTES_MAX = 11;
/** The number of the packet's type, the kinds of segments by their numbers, and the bit of a segment with an id. */
const STREAM = 28;
const KINDS = ['message', 'request', 'reply'] as const;
const HAS_ID = 16;
const LOW = 2 ** 28;
const HEAD = /* @__PURE__ */ Uint8Array.of(FRAME_VERSION, 0);

export class LoneFrames {
  /** Memory for frames, which is never overwritten, and the start of its free part. */
  #pool = new Uint8Array();
  #view = new DataView(this.#pool.buffer);
  #free = 0;
  /** The start of the latest frame, up to its two ids. The next frame usually has the same. */
  readonly #start = new Uint8Array(HEAD_BYTES + 33);
  #from: MemberId | undefined;
  #receiver: MemberId | undefined;
  /** The read position. It is beyond the packet once a field was truncated or invalid. */
  #at = 0;
  readonly #long = new DataView(new ArrayBuffer(8));
  readonly #frameBytesMax: number;

  constructor(private readonly env: NativeEnv) {
    const { limits, cipher } = env;
    this.#frameBytesMax = Math.min(
      FRAME_BYTES_MAX,
      limits.decompressedBytesMax,
      limits.frameBytesMax - (cipher?.overheadBytes ?? 0),
    );
    this.#start.set([...HEAD, STREAM]);
  }

  /**
   * As `encodeNativeFrame`.
   * @returns `undefined` for a packet of another form, or one that may need compression or exceed a limit.
   */
  encode({ from, receiver, ack, batch }: StreamPacket, compress = false): MaybePromise<Uint8Array> | undefined {
    const { env } = this;
    if (batch?.segments.length !== 1 || batch.opening !== undefined || (ack && ack.status !== 'ok')) return undefined;
    const { kind, lane, route, messageId, code, total, payload } = batch.segments[0] as Segment;
    const number = kind === 'message' ? 0 : kind === 'request' ? 1 : kind === 'reply' && code === 'ok' ? 2 : -1;
    if (number < 0 || route || total !== payload.length) return undefined;
    const bytesMax = FIELDS_BYTES_MAX + (ack ? ack.credits.length * CREDIT_BYTES_MAX : 0) + total;
    if (bytesMax > this.#frameBytesMax || (compress && bytesMax >= env.compressBytesMin)) return undefined;

    if (this.#free + bytesMax > this.#pool.length) this.#renewPool();
    if (from !== this.#from || receiver !== this.#receiver) this.#setIds(from, receiver);
    const bytes = this.#pool;
    const view = this.#view;
    const start = this.#free;
    let at = start + this.#start.length;
    bytes.set(this.#start, start);
    bytes[at++] = ack ? 1 : 0;
    if (ack) {
      view.setBigUint64(at, ack.stream, true);
      bytes[at + 8] = 0;
      at = putVarint(bytes, putCounter(bytes, at + 9, ack.next), ack.round);
      at = putVarint(bytes, putVarint(bytes, at, ack.handled), ack.credits.length);
      for (let i = 0; i < ack.credits.length; i++) {
        const credit = ack.credits[i] as StreamAck['credits'][number];
        bytes[at] = credit.lane;
        at = putCounter(bytes, at + 1, credit.consumed);
      }
    }
    bytes[at] = 1;
    view.setBigUint64(at + 1, batch.stream, true);
    at = putVarint(bytes, putCounter(bytes, at + 9, batch.seq), batch.round);
    bytes[at++] = 0;
    bytes[at++] = batch.urgent ? 1 : 0;
    bytes[at++] = 1;
    bytes[at++] = messageId ? number | HAS_ID : number;
    bytes[at++] = lane;
    if (messageId) {
      view.setBigUint64(at, messageId, true);
      at += 8;
    }
    at = putVarint(bytes, putVarint(bytes, at, kind === 'reply' ? 0 : (code as number)), total);
    bytes.set(payload, at);
    this.#free = at + total;
    if (!env.cipher) return bytes.subarray(start, this.#free);
    return andThen(sealBytes(bytes.subarray(start + HEAD_BYTES, this.#free), HEAD, env.cipher), this.#withHead);
  }

  #renewPool(): void {
    this.#pool = new Uint8Array(2 * FRAME_BYTES_MAX);
    this.#view = new DataView(this.#pool.buffer);
    this.#free = 0;
  }

  #setIds(from: MemberId, receiver: MemberId): void {
    if (from !== this.#from) this.#start.set(memberIdToBytes(from), HEAD_BYTES + 1);
    this.#start.set(memberIdToBytes(receiver), HEAD_BYTES + 17);
    this.#from = from;
    this.#receiver = receiver;
  }

  /** An encrypted frame shares no memory with plaintext. */
  readonly #withHead = (sealed: Uint8Array): Uint8Array => {
    this.env.frames ??= new Writer();
    this.env.frames.raw(HEAD);
    this.env.frames.raw(sealed);
    return this.env.frames.finish();
  };

  /** Whether {@link decode} takes a frame: it is native, short and not compressed. */
  takes(frame: Uint8Array): boolean {
    const { length } = frame;
    return frame[0] === FRAME_VERSION && frame[1] === 0 && length > HEAD_BYTES && length <= this.#frameBytesMax;
  }

  /** As `decodeNativeFrame`. Other packets go to the general reader, so no frame is decrypted twice. */
  decode(frame: Uint8Array): MaybePromise<NativePacket> {
    const { env } = this;
    if (!env.cipher) return this.read(frame, HEAD_BYTES) ?? decodePacket(frame, env, HEAD_BYTES);
    return andThen(openBytes(frame.subarray(HEAD_BYTES), HEAD, env.cipher), this.#decodeBody);
  }

  readonly #decodeBody = (body: Uint8Array): NativePacket => this.read(body, 0) ?? decodePacket(body, this.env);

  /** Reads the packet that fills `bytes` from `start` on. @returns `undefined` for any other, valid or not. */
  read(bytes: Uint8Array, start: number): StreamPacket | undefined {
    if (bytes[start] !== STREAM) return undefined;
    let ack: StreamAck | undefined;
    this.#at = start + 34;
    if (bytes[start + 33] === 1) {
      const stream = this.#u64(bytes);
      if (bytes[this.#at++] !== 0) return undefined;
      const next = this.#varint(bytes) + this.#varint(bytes) * LOW;
      const round = this.#varint(bytes);
      const handled = this.#varint(bytes);
      const count = this.#varint(bytes);
      if (count > 256) return undefined;
      const credits: StreamAck['credits'][number][] = [];
      for (let i = 0; i < count; i++) {
        credits.push({ lane: bytes[this.#at++] as number, consumed: this.#varint(bytes) + this.#varint(bytes) * LOW });
      }
      ack = { stream, status: 'ok', next, round, handled, credits };
    }
    if (bytes[this.#at++] !== 1) return undefined;
    const stream = this.#u64(bytes);
    const seq = this.#varint(bytes) + this.#varint(bytes) * LOW;
    const round = this.#varint(bytes);
    const at = this.#at;
    // No opening, and one segment.
    if (bytes[at] !== 0 || bytes[at + 2] !== 1) return undefined;
    const bits = bytes[at + 3] as number;
    const kind = KINDS[bits & ~HAS_ID];
    this.#at = at + 5;
    const messageId = bits & HAS_ID ? this.#u64(bytes) : 0n;
    if (!kind || (kind === 'reply' && bytes[this.#at++] !== 0)) return undefined;
    const code = kind === 'reply' ? 'ok' : this.#varint(bytes);
    const total = this.#varint(bytes);
    if (this.#at + total !== bytes.length || (code !== 'ok' && (code < 64 || code > 0xffff))) return undefined;

    const { readId = memberIdFromBytes } = this.env;
    const payload = pooledCopy(bytes.subarray(this.#at), this.env);
    const lane = bytes[at + 4] as number;
    const segments = [{ kind, lane, route: undefined, messageId, code, total, payload } as const];
    const batch = { stream, seq, round, opening: undefined, urgent: bytes[at + 1] === 1, segments };
    return { type: 'stream', from: readId(bytes, start + 1), receiver: readId(bytes, start + 17), ack, batch };
  }

  #varint(bytes: Uint8Array): number {
    let value = 0;
    for (let unit = 1; unit < 2 ** 35 && this.#at < bytes.length; unit *= 128) {
      const byte = bytes[this.#at++] as number;
      value += (byte & 127) * unit;
      if (byte < 128 && value <= 0xffffffff) return value;
    }
    this.#at = bytes.length + 1;
    return 0;
  }

  #u64(bytes: Uint8Array): bigint {
    for (let i = 0; i < 8; i++) this.#long.setUint8(i, bytes[this.#at++] as number);
    return this.#long.getBigUint64(0, true);
  }
}

/** @returns the position after it. */
function putVarint(bytes: Uint8Array, from: number, value: number): number {
  let at = from;
  let rest = value >>> 0;
  for (; rest > 127; rest >>>= 7) bytes[at++] = rest | 128;
  bytes[at] = rest;
  return at + 1;
}

function putCounter(bytes: Uint8Array, at: number, value: number): number {
  return putVarint(bytes, putVarint(bytes, at, value % LOW), Math.floor(value / LOW));
}
