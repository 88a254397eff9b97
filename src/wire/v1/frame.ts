/**
 * Encodes and decodes the Go library's frames: `[u16 LE flags | header bytes][header][payload]`. With a cipher, header
 * and payload are encrypted together. The Go library neither encrypts nor authenticates the first two bytes.
 */
import { GossipError } from '../../base/errors.js';
import { andThen, type MaybePromise } from '../../base/now-or-later.js';
import { guessOtherCodec, OtherCodecError } from '../codec-identity.js';
import {
  compressPayload,
  decodeValue,
  decompressPayload,
  encodeValue,
  openBytes,
  sealBytes,
  type WireEnv,
} from '../env.js';
import { Writer } from '../native/bytes.js';
import { asFields, idValue, isNil, readId, readInteger, readString, readU64 } from './fields.js';
import { type HeaderCodec, hasSameForm, readHeader, writeHeader } from './header.js';
import { decodeMessage, encodeMessage, payloadBytesMax } from './message.js';
import { V1_TYPE, type V1Packet } from './packet.js';

const FLAGS_BYTES = 2;
const FLAG_COMPRESSED = 0x8000;
const FLAG_REPLY_EXPECTED = 0x4000;
/**
 * The packet opens a stream (since v0.22). Older versions read this as the top bit of the header length, which no
 * header needs.
 */
const FLAG_STREAM = 0x2000;
const HEADER_BYTES_MASK = 0x1fff;
/**
 * The shortest header. A smaller number in its place marks a native frame. Source: docs/internals/protocol/frames.md,
 * Frames.
 */
const HEADER_BYTES_MIN = 30;
const TTL_MAX = 0xff;
const NO_BYTES = new Uint8Array(0);

/** Options that depend on a frame's transport and receiver. */
export interface V1FrameOptions {
  /**
   * For HTTP: no encryption, because the Go library uses none there, and no compression, which versions before v0.20
   * cannot read there.
   */
  plain: boolean;
  /** `false`: the receiver is not known to have our compressor. Default `true`. */
  compress?: boolean;
}

/**
 * Encodes one packet as a frame.
 * @throws GossipError `ERR_CODEC`, `ERR_TOO_LARGE` (above `limits.frameBytesMax`), `ERR_CIPHER`, `ERR_COMPRESSED`;
 *   thrown, or as a rejection when the cipher is asynchronous. Nothing was sent.
 */
export function encodeV1Frame(packet: V1Packet, env: WireEnv, options: V1FrameOptions): MaybePromise<Uint8Array> {
  const payload = encodeMessage(packet.message, env);
  // Members refuse a payload that is larger than this when decompressed.
  if (payload.length > env.limits.decompressedBytesMax) throw tooLarge(payload.length, env.limits.decompressedBytesMax);
  const compressed = options.plain || options.compress === false ? undefined : compressPayload(payload, env);
  const body = compressed ?? payload;
  env.writer ??= new Writer();
  const { writer } = env;
  writer.begin(FLAGS_BYTES);
  if (!(hasSameForm(env, BY_CODEC) && writeHeader(writer, packet))) writer.raw(BY_CODEC.encode(packet, env));
  writer.raw(body);
  const plaintext = writer.finish();
  const headerBytes = plaintext.length - FLAGS_BYTES - body.length;
  if (headerBytes > HEADER_BYTES_MASK) throw new GossipError('ERR_TOO_LARGE', 'v1: the header exceeds 8,191 bytes');
  const flags = headerBytes | (compressed ? FLAG_COMPRESSED : 0) | (packet.replyExpected ? FLAG_REPLY_EXPECTED : 0);
  plaintext[0] = flags & 0xff;
  plaintext[1] = flags >> 8;
  if (options.plain || !env.cipher) return checkSize(plaintext, env);

  return andThen(sealBytes(plaintext.subarray(FLAGS_BYTES), NO_BYTES, env.cipher), (sealed) => {
    const frame = new Uint8Array(FLAGS_BYTES + sealed.length);
    frame.set(plaintext.subarray(0, FLAGS_BYTES));
    frame.set(sealed, FLAGS_BYTES);
    return checkSize(frame, env);
  });
}

