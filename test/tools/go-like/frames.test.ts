/**
 * The model of a Go peer must encode each golden vector to the Go library's exact bytes, and decode those bytes to the
 * original value.
 */
import { describe, expect, test } from 'vitest';
import { decodeFrame, encodeFrame, type Format, type GoPacket } from '../../../tools/go-like/frame.js';
import { json } from '../../../tools/go-like/json.js';
import { hashicorp, shamaton, vmihailenco } from '../../../tools/go-like/msgpack.js';
import { type GoCodec, type GoType, Struct, Typed } from '../../../tools/go-like/values.js';
import { messageOf, vectors } from '../../support/go-vectors.js';

const codecs: Record<string, GoCodec> = {
  'shamaton-msgpack': shamaton(),
  'vmihailenco-msgpack': vmihailenco(),
  'hashicorp-msgpack': hashicorp(),
  json: json(),
};

/** The Go types of the metadata in the golden frames, by its keys. */
const TYPES: Record<string, GoType> = { i: 'int', u: 'uint', i32: 'int32', u32: 'uint32', f32: 'float32' };

/** The value that the library was given; Go writes maps in any order, so `order` is that of the golden bytes. */
function given(value: unknown, order: unknown, key = ''): unknown {
  if (typeof value === 'string' && /^\d{16,}$/.test(value)) return BigInt(value);
  if (typeof value === 'number' && TYPES[key]) return new Typed(TYPES[key], value);
  if (key === 'list' && Array.isArray(value)) return ['a', new Typed('int', 1), true];
  if (key === 'raw') return Buffer.from(value as string, 'base64');
  if (Array.isArray(value) || typeof value !== 'object' || value === null) return value;
  const keys = Object.keys(order as object);
  const fields = value as Record<string, unknown>;
  expect([...keys].sort()).toEqual(Object.keys(fields).sort());
  return Object.fromEntries(keys.map((name) => [name, given(fields[name], (order as typeof fields)[name], name)]));
}

/** The value as it arrives, without Go types and widths. Old msgpack does not distinguish text from bytes. */
function arrived(value: unknown): unknown {
  if (value instanceof Typed) return arrived(value.value);
  if (value instanceof Uint8Array) return Buffer.from(value).toString('latin1');
  if (typeof value === 'string') return Buffer.from(value).toString('latin1');
  if (Array.isArray(value)) return value.map(arrived);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, arrived(item)]));
}

/** Go reads the numbers of JSON metadata as `float64`. */
function rounded(said: unknown): unknown {
  const { metadata } = (said ?? {}) as { metadata?: object };
  if (!metadata) return said;
  const values = Object.entries(metadata).map(([key, value]) => [
    key,
    typeof value === 'bigint' ? Number(value) : value,
  ]);
  return { ...(said as object), metadata: Object.fromEntries(values) };
}

describe.each(Object.keys(codecs))('%s', (name) => {
  const codec = codecs[name] as GoCodec;
  const own = vectors.filter((vector) => vector.codec === name);

  test('there are 22 golden frames', () => expect(own).toHaveLength(22));

  test.each(own.map((vector) => [vector.name, vector] as const))('%s', (_name, vector) => {
    const golden = Buffer.from(vector.frameHex, 'hex');
    const bytes = Buffer.from(vector.payloadHex, 'hex');
    const message = messageOf(vector)?.struct;
    const decoded = codec.decode(bytes);

    // The message, built from the vector alone …
    let said: unknown;
    let payload: Buffer;
    if (message) {
      said = message.read(vector.payload, codec);
      const { metadata } = (said ?? {}) as { metadata?: unknown };
      if (metadata) Object.assign(said as object, { metadata: given(metadata, (decoded as { md: unknown }).md) });
      payload = message.encode(said, codec);
    } else {
      said = given(vector.payload, decoded);
      const struct = vector.name === 'user-struct-tagged';
      payload = codec.encode(
        struct
          ? new Struct(
              Object.entries(vector.payload as object).map(([key]) => [key, (said as Record<string, unknown>)[key]]),
            )
          : said,
      );
    }
    const { type, senderId, targetId, tag, ttl, replyExpected = false } = vector;
    const packet: GoPacket = {
      type,
      senderId,
      targetId,
      tag,
      messageId: BigInt(vector.messageId),
      ttl,
      replyExpected,
      payload,
    };
    const format: Format = {
      codec,
      compressFrom: vector.compressor ? 256 : undefined,
      key: vector.keyHex ? Buffer.from(vector.keyHex, 'hex') : undefined,
    };
    // … encodes to the golden frame, given the nonce that Go used.
    expect(payload.toString('hex')).toBe(vector.payloadHex);
    expect(encodeFrame(packet, format, golden.subarray(2, 14)).toString('hex')).toBe(vector.frameHex);

    const again = decodeFrame(golden, format);
    expect({ ...again, payload: Buffer.from(again.payload) }).toEqual({ ...packet, payload: bytes });
    const read = message ? message.decode(again.payload, codec) : codec.decode(again.payload);
    const shown = name === 'json' && vector.name === 'user-struct-tagged' ? vector.payload : said;
    expect(arrived(read)).toEqual(arrived(codec.rounds ? rounded(shown) : shown));
  });
});
