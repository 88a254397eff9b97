/** The Go library's wire format: its golden frames, round trips, and malformed frames. */

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { GossipError } from '../../../src/base/errors.js';
import { DEFAULT_LIMITS, type Limits } from '../../../src/base/limits.js';
import { memberIdFromBytes, memberIdToBytes, NOBODY } from '../../../src/base/member-id.js';
import { aesGcm as aesGcmWeb } from '../../../src/cipher/aes-gcm.js';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import { secretbox } from '../../../src/cipher/secretbox.js';
import type { Codec } from '../../../src/codec/codec.js';
import { json } from '../../../src/codec/json.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { msgpackRaw } from '../../../src/codec/msgpack-raw.js';
import { deflate } from '../../../src/compressor/deflate.js';
import { snappy } from '../../../src/compressor/snappy.js';
import type { NativeEnv } from '../../../src/wire/env.js';
import { MEMBER_PACKETS } from '../../../src/wire/native/member-packets.js';
import { decodeV1Frame, encodeV1Frame } from '../../../src/wire/v1/frame.js';
import { V1_STATES, type V1Message, type V1Packet } from '../../../src/wire/v1/packet.js';
import { shamaton } from '../../../tools/go-like/msgpack.js';
import { tries } from '../../support/effort.js';
import { messageOf, type Vector, vectors } from '../../support/go-vectors.js';

const hex = (digits: string) => Uint8Array.from(Buffer.from(digits, 'hex'));
const toHex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');
const CODECS: Record<string, () => Codec> = {
  'shamaton-msgpack': msgpack,
  'vmihailenco-msgpack': msgpack,
  'hashicorp-msgpack': msgpackRaw,
  json,
};
const envOf = (codec: Codec, rest: Partial<NativeEnv> = {}): NativeEnv => ({
  codec,
  compressBytesMin: 256,
  packets: MEMBER_PACKETS,
  limits: DEFAULT_LIMITS,
  ...rest,
});

/** The message that a vector's `payload` describes, built without our decoder. */
function expectedMessage(vector: Vector): V1Message {
  const own = (value: unknown): unknown => {
    if (typeof value === 'string' && /^\d{16,}$/.test(value)) return BigInt(value);
    if (Array.isArray(value)) return value.map(own);
    if (typeof value !== 'object' || value === null) return value;
    return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, own(item)]));
  };
  const message = messageOf(vector);
  if (!message) return vector.type === 2 ? { kind: 'leave' } : { kind: 'data', payload: hex(vector.payloadHex) };
  const { kind, struct } = message;
  const said = struct.read(own(vector.payload), shamaton());
  if (kind === 'push-pull') return { kind, entries: (said ?? []) as [] };
  const nodes = kind === 'join-reply' && { nodes: (said as { nodes: unknown }).nodes ?? [] };
  return { kind, ...(said as object), ...nodes } as V1Message;
}

function envOfVector(vector: Vector): NativeEnv {
  return envOf((CODECS[vector.codec] as () => Codec)(), {
    ...(vector.compressor ? { compressor: snappy() } : {}),
    ...(vector.keyHex ? { cipher: aesGcm([hex(vector.keyHex)]) } : {}),
  });
}

