/** Packing and unpacking bundles of broadcasts, and rejecting malformed ones. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { BUNDLE, PART_BYTES, pack, unpack } from '../../../src/protocol/broadcast/bundle.js';
import type { Held } from '../../../src/protocol/broadcast/message-cache.js';
import type { Effect } from '../../../src/protocol/effect.js';
import type { Core } from '../../../src/protocol/member.js';
import { MEMBER_PACKETS } from '../../../src/wire/native/member-packets.js';
import { decodePacket, encodePacket } from '../../../src/wire/native/packet-codec.js';
import type { ChainedMessage, NativePacket } from '../../../src/wire/packet.js';
import { recordOf } from '../../support/fake-context.js';
import { hlcAt, idOf, oneCore } from '../../support/one-core.js';

const ENV = { codec: msgpack(), compressBytesMin: 256, limits: DEFAULT_LIMITS, packets: MEMBER_PACKETS };

/** A core that knows members 1 and 2. */
function coreOfThree(change: Parameters<typeof oneCore>[0] = {}): Core {
  const core = oneCore(change);
  for (const n of [1, 2]) core.members.merge(recordOf(n), idOf(n));
  core.handle({ type: 'tick' }, 10);
  return core;
}

function gossips(effects: readonly Effect[]): Extract<NativePacket, { type: 'relay' }>[] {
  return effects.flatMap((effect) => {
    const packet = effect.type === 'send' ? (effect.packet as NativePacket) : undefined;
    return packet?.type === 'relay' ? [packet] : [];
  });
}

const part = fc.record({
  messageType: fc.integer({ min: 64, max: 0xffff }),
  payload: fc.uint8Array({ maxLength: 300 }),
});

test('unpacks in order, and leaves a single message unbundled', async () => {
  await fc.assert(
    fc.property(fc.array(part, { minLength: 1, maxLength: 20 }), (parts) => {
      const packed = pack(parts);
      expect(packed.messageType === BUNDLE).toBe(parts.length > 1);
      expect(unpack(packed)).toEqual(parts);
      // It has its own buffer, so that the cache does not retain other data for a minute.
      expect(packed.payload.buffer.byteLength).toBe(packed.payload.length);
    }),
  );
});

test('rejects truncated bundles and reserved types', () => {
  const parts = [
    { messageType: 129, payload: new Uint8Array(300).fill(7) },
    { messageType: 0xffff, payload: new Uint8Array() },
  ];
  const { payload } = pack(parts);
  for (let length = 0; length < payload.length; length++) {
    const whole = length === PART_BYTES + 300;
    const cut = unpack({ messageType: BUNDLE, payload: payload.subarray(0, length) });
    expect(cut).toEqual(whole ? parts.slice(0, 1) : []);
  }
  // A reserved type, such as a nested bundle.
  for (const type of [BUNDLE, 63]) {
    expect(unpack({ messageType: BUNDLE, payload: Uint8Array.of(128, 0, 0, 0, type, 0, 0, 0) })).toEqual([]);
  }
});

test('counts a malformed bundle, and neither delivers nor relays it', () => {
  const core = coreOfThree();
  const hear = (payload: Uint8Array, nowMs: number) => {
    const rest = { previous: 0n, messageType: BUNDLE, hops: 0, reliable: false, tag: '', payload };
    const message: ChainedMessage = { origin: idOf(1), messageId: hlcAt(nowMs), ...rest };
    const packet = { type: 'relay', offset: 0, total: 0, from: idOf(1), messages: [message] } as const;
    const effects = core.handle({ type: 'packet', packet, source: { reliable: true } }, nowMs);
    return effects
      .map((effect) => (effect.type === 'send' ? effect.packet.type : effect.type))
      .filter((type) => type === 'message' || type === 'relay');
  };
  const { payload } = pack([1, 2].map((n) => ({ messageType: 128 + n, payload: Uint8Array.of(n) })));
  expect(hear(payload.subarray(1), 100)).toEqual([]);
  expect(core.counted('packetsMalformed')).toBe(1);
  expect(hear(payload, 200)).toEqual(['message', 'message', 'relay']);
  expect(core.counted('broadcastsDelivered')).toBe(2);
  expect(core.counted('packetsMalformed')).toBe(1);
});

