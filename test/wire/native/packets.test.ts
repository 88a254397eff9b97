/** Native packets: everything that a core can send survives a round trip, and invalid bytes are only ever rejected. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { GossipError } from '../../../src/base/errors.js';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { memberIdFromBytes } from '../../../src/base/member-id.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { snappy } from '../../../src/compressor/snappy.js';
import { BUNDLE } from '../../../src/protocol/broadcast/bundle.js';
import { ALL_PACKETS } from '../../../src/wire/native/gateway-packets.js';
import { LEAF_PACKETS } from '../../../src/wire/native/leaf-packets.js';
import { MEMBER_PACKETS } from '../../../src/wire/native/member-packets.js';
import { decodePacket, encodePacket } from '../../../src/wire/native/packet-codec.js';
import type { ByeWhy, MemberRecord, MemberUpdate, NativePacket, ReplyStatus } from '../../../src/wire/packet.js';
import { Wire } from '../../../src/wire/wire.js';
import { tries } from '../../support/effort.js';

const codec = msgpack();
const full = { codec, compressBytesMin: 256, limits: DEFAULT_LIMITS, packets: MEMBER_PACKETS };
const env = { ...full, packets: ALL_PACKETS };
const wires = [new Wire(env, undefined), new Wire({ ...env, compressor: snappy() }, undefined)];

const id = fc.uint8Array({ minLength: 16, maxLength: 16 }).map((bytes) => memberIdFromBytes(bytes));
const u32 = fc.integer({ min: 0, max: 0xffffffff });
const time = fc.bigInt({ min: 0n, max: (1n << 64n) - 1n });
const text = fc.string({ unit: 'grapheme', maxLength: 40 });
/** No codec preserves `__proto__`; `test/support/contract/codec.ts` tests that. */
const key = text.filter((name) => name !== '__proto__');
const payload = fc.uint8Array({ maxLength: 600 });
const messageType = fc.integer({ min: 64, max: 0xffff });
const state = fc.constantFrom('alive' as const, 'suspect' as const, 'leaving' as const, 'dead' as const);
const value = fc.oneof(
  text,
  fc.integer(),
  fc.boolean(),
  fc.constant(null),
  fc.uint8Array({ maxLength: 20 }),
  fc.array(text),
);
const metadata = fc.dictionary(fc.string({ minLength: 1, maxLength: 8 }), value, { maxKeys: 5, noNullPrototype: true });

const record: fc.Arbitrary<MemberRecord> = fc
  .record({
    id,
    incarnation: time,
    state,
    dialect: fc.constantFrom('native' as const, 'v1' as const),
    bilingual: fc.boolean(),
    via: fc.option(id, { nil: undefined }),
    version: time,
    address: text,
    tags: fc.array(text, { maxLength: 5 }),
    cluster: fc.option(fc.record({ name: text.filter(Boolean), acceptUnnamed: fc.boolean() }), { nil: undefined }),
    compressor: fc.option(text.filter(Boolean), { nil: undefined }),
    tcpOnly: fc.constantFrom(true, undefined),
    revision: fc.constantFrom(2, 3, 1000, undefined),
    protocolVersion: u32,
    applicationVersion: text,
    metadataBytes: u32,
    metadata: fc.option(metadata, { nil: undefined }),
  })
  .map(({ metadata, ...rest }) => {
    if (!metadata) return rest;
    const empty = Object.keys(metadata).length === 0;
    return { ...rest, metadata, metadataBytes: empty ? 0 : codec.encode(metadata).length };
  });
const news: fc.Arbitrary<MemberUpdate[]> = fc.array(
  fc.oneof(
    record.map((record): MemberUpdate => ({ kind: 'record', record })),
    fc.record({ kind: fc.constant('state' as const), id, incarnation: time, state, by: id }),
    fc.record({
      kind: fc.constant('change' as const),
      id,
      from: time,
      version: time,
      set: fc.dictionary(key, fc.oneof(text, fc.integer(), fc.boolean()), { minKeys: 1, noNullPrototype: true }),
      deleted: fc.array(text, { maxLength: 5 }),
    }),
  ),
  { maxLength: 8 },
);