describe("the Go library's frames", () => {
  test('there are 88 of them, 22 for each codec', () => {
    expect(vectors.length).toBe(88);
    for (const codec of Object.keys(CODECS)) expect(vectors.filter((one) => one.codec === codec).length).toBe(22);
  });

  test.each(vectors.map((vector) => [vector.codec, vector.name, vector] as const))(
    '%s: %s',
    (_codec, _name, vector) => {
      const env = envOfVector(vector);
      const options = { plain: false, ...messageOf(vector)?.options };
      const packet = decodeV1Frame(hex(vector.frameHex), env, options) as V1Packet;
      expect(packet).toEqual({
        dialect: 'v1',
        type: vector.type,
        senderId: vector.senderId,
        ...(vector.targetId === undefined ? {} : { targetId: vector.targetId }),
        ...(vector.tag === undefined ? {} : { tag: vector.tag }),
        messageId: BigInt(vector.messageId),
        ttl: vector.ttl,
        replyExpected: vector.replyExpected ?? false,
        message: expectedMessage(vector),
      });

      const again = encodeV1Frame(packet, env, options) as Uint8Array;
      expect(decodeV1Frame(again, env, options)).toEqual(packet);
    },
  );

  test('data payloads decode to their original values', () => {
    for (const vector of vectors.filter((one) => one.type >= 64)) {
      const env = envOfVector(vector);
      const { message } = decodeV1Frame(hex(vector.frameHex), env, { plain: false }) as V1Packet;
      const value = env.codec.decode((message as { payload: Uint8Array }).payload);
      const raw = (value as { raw?: unknown } | null)?.raw;
      const shown =
        raw instanceof Uint8Array ? { ...(value as object), raw: Buffer.from(raw).toString('base64') } : value;
      expect(typeof shown === 'bigint' ? String(shown) : shown).toEqual(vector.payload);
    }
  });

  test('encodes like shamaton, except nil lists and 32-bit floats', () => {
    const differing = vectors
      .filter((vector) => vector.codec === 'shamaton-msgpack' && !vector.keyHex && !vector.compressor)
      .filter((vector) => {
        const env = envOfVector(vector);
        const options = { plain: false, ...messageOf(vector)?.options };
        const packet = decodeV1Frame(hex(vector.frameHex), env, options) as V1Packet;
        return Buffer.from(encodeV1Frame(packet, env, options) as Uint8Array).toString('hex') !== vector.frameHex;
      });
    expect(differing.map(({ name }) => name)).toEqual(['push-pull-nil', 'metadata-update']);
  });
});

const ID = '01960f9b-72ca-7a51-9efa-47c12f42a138';
const OTHER = '0199a1b2-c3d4-7e5f-8a9b-0c1d2e3f4a5b';
/** Each of its 16 bytes is ASCII, which the raw codec takes for a string. */
const ASCII = '41424344-4546-4748-494a-4b4c4d4e4f50';

const header = {
  dialect: 'v1' as const,
  senderId: ID,
  messageId: 59_080_778_570_848_261n,
  ttl: 4,
  replyExpected: false,
};
const pingPacket: V1Packet = {
  ...header,
  type: 5,
  targetId: OTHER,
  replyExpected: true,
  message: { kind: 'ping', id: ASCII, address: '127.0.0.1:8001' },
};

/** The outcome of a call, whether it throws, rejects or succeeds. */
async function codeOf(call: () => unknown): Promise<unknown> {
  try {
    return await call();
  } catch (error) {
    return error instanceof GossipError ? error.code : error;
  }
}

const idBytes = fc.uint8Array({ minLength: 16, maxLength: 16 });
const id = fc.oneof(
  idBytes.map((bytes) => memberIdFromBytes(bytes)),
  fc.constantFrom(NOBODY, ASCII),
);
const u64 = fc.bigInt(0n, 2n ** 64n - 1n);
const text = fc.string({ unit: 'grapheme', maxLength: 40 });
const state = fc.constantFrom(...V1_STATES);
const tags = fc.array(text, { maxLength: 5 });
const metadata = fc.dictionary(
  text.filter((key) => key !== '__proto__'),
  fc.oneof(text, fc.maxSafeInteger(), fc.boolean(), fc.constant(null), fc.bigInt(2n ** 53n, 2n ** 64n - 1n)),
  { maxKeys: 6, noNullPrototype: true },
);
const about = { metadataTime: u64, metadata };
/** Fields, with `iso` or without. */
const isoOr = <T extends object>(fields: { [Name in keyof T]: fc.Arbitrary<T[Name]> }) =>
  fc.record({ ...fields, iso: fc.nat(0xffff) }, { requiredKeys: Object.keys(fields) as never, noNullPrototype: true });
