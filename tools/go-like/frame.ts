/** Frames of the Go library: `[flags and header's length, little-endian][header][payload]`, by its codecs, snappy and AES-GCM. */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { type Header, header } from './messages.js';
import { compress, decompress } from './snappy.js';
import type { GoCodec } from './values.js';

const COMPRESSED = 0x8000;
const REPLY_EXPECTED = 0x4000;
/** Since v0.23 the packet opens a stream; before that the highest bit of the header's length. */
const STREAM = 0x2000;
const HEADER_BYTES = 0x1fff;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** The modelled versions of the Go library. They stand for v0.12.7, v0.31.1 and v0.34.0. */
export const VERSIONS = ['0.12', '0.31', '0.34'] as const;
export type GoVersion = (typeof VERSIONS)[number];

/** The wire settings that a cluster shares, and this peer's version. */
export interface Format {
  /** Default: 0.12. */
  version?: GoVersion | undefined;
  codec: GoCodec;
  /** Compress payloads of at least this size with snappy. */
  compressFrom?: number | undefined;
  /** Write S2 instead of snappy. Every peer reads both. */
  s2?: boolean | undefined;
  /** The AES key: 16, 24 or 32 bytes. */
  key?: Uint8Array | undefined;
}

/** Whether a peer has this version or a later one. */
export function since(version: GoVersion, format: Format): boolean {
  return VERSIONS.indexOf(format.version ?? '0.12') >= VERSIONS.indexOf(version);
}

/** One packet, its payload still encoded. */
export interface GoPacket extends Header {
  replyExpected: boolean;
  payload: Uint8Array;
}

/** @param nonce - of the cipher; only tests choose it. */
export function encodeFrame(packet: GoPacket, format: Format, nonce?: Uint8Array): Buffer {
  const head = header.encode(packet, format.codec);
  let payload = view(packet.payload);
  let flags = head.length | (packet.replyExpected ? REPLY_EXPECTED : 0);
  if (format.compressFrom !== undefined && payload.length >= format.compressFrom) {
    const compressed = compress(payload, format.s2);
    if (compressed.length < payload.length) {
      payload = compressed;
      flags |= COMPRESSED;
    }
  }
  const body = [head, payload];
  if (format.key) {
    const drawn = nonce ?? randomBytes(NONCE_BYTES);
    const cipher = createCipheriv(algorithm(format.key), format.key, drawn);
    body.splice(0, 2, view(drawn), cipher.update(Buffer.concat([head, payload])), cipher.final(), cipher.getAuthTag());
  }
  return Buffer.concat([Buffer.from([flags & 255, flags >> 8]), ...body]);
}

/** @throws Error: the frame is malformed, or from another cluster. */
export function decodeFrame(frame: Uint8Array, format: Format): GoPacket {
  const bytes = view(frame);
  const flags = bytes.readUInt16LE();
  const body = format.key ? open(bytes.subarray(2), format.key) : bytes.subarray(2);
  if (since('0.31', format) && flags & STREAM) throw new Error('a stream, which is not modelled');
  const headerBytes = flags & (HEADER_BYTES | STREAM);
  if (body.length < headerBytes) throw new Error('the frame is shorter than its header');
  const payload = body.subarray(headerBytes);
  if (flags & COMPRESSED && format.compressFrom === undefined)
    throw new Error('a compressed frame without a compressor');
  return {
    ...header.decode(body.subarray(0, headerBytes), format.codec),
    replyExpected: (flags & REPLY_EXPECTED) !== 0,
    payload: flags & COMPRESSED ? decompress(payload) : payload,
  };
}

function open(sealed: Buffer, key: Uint8Array): Buffer {
  const decipher = createDecipheriv(algorithm(key), key, sealed.subarray(0, NONCE_BYTES));
  decipher.setAuthTag(sealed.subarray(-TAG_BYTES));
  return Buffer.concat([decipher.update(sealed.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()]);
}

function view(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

function algorithm(key: Uint8Array): 'aes-128-gcm' {
  return `aes-${key.length * 8}-gcm` as 'aes-128-gcm';
}