const extensions = fc.record({ idInUseAt: text }, { requiredKeys: [] });
const terms = fc.record({
  messages: u32,
  bytes: u32,
  payloadBytesMax: u32,
  metadataBytesMax: u32,
  payloadOption: text,
  frameBytesMax: u32,
  burst: fc.record({ messages: u32, bytes: u32 }),
});
const leafExtensions = fc.record({ terms }, { requiredKeys: [] });
const type = <T extends NativePacket['type']>(name: T) => fc.constant(name);
// Few origins, so that consecutive messages often share one.
const name = { origin: fc.oneof(id, fc.constantFrom(...(await fc.sample(id, { numRuns: 2 })))), messageId: time };
const hops = fc.nat(255);
const broadcast = { ...name, messageType, hops, reliable: fc.boolean(), tag: text, payload };
const gossiped = { ...broadcast, messageType: fc.oneof(messageType, fc.constant(BUNDLE)) };
const addressed = { from: id, to: id, messageId: time, messageType, payload };
const counter = fc.oneof(fc.nat(300), fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }));
const optional = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined });
const piece = {
  lane: fc.nat(255),
  route: optional(fc.record({ from: id, to: id })),
  messageId: time,
  total: u32,
  payload,
};
const segment = fc.oneof(
  fc.record({ ...piece, kind: fc.constantFrom('message' as const, 'request' as const), code: messageType }),
  fc.record({ ...piece, kind: fc.constant('reply' as const), code: fc.constant('failed' as const) }),
  fc.record({
    ...piece,
    kind: fc.constantFrom('more' as const, 'void' as const, 'skip' as const),
    code: fc.constant(0),
  }),
);
const batch = fc.record({
  stream: time,
  seq: counter,
  round: u32,
  opening: optional(time),
  urgent: fc.boolean(),
  segments: fc.array(segment, { maxLength: 4 }),
});
const streamAck = fc.record({
  stream: time,
  status: fc.constantFrom('ok' as const, 'missing' as const, 'unknown' as const, 'refused' as const),
  next: counter,
  round: u32,
  handled: u32,
  credits: fc.array(fc.record({ lane: fc.nat(255), consumed: counter }), { maxLength: 4 }),
});
const packet: fc.Arbitrary<NativePacket> = fc.oneof(
  fc.record({ type: type('stream'), from: id, receiver: id, ack: optional(streamAck), batch: optional(batch) }),
  fc.record({ type: type('ping'), seq: u32, from: id, news }),
  fc.record({ type: type('ack'), seq: u32, from: id, news }),
  fc.record({ type: type('ping-req'), seq: u32, from: id, target: id, dial: fc.boolean() }),
  fc.record({ type: type('nack'), seq: u32, from: id, refused: fc.boolean() }),
  fc.record({ type: type('news'), from: id, news }),
  fc.record({ type: type('join'), seq: u32, from: id, record, extensions }),
  fc.record({
    type: type('join-reply'),
    seq: u32,
    from: id,
    accepted: fc.boolean(),
    reason: text,
    verify: u32,
    record,
    extensions,
  }),
  fc.record({ type: type('digest'), from: id, fingerprints: fc.array(u32, { maxLength: 256 }) }),
  fc.record({
    type: type('summary'),
    from: id,
    parts: u32,
    of: fc.array(u32, { maxLength: 256 }),
    members: fc.array(fc.record({ id, incarnation: time, state, version: time }), { maxLength: 50 }),
    more: fc.boolean(),
  }),
  fc.record({
    type: type('state'),
    from: id,
    records: fc.array(record, { maxLength: 20 }),
    last: fc.boolean(),
    whole: fc.boolean(),
  }),
  fc.record({ type: type('pull'), from: id, ids: fc.array(id, { maxLength: 50 }) }),
  fc.record({ type: type('message'), ...addressed }),
  fc.record({ type: type('request'), ...addressed }),
  fc.record({
    type: type('reply'),
    from: id,
    to: id,
    messageId: time,
    status: fc.constantFrom<ReplyStatus[]>('ok', 'no-handler', 'failed', 'unreachable', 'refused'),
    payload,
  }),
  fc.record({ type: type('native-only'), from: id }),
  fc.record({ type: type('neighbour'), from: id, on: fc.boolean() }),
  fc.record({ type: type('ihave'), from: id, messages: fc.array(fc.record({ ...name, hops }), { maxLength: 50 }) }),
  fc.record({ type: type('graft'), from: id, messages: fc.array(fc.record(name), { maxLength: 50 }) }),
  fc.record({ type: type('prune'), from: id }),
  fc.record({
    type: type('relay'),
    from: id,
    offset: u32,
    total: u32,
    messages: fc.array(fc.record({ ...gossiped, previous: time }), { maxLength: 5 }),
  }),
  fc.record({
    type: type('spread'),
    from: id,
    audience: u32,
    messages: fc.array(fc.record({ ...gossiped, previous: time }), { maxLength: 5 }),
  }),
  fc.record({ type: type('receipt'), from: id, isRequest: fc.boolean(), number: u32, packets: u32 }),
  fc.record({
    type: type('heads'),
    from: id,
    kind: fc.constantFrom('request' as const, 'response' as const, 'early' as const),
    incarnation: time,
    messages: fc.array(fc.record(name), { maxLength: 50 }),
  }),
  fc.record({ type: type('ended'), from: id, id, address: fc.string() }),
  fc.record({ type: type('gone'), from: id, messages: fc.array(fc.record(name), { maxLength: 50 }) }),
  fc.record({ type: type('direct'), from: id, isBare: fc.boolean(), frames: fc.uint8Array({ maxLength: 200 }) }),
  fc.record({ type: type('gap'), from: id, origin: id }),
  fc.record({ type: type('broadcast'), from: id, ...broadcast }),
  fc.record({
    type: type('attach'),
    from: id,
    // On the wire this field names the leaf's codec.
    record: record.map((one) => ({ ...one, address: '', revision: 2 })),
    hidden: fc.boolean(),
    fingerprint: u32,
    members: u32,
    proof: fc.uint8Array({ maxLength: 16 }),
    ticket: text,
    extensions: leafExtensions,
  }),
  fc.record({ type: type('welcome'), from: id, pingIntervalMs: u32, record, extensions: leafExtensions }),
  fc.record({
    type: type('bye'),
    from: id,
    why: fc.constantFrom<ByeWhy[]>('refused', 'moved', 'closing', 'slow', 'abusive', 'left'),
    reason: text,
  }),
  fc.record({ type: type('hidden'), from: id, hidden: fc.boolean() }),
  fc.record({ type: type('forgotten'), from: id, ids: fc.array(id, { maxLength: 50 }) }),
  fc.record({ type: type('taken'), from: id, count: u32 }),
);