const of = (type: number, replyTo: number | undefined, kind: V1Message['kind'], fields: fc.Arbitrary<object>) =>
  fc.record({
    type: fc.constant(type),
    replyTo: fc.constant(replyTo),
    message: fields.map((said) => ({ kind, ...said })),
  });
const joining = { protocolVersion: fc.nat(0xffff), applicationVersion: text, state, tags, ...about };
const nodes = fc.array(isoOr({ id, address: text, tags }), { maxLength: 5 });
const entries = fc.record({ entries: fc.array(isoOr({ id, address: text, state, stateTime: u64 }), { maxLength: 5 }) });
const data = fc.record({ payload: fc.uint8Array({ maxLength: 600 }) });
/** Each message with the type and the `replyTo` it travels with. */
const messages = fc.oneof(
  of(1, undefined, 'join', isoOr({ id, address: text, ...joining })),
  of(0, 1, 'join-reply', isoOr({ accepted: fc.boolean(), reason: text, id, address: text, tags, ...about, nodes })),
  of(3, undefined, 'push-pull', entries),
  of(0, 3, 'push-pull', entries),
  of(4, undefined, 'metadata', fc.record({ ...about, state })),
  of(5, undefined, 'ping', fc.record({ id, address: text })),
  of(0, 5, 'pong', fc.record({ id, address: text, ...about, state })),
  of(2, undefined, 'leave', fc.constant({})),
  fc.integer({ min: 64, max: 0xffff }).chain((type) => of(type, undefined, 'data', data)),
  fc.integer({ min: 64, max: 0xffff }).chain((type) => of(0, type, 'data', data)),
);

const packets = fc
  .tuple(
    messages,
    fc.record({ senderId: id, messageId: u64, ttl: fc.nat(255), replyExpected: fc.boolean() }),
    fc.option(id, { nil: undefined }),
    fc.option(text, { nil: undefined }),
  )
  .map(([{ type, replyTo, message }, rest, targetId, tag]) => ({
    replyTo,
    packet: {
      dialect: 'v1' as const,
      type,
      ...rest,
      ...(targetId === undefined ? {} : { targetId }),
      ...(tag === undefined ? {} : { tag }),
      message: message as V1Message,
    } satisfies V1Packet,
  }));

/** Custom codecs with the name of ours: one writes another format, and the other differs in a single place. */
const namesake: Codec = { ...json(), name: 'msgpack' };
const almost: Codec = {
  name: 'msgpack',
  encode: (value) =>
    msgpack().encode((value as { ttl?: number } | null)?.ttl === undefined ? value : { ...(value as object), z: 1 }),
  decode: msgpack().decode,
};

const key = new Uint8Array(32).fill(7);
const envs: [string, NativeEnv][] = [
  ['msgpack', envOf(msgpack())],
  ['msgpack, aes-gcm, snappy', envOf(msgpack(), { cipher: aesGcm([key]), compressor: snappy() })],
  ['msgpack-raw, secretbox, deflate', envOf(msgpackRaw(), { cipher: secretbox([key]), compressor: deflate() })],
  [
    'json, aes-gcm, snappy from the first byte',
    envOf(json(), { cipher: aesGcm([key]), compressor: snappy(), compressBytesMin: 0 }),
  ],
  ['json', envOf(json())],
  ['another codec with the name of msgpack', envOf(namesake)],
];

describe.each(envs)('%s', (_name, env) => {
  test('decode(encode(packet)) is the packet', async () => {
    await fc.assert(
      fc.property(packets, fc.boolean(), ({ packet, replyTo }, plain) => {
        const frame = encodeV1Frame(packet, env, { plain }) as Uint8Array;
        expect(decodeV1Frame(frame, env, { plain, ...(replyTo === undefined ? {} : { replyTo }) })).toEqual(packet);
      }),
      { numRuns: 300 },
    );
  });
});