/** Encodes and decodes headers with the configured codec. `header.ts` has the fast path for MessagePack. */
const BY_CODEC: HeaderCodec = {
  encode: ({ type, senderId, targetId, tag, messageId, ttl }, env) =>
    encodeValue(
      {
        mt: type,
        si: idValue(senderId, env),
        ti: targetId === undefined ? undefined : idValue(targetId, env),
        tag,
        mi: messageId,
        ttl,
      },
      env,
    ),
  decode(bytes, env) {
    const header = asFields(decodeHeaderValue(bytes, env), 'header');
    return {
      type: readInteger(header, 'mt', V1_TYPE.max),
      senderId: readId(header, 'si', env),
      ...(isNil(header.ti) ? {} : { targetId: readId(header, 'ti', env) }),
      ...(isNil(header.tag) ? {} : { tag: readString(header, 'tag', env.limits) }),
      messageId: readU64(header, 'mi'),
      ttl: readInteger(header, 'ttl', TTL_MAX),
    };
  },
};

function decodeHeaderValue(bytes: Uint8Array, env: WireEnv): unknown {
  try {
    return decodeValue(bytes, env);
  } catch (cause) {
    const other = guessOtherCodec(bytes, env);
    if (!other) throw cause;
    const message = `v1: the sender appears to use the codec "${other}", but this member uses "${env.codec.name}"`;
    throw new OtherCodecError('ERR_CODEC', message, { cause });
  }
}

function checkSize(frame: Uint8Array, env: WireEnv): Uint8Array {
  if (frame.length > env.limits.frameBytesMax) throw tooLarge(frame.length, env.limits.frameBytesMax);
  return frame;
}

/**
 * Decodes one frame into a packet.
 *
 * @param frame - not retained: payloads are copies.
 * @param options.replyTo - the type of the request that this frame responds to. The frame must then be a reply, and
 * this type decides how its payload is decoded. Without it, a reply's payload stays encoded, and the core drops it as
 * unsolicited.
 * @throws GossipError `ERR_FRAME`, `ERR_CIPHER`, `ERR_COMPRESSED`, `ERR_PACKET`, `ERR_CODEC`, `ERR_TOO_LARGE`; thrown,
 * or as a rejection when the cipher is asynchronous. The frame is dropped.
 */
export function decodeV1Frame(
  frame: Uint8Array,
  env: WireEnv,
  options: V1FrameOptions & { replyTo?: number },
): MaybePromise<V1Packet> {
  if (frame.length > env.limits.frameBytesMax) throw tooLarge(frame.length, env.limits.frameBytesMax);
  if (frame.length < FLAGS_BYTES + HEADER_BYTES_MIN) throw new GossipError('ERR_FRAME', 'v1: the frame is truncated');
  const flags = (frame[0] as number) | ((frame[1] as number) << 8);
  if ((flags & HEADER_BYTES_MASK) < HEADER_BYTES_MIN) throw new GossipError('ERR_FRAME', 'v1: header too short');
  if (flags & FLAG_STREAM) throw new GossipError('ERR_FRAME', 'v1: streams are not supported');
  if (options.plain || !env.cipher) return decodePacket(flags, frame, FLAGS_BYTES, env, options.replyTo);
  return andThen(openBytes(frame.subarray(FLAGS_BYTES), NO_BYTES, env.cipher), (opened) =>
    decodePacket(flags, opened, 0, env, options.replyTo),
  );
}

/** @param from - where the header begins. */
function decodePacket(
  flags: number,
  bytes: Uint8Array,
  from: number,
  env: WireEnv,
  replyTo: number | undefined,
): V1Packet {
  const end = from + (flags & HEADER_BYTES_MASK);
  if (bytes.length < end) throw new GossipError('ERR_FRAME', 'v1: truncated header');
  const header =
    (hasSameForm(env, BY_CODEC) && readHeader(bytes, from, end, env)) ||
    BY_CODEC.decode(bytes.subarray(from, end), env);
  const { type, senderId, targetId, tag, messageId, ttl } = header;
  if (replyTo !== undefined && type !== V1_TYPE.reply) {
    throw new GossipError('ERR_PACKET', `v1: expected a reply, received message type ${type}`);
  }
  const rest = bytes.subarray(end);
  const bytesMax = payloadBytesMax(type, replyTo, env.limits);
  const payload = flags & FLAG_COMPRESSED ? decompressPayload(rest, env, bytesMax) : rest;
  if (payload.length > bytesMax) throw tooLarge(payload.length, bytesMax);
  const message = decodeMessage(type, replyTo, payload, env);
  const replyExpected = (flags & FLAG_REPLY_EXPECTED) !== 0;
  const packet: V1Packet = { dialect: 'v1', type, senderId, messageId, ttl, replyExpected, message };
  if (targetId !== undefined) packet.targetId = targetId;
  if (tag !== undefined) packet.tag = tag;
  return packet;
}

function tooLarge(bytes: number, max: number): GossipError {
  return new GossipError('ERR_TOO_LARGE', `v1: size ${bytes} exceeds the limit of ${max} bytes`);
}