/** Decodes; anything but a packet or a GossipError fails the test. */
function decode(bytes: Uint8Array): NativePacket | undefined {
  try {
    return decodePacket(bytes, env);
  } catch (error) {
    if (!(error instanceof GossipError)) throw error;
    return undefined;
  }
}

test('every packet survives a round trip, compressed or not', async () => {
  await fc.assert(
    fc.property(packet, (one) => {
      for (const wire of wires) {
        const frame = wire.encode({ ...one, compress: true }, false) as Uint8Array;
        expect(wire.decode(frame, false)).toEqual(one);
      }
    }),
    { numRuns: tries(1000) },
  );
});

test('detects truncation and padding, except in trailing payloads', async () => {
  await fc.assert(
    fc.property(packet, fc.double({ min: 0, max: 0.999, noNaN: true }), (one, part) => {
      const bytes = encodePacket(one, env);
      const cut = bytes.subarray(0, Math.floor(bytes.length * part));
      const short = decode(cut);
      const open = 'payload' in one || one.type === 'ping' || one.type === 'ack' || one.type === 'news';
      if (!open) expect(short).toBeUndefined();
      const longer = new Uint8Array(bytes.length + 1);
      longer.set(bytes);
      if (!('payload' in one)) {
        const read = decode(longer);
        // A ping without updates may be followed by a count of zero.
        if (read) expect(read).toEqual(one);
      }
    }),
    { numRuns: 500 },
  );
});