test('uses the header fast path only for identical bytes', async () => {
  const generic = (packet: V1Packet, { codec }: NativeEnv) => {
    const bytes = (of: string | undefined) => of && memberIdToBytes(of);
    const { type, senderId, targetId, tag, messageId, ttl } = packet;
    return codec.encode({ mt: type, si: bytes(senderId), ti: bytes(targetId), tag, mi: messageId, ttl });
  };
  const [own, foreign] = [envOf(msgpack()), envOf(almost)];
  await fc.assert(
    fc.property(packets, ({ packet }) => {
      for (const env of [own, foreign]) {
        const frame = encodeV1Frame(packet, env, { plain: true }) as Uint8Array;
        const header = generic(packet, env);
        expect(toHex(frame.subarray(2, 2 + header.length))).toBe(toHex(header));
      }
    }),
    {
      numRuns: tries(1_000),
      examples: [[{ replyTo: undefined, packet: { ...pingPacket, tag: 'half a pair: \ud83d' } }]],
    },
  );
});

describe('frames', () => {
  const env = envOf(msgpack());
  const frame = encodeV1Frame(pingPacket, env, { plain: false }) as Uint8Array;
  const decode = (bytes: Uint8Array, from = env, options = {}) =>
    codeOf(() => decodeV1Frame(bytes, from, { plain: false, ...options }));
  /** A frame around any header and payload value. */
  const crafted = (head: unknown, payload: Uint8Array | unknown, codec = env.codec, flags = 0) => {
    const headerBytes = codec.encode(head);
    const payloadBytes = payload instanceof Uint8Array ? payload : codec.encode(payload);
    const first = headerBytes.length | flags;
    return Uint8Array.from([first & 0xff, first >> 8, ...headerBytes, ...payloadBytes]);
  };
  const bytesOf = (member: string) => memberIdToBytes(member);
  const goodHeader = { mt: 5, si: bytesOf(ID), mi: 1n, ttl: 1 };
  const goodPing = { sid: bytesOf(ID), addr: 'a:1' };

  test('accepts the unmodified frame that these tests alter', async () => {
    expect(await decode(crafted(goodHeader, goodPing))).toMatchObject({ message: { kind: 'ping', id: ID } });
  });

  test('rejects a frame truncated at any point', async () => {
    for (let end = 0; end < frame.length; end++) {
      expect(await decode(frame.subarray(0, end)), `${end} bytes`).toMatch(/^ERR_(FRAME|CODEC)$/);
    }
  });

  test('rejects a header length below 30', async () => {
    for (let length = 0; length < 30; length++) {
      const copy = frame.slice();
      copy[0] = length;
      copy[1] = 0;
      expect(await decode(copy)).toBe('ERR_FRAME');
    }
  });

  test('rejects oversized frames and payloads in both directions', async () => {
    const small = envOf(msgpack(), { limits: { ...DEFAULT_LIMITS, frameBytesMax: frame.length - 1 } });
    expect(await decode(frame, small)).toBe('ERR_TOO_LARGE');
    expect(await codeOf(() => encodeV1Frame(pingPacket, small, { plain: false }))).toBe('ERR_TOO_LARGE');
    const sealed = envOf(msgpack(), {
      ...small,
      limits: { ...DEFAULT_LIMITS, frameBytesMax: frame.length + 1 },
      cipher: aesGcm([key]),
    });
    expect(await codeOf(() => encodeV1Frame(pingPacket, sealed, { plain: false }))).toBe('ERR_TOO_LARGE');

    const zeros = new Uint8Array(5 * 1024 * 1024);
    const compressing = envOf(msgpack(), { compressor: snappy() });
    const bulk: V1Packet = { ...header, type: 128, message: { kind: 'data', payload: zeros } };
    expect(await codeOf(() => encodeV1Frame(bulk, compressing, { plain: false }))).toBe('ERR_TOO_LARGE');
    const bomb = crafted({ ...goodHeader, mt: 128 }, snappy().compress(zeros), env.codec, 0x8000);
    expect(await decode(bomb, compressing)).toBe('ERR_COMPRESSED');
    const long: V1Packet = { ...pingPacket, tag: 'x'.repeat(0x4000) };
    expect(await codeOf(() => encodeV1Frame(long, env, { plain: false }))).toBe('ERR_TOO_LARGE');
  });

  test('encrypts and compresses, except on a plain transport', async () => {
    const payload = new Uint8Array(1000);
    const data: V1Packet = { ...header, type: 128, message: { kind: 'data', payload } };
    const full = envOf(msgpack(), { cipher: aesGcm([key]), compressor: snappy() });
    const sealed = encodeV1Frame(data, full, { plain: false }) as Uint8Array;
    const plain = encodeV1Frame(data, full, { plain: true }) as Uint8Array;
    expect(sealed.length).toBeLessThan(200);
    expect(Buffer.from(plain).includes(Buffer.from(payload))).toBe(true);
    expect((plain[1] as number) & 0x80).toBe(0);
    expect(await decode(plain, full, { plain: true })).toEqual(data);
    expect(await decode(plain, full)).toBe('ERR_CIPHER');
    expect(await decode(sealed, full, { plain: true })).toMatch(/^ERR_/);
    expect(await decode(sealed, envOf(msgpack(), { cipher: aesGcm([new Uint8Array(32)]), compressor: snappy() }))).toBe(
      'ERR_CIPHER',
    );
    expect(await decode(sealed, envOf(msgpack(), { cipher: aesGcm([key]) }))).toBe('ERR_COMPRESSED');
    expect(await decode(sealed)).toMatch(/^ERR_/);
  });

  test('reads compressed plain frames from Go v0.20 and newer', async () => {
    const payload = new Uint8Array(1000);
    const full = envOf(msgpack(), { cipher: aesGcm([key]), compressor: snappy() });
    const compressed = crafted({ ...goodHeader, mt: 128 }, snappy().compress(payload), env.codec, 0x8000);
    expect(await decode(compressed, full, { plain: true })).toMatchObject({ message: { kind: 'data', payload } });
    expect(await decode(compressed, env, { plain: true })).toBe('ERR_COMPRESSED');
  });

  test('rejects a frame with the stream flag', async () => {
    expect(await decode(crafted(goodHeader, goodPing, env.codec, 0x2000))).toBe('ERR_FRAME');
    const longest: V1Packet = { ...pingPacket, tag: 'x'.repeat(0x2000) };
    expect(await codeOf(() => encodeV1Frame(longest, env, { plain: false }))).toBe('ERR_TOO_LARGE');
  });

  test('does not compress small or incompressible payloads', () => {
    const compressing = envOf(msgpack(), { compressor: snappy() });
    const flagOf = (payload: Uint8Array) => {
      const data: V1Packet = { ...header, type: 128, message: { kind: 'data', payload } };
      return ((encodeV1Frame(data, compressing, { plain: false }) as Uint8Array)[1] as number) & 0x80;
    };
    expect(flagOf(new Uint8Array(255))).toBe(0);
    expect(flagOf(new Uint8Array(256))).toBe(0x80);
    expect(flagOf(crypto.getRandomValues(new Uint8Array(1000)))).toBe(0);
  });

  test('returns a promise only with an asynchronous cipher', async () => {
    expect(encodeV1Frame(pingPacket, envOf(msgpack(), { cipher: aesGcm([key]) }), { plain: false })).toBeInstanceOf(
      Uint8Array,
    );
    const web = envOf(msgpack(), { cipher: aesGcmWeb([key]) });
    const sealing = encodeV1Frame(pingPacket, web, { plain: false });
    expect(sealing).toBeInstanceOf(Promise);
    const sealed = await sealing;
    expect(await decodeV1Frame(sealed, web, { plain: false })).toEqual(pingPacket);
    sealed[20] = (sealed[20] as number) ^ 1;
    const opening = decodeV1Frame(sealed, web, { plain: false });
    expect(opening).toBeInstanceOf(Promise);
    expect(await codeOf(() => opening)).toBe('ERR_CIPHER');
  });

  test("wraps a plug-in's exception in a GossipError", async () => {
    const boom = (): never => {
      throw new TypeError('boom');
    };
    const codec: Codec = { name: 'mine', encode: boom, decode: boom };
    expect(await codeOf(() => encodeV1Frame(pingPacket, envOf(codec), { plain: false }))).toBe('ERR_CODEC');
    expect(await decode(frame, envOf(codec))).toBe('ERR_CODEC');
    const compressor = { name: 'mine', compress: boom, decompress: boom };
    const failing = envOf(msgpack(), { compressor, compressBytesMin: 0 });
    expect(await codeOf(() => encodeV1Frame(pingPacket, failing, { plain: false }))).toBe('ERR_COMPRESSED');
    const flagged = frame.slice();
    flagged[1] = (flagged[1] as number) | 0x80;
    expect(await decode(flagged, failing)).toBe('ERR_COMPRESSED');
    for (const fail of [boom, async () => boom()]) {
      const cipher = { ...aesGcm([key]), seal: fail, open: fail };
      expect(await codeOf(() => encodeV1Frame(pingPacket, envOf(msgpack(), { cipher }), { plain: false }))).toBe(
        'ERR_CIPHER',
      );
      expect(await decode(frame, envOf(msgpack(), { cipher }))).toBe('ERR_CIPHER');
    }
  });

  test('requires the expected reply, and passes unsolicited ones on', async () => {
    const pong = vectors.find(({ name, codec }) => name === 'pong' && codec === 'shamaton-msgpack') as Vector;
    expect(await decode(hex(pong.frameHex))).toMatchObject({ type: 0, message: { kind: 'data' } });
    expect(await decode(frame, env, { replyTo: 5 })).toBe('ERR_PACKET');
    expect(await decode(hex(pong.frameHex), env, { replyTo: 1 })).toBe('ERR_PACKET');
    expect(await decode(hex(pong.frameHex), env, { replyTo: 200 })).toMatchObject({ message: { kind: 'data' } });
  });

  test('reserved types are refused', async () => {
    for (const mt of [6, 7, 63]) expect(await decode(crafted({ ...goodHeader, mt }, null))).toBe('ERR_PACKET');
    expect(await decode(crafted({ ...goodHeader, mt: 64 }, null))).toMatchObject({ message: { kind: 'data' } });
  });

  test('a header with a wrong field is refused', async () => {
    const wrong: [string, object][] = [
      ['no type', { mt: undefined }],
      ['a type above 16 bits', { mt: 65_536 }],
      ['a negative type', { mt: -1 }],
      ['a fraction as type', { mt: 5.5 }],
      ['a type as text', { mt: '5' }],
      ['no sender', { si: undefined }],
      ['a sender of 15 bytes', { si: new Uint8Array(15) }],
      ['a sender of 17 bytes', { si: new Uint8Array(17) }],
      ['a sender as text', { si: 'ABCDEFGHIJKLMNOP' }],
      ['a sender of 15 numbers', { si: Array(15).fill(1) }],
      ['a sender of 16 numbers, one above 255', { si: [...Array(15).fill(1), 256] }],
      ['a target of 15 bytes', { ti: new Uint8Array(15) }],
      ['a tag that is no string', { tag: 1 }],
      ['a message id that is negative', { mi: -1 }],
      ['a message id that is a float', { mi: 2 ** 60 }],
      ['no message id', { mi: undefined }],
      ['a ttl above 255', { ttl: 256 }],
      ['no ttl', { ttl: undefined }],
    ];
    for (const [what, change] of wrong) {
      // A filler keeps the header above the 30 bytes it must have.
      const head = { ...goodHeader, ...change, filler: 'x'.repeat(30) };
      expect(await decode(crafted(head, goodPing)), what).toBe('ERR_PACKET');
    }
    expect(await decode(crafted({ ...goodHeader, tag: 'x'.repeat(1025) }, goodPing))).toBe('ERR_TOO_LARGE');
    expect(await decode(crafted(Array(40).fill(1), goodPing))).toBe('ERR_PACKET');
    expect(await decode(crafted({ ...goodHeader, ti: null, tag: null, unknown: [1] }, goodPing))).toMatchObject({
      type: 5,
    });
    expect(await decode(crafted({ ...goodHeader, si: Array.from(bytesOf(ID)) }, goodPing))).toMatchObject({
      senderId: ID,
    });
  });

  test('rejects ids of 15 and 17 bytes everywhere', async () => {
    for (const codec of [msgpack(), msgpackRaw(), json()]) {
      const from = envOf(codec);
      const as = (bytes: Uint8Array) => (codec.name === 'json' ? Array.from(bytes) : bytes);
      const head = { ...goodHeader, si: as(bytesOf(ID)) };
      for (const fill of [0x41, 0xfe]) {
        for (const size of [0, 15, 17, 32]) {
          const bad = as(new Uint8Array(size).fill(fill));
          const good = as(new Uint8Array(16).fill(fill));
          const own = { addr: 'a:1', mdts: 1, md: {} };
          const payloads: [number, number | undefined, (of: unknown) => unknown][] = [
            [1, undefined, (of) => ({ id: of, ...own, pv: 1, av: '', s: 1 })],
            [0, 1, (of) => ({ acc: true, rr: '', id: of, ...own, nodes: [] })],
            [0, 1, (of) => ({ acc: true, rr: '', id: good, ...own, nodes: [{ id: of, addr: 'a:1' }] })],
            [3, undefined, (of) => [{ id: of, addr: 'a:1', s: 1, sct: 1 }]],
            [5, undefined, (of) => ({ sid: of, addr: 'a:1' })],
            [0, 5, (of) => ({ nid: of, ...own, state: 1 })],
          ];
          for (const [mt, replyTo, payload] of payloads) {
            const options = replyTo === undefined ? {} : { replyTo };
            const what = `${codec.name}, type ${mt}, ${size} bytes`;
            expect(await decode(crafted({ ...head, mt }, payload(good), codec), from, options), what).toMatchObject({
              type: mt,
            });
            expect(await decode(crafted({ ...head, mt }, payload(bad), codec), from, options), what).toBe('ERR_PACKET');
          }
        }
      }
    }
  });

  test('accepts nil, absent and unknown fields, and any width', async () => {
    const bare = { id: bytesOf(ID), addr: '', pv: 1, s: 1, mdts: 0, md: null, tags: null, av: null, extra: { a: [1] } };
    expect(await decode(crafted({ ...goodHeader, mt: 1 }, bare))).toMatchObject({
      message: { kind: 'join', applicationVersion: '', tags: [], metadata: {}, metadataTime: 0n },
    });
    const reply = { acc: true, id: bytesOf(ID), addr: 'a:1', mdts: 1, nodes: null };
    expect(await decode(crafted({ ...goodHeader, mt: 0 }, reply), env, { replyTo: 1 })).toMatchObject({
      message: { kind: 'join-reply', reason: '', nodes: [], metadata: {} },
    });
    for (const empty of [null, []]) {
      expect(await decode(crafted({ ...goodHeader, mt: 3 }, empty))).toMatchObject({ message: { entries: [] } });
    }
  });

  test('messages with a wrong field are refused', async () => {
    const join = { id: bytesOf(ID), addr: 'a:1', pv: 1, av: '', s: 1, mdts: 1, md: {} };
    const limit = (change: Partial<Limits>) => envOf(msgpack(), { limits: { ...DEFAULT_LIMITS, ...change } });
    const refused: [string, object, string, NativeEnv?][] = [
      ['state removed', { s: 5 }, 'ERR_PACKET'],
      ['state 255', { s: 255 }, 'ERR_PACKET'],
      ['no address', { addr: undefined }, 'ERR_PACKET'],
      ['address as bytes', { addr: new Uint8Array(3) }, 'ERR_PACKET'],
      ['address too long', { addr: 'x'.repeat(1025) }, 'ERR_TOO_LARGE'],
      ['address too long in UTF-8 only', { addr: '✓'.repeat(400) }, 'ERR_TOO_LARGE'],
      ['version above 16 bits', { pv: 65_536 }, 'ERR_PACKET'],
      ['metadata as a list', { md: [] }, 'ERR_PACKET'],
      ['metadata as text', { md: 'x' }, 'ERR_PACKET'],
      ['metadata as bytes', { md: new Uint8Array(2) }, 'ERR_PACKET'],
      ['metadata as a time', { md: new Date(0) }, 'ERR_PACKET'],
      ['metadata too large', { md: { a: 'x'.repeat(70_000) } }, 'ERR_TOO_LARGE'],
      ['tags as text', { tags: 'x' }, 'ERR_PACKET'],
      ['a tag that is a number', { tags: [1] }, 'ERR_PACKET'],
      ['too many tags', { tags: Array(65).fill('x') }, 'ERR_TOO_LARGE'],
      ['a tag too long', { tags: ['x'.repeat(1025)] }, 'ERR_TOO_LARGE'],
      ['iso that is no number', { iso: 'yes' }, 'ERR_PACKET'],
      ['iso that is negative', { iso: -1 }, 'ERR_PACKET'],
      ['a time that is negative', { mdts: -1 }, 'ERR_PACKET'],
      ['one tag too many for the limit', { tags: ['a', 'b'] }, 'ERR_TOO_LARGE', limit({ tagsMax: 1 })],
    ];
    for (const [what, change, code, from] of refused) {
      expect(await decode(crafted({ ...goodHeader, mt: 1 }, { ...join, ...change }), from ?? env), what).toBe(code);
    }
    expect(await decode(crafted({ ...goodHeader, mt: 1 }, { ...join, tags: Array(64).fill('x') }))).toMatchObject({
      type: 1,
    });
    expect(await decode(crafted({ ...goodHeader, mt: 1 }, { ...join, addr: 'x'.repeat(1024) }))).toMatchObject({
      type: 1,
    });
    // Large tags with small metadata: only the metadata counts toward the limit.
    const wide = { ...join, tags: Array(64).fill('x'.repeat(1024)), md: { a: 1 } };
    expect(await decode(crafted({ ...goodHeader, mt: 1 }, wide))).toMatchObject({ type: 1 });

    const entry = { id: bytesOf(ID), addr: 'a:1', s: 1, sct: 1 };
    const two = limit({ membersMax: 1 });
    expect(await decode(crafted({ ...goodHeader, mt: 3 }, [entry, entry]), two)).toMatchObject({ type: 3 });
    expect(await decode(crafted({ ...goodHeader, mt: 3 }, [entry, entry, entry]), two)).toBe('ERR_TOO_LARGE');
    for (const payload of [{}, 'x', [1], [null], [{ ...entry, s: 5 }]]) {
      expect(await decode(crafted({ ...goodHeader, mt: 3 }, payload))).toBe('ERR_PACKET');
    }
    for (const payload of [null, [], 'x', 1]) {
      for (const mt of [1, 4, 5]) expect(await decode(crafted({ ...goodHeader, mt }, payload))).toBe('ERR_PACKET');
    }
  });

  test('duplicate keys and too deep a payload are refused', async () => {
    const twice = hex('82 a461646472 a1 61 a461646472 a1 62'.replaceAll(' ', ''));
    expect(await decode(crafted({ ...goodHeader, mt: 5 }, twice))).toBe('ERR_CODEC');
    expect(await decode(crafted({ ...goodHeader, mt: 4 }, new Uint8Array(10_000).fill(0x91)))).toBe('ERR_CODEC');
  });

  test('passes any data payload through unchanged', async () => {
    for (const payload of [new Uint8Array(0), Uint8Array.of(0xc1), new Uint8Array(10_000).fill(0x91)]) {
      expect(await decode(crafted({ ...goodHeader, mt: 128 }, payload))).toMatchObject({ message: { payload } });
    }
  });
});