test('bundles and packets respect a small frame limit', () => {
  const frameBytesMax = 16_384;
  const core = coreOfThree({ limits: { ...DEFAULT_LIMITS, frameBytesMax } });
  const packets: NativePacket[] = [];
  const nowMs = 100;
  const receipts: NativePacket[] = [];
  const emit = core.emit.bind(core);
  core.emit = (effect) => {
    if (effect.type === 'send' && effect.packet.type === 'receipt')
      receipts.push({ ...effect.packet, isRequest: false, from: idOf(1 + Number(effect.to[0] === 'm2')) });
    emit(effect);
  };
  for (let i = 0; i < 100; i++) {
    const message = { messageType: 128, payload: new Uint8Array(500), tag: '', reliable: false };
    packets.push(...gossips(core.handle({ type: 'broadcast', ...message }, nowMs)));
  }
  // Unbundled messages from another member.
  const messages = Array.from({ length: 1000 }, (_, i): ChainedMessage => {
    const rest = { previous: 0n, messageType: 128, hops: 0, reliable: false, tag: '', payload: Uint8Array.of(1) };
    return { origin: idOf(1 + (i % 2)), messageId: hlcAt(90) + BigInt(i), ...rest };
  });
  const packet = { type: 'relay', offset: 0, total: 0, from: idOf(1), messages } as const;
  packets.push(...gossips(core.handle({ type: 'packet', packet, source: { reliable: true } }, nowMs)));
  // This much data waits for a timer after its turn.
  packets.push(...gossips(core.handle({ type: 'turn-over' }, nowMs)));
  packets.push(...gossips(core.handle({ type: 'tick' }, nowMs + 1)));
  for (let ack = receipts.shift(); ack; ack = receipts.shift()) {
    packets.push(...gossips(core.handle({ type: 'packet', packet: ack, source: { reliable: true } }, nowMs + 1)));
  }
  // A bundle may travel in pieces, which each feed sends in order.
  const pieces = new Map<bigint, Uint8Array>();
  const parts = packets.flatMap((one) => {
    if (one.type !== 'relay') return [];
    if (one.total === 0) return one.messages.flatMap(unpack);
    const message = one.messages[0] as ChainedMessage;
    const payload = pieces.get(message.messageId) ?? new Uint8Array(one.total);
    pieces.set(message.messageId, payload);
    payload.set(message.payload, one.offset);
    return one.offset + message.payload.length === one.total ? unpack({ ...message, payload }) : [];
  });
  expect(new Set(parts.filter(({ payload }) => payload.length === 1)).size).toBe(1000);
  expect(parts.filter(({ payload }) => payload.length === 500)).toHaveLength(200);
  const sizes = packets.map((one) => encodePacket(one, ENV).length);
  expect(Math.max(...sizes)).toBeLessThan(frameBytesMax);
});

test('bundles the broadcasts of one turn, even after a pause', () => {
  const core = coreOfThree();
  const say = (n: number) =>
    core.handle({ type: 'broadcast', messageType: 128 + n, payload: Uint8Array.of(n), tag: '', reliable: false }, 100);
  expect(gossips([...say(1), ...say(2)])).toEqual([]);
  const [packet, ...more] = gossips(core.handle({ type: 'turn-over' }, 100));
  expect(more).toEqual([]);
  expect(packet?.messages.map(unpack)).toEqual([
    [1, 2].map((n) => ({ messageType: 128 + n, payload: Uint8Array.of(n) })),
  ]);
});

test('rejects a bundle in an oversized packet', () => {
  const gossip = (messageType: number, bytes: number): NativePacket => {
    const rest = { previous: 0n, messageType, hops: 0, reliable: false, tag: '', payload: new Uint8Array(bytes) };
    return {
      type: 'relay',
      offset: 0,
      total: 0,
      from: idOf(1),
      messages: [{ origin: idOf(1), messageId: hlcAt(1), ...rest }],
    };
  };
  const decode = (packet: NativePacket) => decodePacket(encodePacket(packet, ENV), ENV);
  for (const packet of [gossip(128, 1_000_000), gossip(BUNDLE, 65_536)]) expect(() => decode(packet)).not.toThrow();
  expect(() => decode(gossip(BUNDLE, 1_000_000))).toThrow('message type 0');
});

test('repeated grafts do not resend a message in flight', () => {
  const core = coreOfThree();
  const message = { messageType: 128, payload: new Uint8Array(1), tag: '', reliable: false };
  core.handle({ type: 'broadcast', ...message }, 100);
  const [pushed] = gossips(core.handle({ type: 'turn-over' }, 100));
  const graft = { type: 'graft', from: idOf(1), messages: pushed?.messages ?? [] } as const;
  for (let i = 0; i < 300; i++) {
    const [answer] = gossips(core.handle({ type: 'packet', packet: graft, source: { reliable: true } }, 101));
    expect(answer?.messages).toBeUndefined();
  }
  expect((pushed?.messages[0] as Held | undefined)?.known).toEqual([idOf(1), idOf(2)]);
});