test('arbitrary bytes of any type decode or are rejected', async () => {
  await fc.assert(
    fc.property(fc.nat(25), fc.uint8Array({ maxLength: 300, size: 'max' }), (first, rest) => {
      decode(Uint8Array.of(first, ...rest));
    }),
    { numRuns: tries(5000) },
  );
});

test('a corrupted packet is rejected or can be re-encoded', async () => {
  await fc.assert(
    fc.property(packet, fc.nat(), fc.nat(255), (one, at, byte) => {
      const bytes = encodePacket(one, env);
      bytes[at % bytes.length] = byte;
      const read = decode(bytes);
      if (!read) return;
      // Metadata may arrive in a longer encoding than ours. Once we have re-encoded it, it is stable.
      const ours = decode(encodePacket(read, env));
      expect(ours?.type).toBe(read.type);
      if (ours) expect(decode(encodePacket(ours, env))).toEqual(ours);
    }),
    { numRuns: tries(2000) },
  );
});

test("members and leaves reject each other's own packet types", () => {
  const bye: NativePacket = { type: 'bye', from: memberIdFromBytes(new Uint8Array(16)), why: 'moved', reason: '' };
  expect(decodePacket(encodePacket(bye, env), env)).toEqual(bye);
  expect(() => decodePacket(encodePacket(bye, env), full)).toThrow('type 34');
  const prune: NativePacket = { type: 'prune', from: bye.from };
  expect(decodePacket(encodePacket(prune, env), full)).toEqual(prune);
  expect(() => decodePacket(encodePacket(prune, env), { ...full, packets: LEAF_PACKETS })).toThrow('type 26');
});

test('skips unknown extensions and bytes after known values', () => {
  const from = memberIdFromBytes(new Uint8Array(16));
  const told = { incarnation: 1n, version: 1n, address: 'm', tags: [], protocolVersion: 1, applicationVersion: '' };
  const own = { id: from, state: 'alive', dialect: 'native', bilingual: false, via: undefined, ...told } as const;
  const join: NativePacket = { type: 'join', seq: 1, from, record: { ...own, metadata: {}, metadataBytes: 0 } };
  const bytes = encodePacket(join, env);
  const text = (value: string) => [value.length, ...new TextEncoder().encode(value)];
  const later = [
    2,
    ...text('of a later version'),
    ...text('anything'),
    ...text('idInUseAt'),
    6,
    ...text('m2'),
    1,
    2,
    3,
  ];
  expect(decodePacket(Uint8Array.of(...bytes, ...later), env)).toEqual({ ...join, extensions: { idInUseAt: 'm2' } });
  // A sender that does not announce support for extensions may not send any.
  bytes[bytes.indexOf(0b0100_1000)] = 0b0000_1000;
  expect(decodePacket(bytes, env)).toEqual({ ...join, extensions: undefined });
  expect(() => decodePacket(Uint8Array.of(...bytes, ...later), env)).toThrow('after a join');
});

test('rejects an impossible count before allocating anything', () => {
  const most = [0xff, 0xff, 0xff, 0xff, 0x0f];
  const from = new Uint8Array(16);
  for (const [name, type, head] of [
    ['news', 2, []],
    ['state', 3, [0, 0]],
    ['pull', 4, []],
    ['ihave', 24, []],
    ['graft', 25, []],
    ['relay', 29, [0, 0]],
    ['gone', 31, []],
    ['spread', 65, [0, 0, 0, 0]],
  ] as const) {
    const bytes = Uint8Array.of(type, ...from, ...head, ...most, ...new Uint8Array(200));
    expect(() => decodePacket(bytes, env), name).toThrow(/exceeds the limit/);
  }
});
