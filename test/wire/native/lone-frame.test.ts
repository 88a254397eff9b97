/** The writer and reader of lone frames, against those of all packets. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { aesGcm } from '../../../src/cipher/aes-gcm.node.js';
import { uuidV7 } from '../../../src/cluster/uuid.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import type { NativeEnv } from '../../../src/wire/env.js';
import { decodeNativeFrame, encodeNativeFrame } from '../../../src/wire/native/frame.js';
import { LoneFrames } from '../../../src/wire/native/lone-frame.js';
import { MEMBER_PACKETS } from '../../../src/wire/native/member-packets.js';
import type { Segment, StreamPacket } from '../../../src/wire/packet.js';

const env: NativeEnv = { codec: msgpack(), compressBytesMin: 256, limits: DEFAULT_LIMITS, packets: MEMBER_PACKETS };
const ids = [uuidV7(), uuidV7(), uuidV7()] as const;

const id = fc.constantFrom(...ids);
const hlc = fc.bigInt(0n, 2n ** 64n - 1n);
const u32 = fc.oneof(fc.nat(200), fc.nat(2 ** 32 - 1));
const counter = fc.oneof(u32, fc.maxSafeNat());
const lane = fc.nat(255);
const sometimes = <T>(value: fc.Arbitrary<T>) => fc.oneof({ arbitrary: fc.constant(undefined), weight: 6 }, value);

const segments = fc
  .record({
    kind: fc.constantFrom('message', 'request', 'reply', 'message', 'request', 'reply', 'more', 'gap'),
    lane,
    route: sometimes(fc.record({ from: id, to: id })),
    messageId: fc.oneof(fc.constant(0n), hlc),
    type: fc.integer({ min: 64, max: 0xffff }),
    status: sometimes(fc.constant('failed' as const)),
    missing: sometimes(fc.nat(5)),
    payload: fc.uint8Array({ maxLength: 200, size: 'max' }),
  })
  .map(({ type, status = 'ok' as const, missing = 0, ...rest }): Segment => {
    const code = rest.kind === 'reply' ? status : rest.kind === 'message' || rest.kind === 'request' ? type : 0;
    return { ...rest, code, total: rest.payload.length + missing };
  });

const packets: fc.Arbitrary<StreamPacket> = fc.record({
  type: fc.constant('stream'),
  from: id,
  receiver: id,
  ack: fc.option(
    fc.record({
      stream: hlc,
      status: fc.constantFrom('ok', 'ok', 'ok', 'missing', 'unknown'),
      next: counter,
      round: u32,
      handled: u32,
      credits: fc.array(fc.record({ lane, consumed: counter }), { maxLength: 4 }),
    }),
    { nil: undefined },
  ),
  batch: fc.record({
    stream: hlc,
    seq: counter,
    round: u32,
    opening: sometimes(hlc),
    urgent: fc.boolean(),
    segments: fc.oneof({ arbitrary: segments.map((one) => [one]), weight: 6 }, fc.array(segments, { maxLength: 2 })),
  }),
});

const message = (bytes: number): StreamPacket => {
  const payload = new Uint8Array(bytes).fill(7);
  const segment: Segment = {
    kind: 'message',
    lane: 0,
    route: undefined,
    messageId: 0n,
    code: 200,
    total: bytes,
    payload,
  };
  const batch = { stream: 1n, seq: 1, round: 0, opening: undefined, urgent: false, segments: [segment] };
  return { type: 'stream', from: ids[0], receiver: ids[1], ack: undefined, batch };
};

function outcome(decode: () => unknown): unknown {
  try {
    return decode();
  } catch (error) {
    return String(error);
  }
}

test('writes the same bytes, and never changes them', async () => {
  const lone = new LoneFrames(env);
  const frames = (await fc.sample(packets, { numRuns: 600 })).flatMap((packet) => {
    const frame = lone.encode(packet) as Uint8Array | undefined;
    const general = encodeNativeFrame(packet, env) as Uint8Array;
    // The reader takes exactly the packets that the writer takes.
    expect(lone.read(general, 2)).toEqual(frame && packet);
    return frame ? [{ frame, general }] : [];
  });
  expect(frames.length).toBeGreaterThan(100);
  for (const { frame, general } of frames) expect(frame.join()).toBe(general.join());
});

test('accepts and rejects the same damaged frames', async () => {
  const lone = new LoneFrames(env);
  let accepted = 0;
  for (const packet of await fc.sample(
    packets.filter((one) => !!lone.encode(one)),
    { numRuns: 6 },
  )) {
    const whole = encodeNativeFrame(packet, env) as Uint8Array;
    const headBytes = whole.length - (packet.batch?.segments[0]?.total ?? 0);
    const damaged = [Uint8Array.of(...whole, 0)];
    for (let at = 34; at < headBytes; at++) {
      damaged.push(whole.slice(0, at));
      for (const byte of [0, 1, 2, 17, 0x7f, 0x80, 0xff]) damaged.push(whole.map((old, i) => (i === at ? byte : old)));
    }
    for (const frame of damaged) {
      const packet = lone.read(frame, 2);
      if (!packet) continue;
      accepted++;
      expect(packet).toEqual(outcome(() => decodeNativeFrame(frame, env)));
    }
    expect(outcome(() => lone.decode(whole.slice(0, -1)))).toMatch(/field length|truncated/);
  }
  expect(accepted).toBeGreaterThan(100);
});

test('encrypts as the general writer does', () => {
  const keyed = { ...env, cipher: aesGcm([new Uint8Array(32)]) };
  const lone = new LoneFrames(keyed);
  const packet = message(50);
  const frame = lone.encode(packet) as Uint8Array;
  expect(decodeNativeFrame(frame, keyed)).toEqual(packet);
  expect(lone.decode(encodeNativeFrame(packet, keyed) as Uint8Array)).toEqual(packet);
  expect(new Uint8Array(frame.buffer).join()).not.toContain('7,7,7,7,7,7,7,7');
  expect(() => lone.decode(encodeNativeFrame(packet, env) as Uint8Array)).toThrow(/cannot be decrypted/);
});

test('leaves compression and limits to the general code', () => {
  const lone = new LoneFrames({ ...env, limits: { ...DEFAULT_LIMITS, frameBytesMax: 1000 } });
  expect(lone.encode(message(50), true)).toBeDefined();
  expect(lone.encode(message(256), true)).toBeUndefined();
  expect(lone.encode(message(256))).toBeDefined();
  expect(lone.encode(message(1000))).toBeUndefined();
  expect(lone.takes(encodeNativeFrame(message(1000), env) as Uint8Array)).toBe(false);
});
