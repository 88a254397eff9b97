/** Packets share buffers, invisibly: returned bytes never change, and a short packet never retains a long buffer. */
import assert from 'node:assert/strict';
import { test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { uuidV7 } from '../../../src/cluster/uuid.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { TO_CLIENT } from '../../../src/wire/client-packets.js';
import type { NativeEnv } from '../../../src/wire/env.js';
import { Writer } from '../../../src/wire/native/bytes.js';
import { decodeNativeFrame, encodeNativeFrame } from '../../../src/wire/native/frame.js';
import { MEMBER_PACKETS } from '../../../src/wire/native/member-packets.js';
import type { NativePacket } from '../../../src/wire/packet.js';
import { PAGE } from '../../../src/wire/stream-reads.js';

const origin = uuidV7();
const newEnv = (): NativeEnv => ({
  codec: msgpack(),
  compressBytesMin: 256,
  limits: DEFAULT_LIMITS,
  packets: MEMBER_PACKETS,
});
const gossip = (payload: Uint8Array): NativePacket => ({
  type: 'relay',
  offset: 0,
  total: 0,
  from: origin,
  messages: [{ origin, previous: 0n, messageId: 1n, messageType: 129, hops: 1, reliable: true, tag: '', payload }],
});
const payloadOf = (frame: Uint8Array, env: NativeEnv) => {
  const packet = decodeNativeFrame(frame, env) as Extract<NativePacket, { type: 'relay' }>;
  return packet.messages[0]?.payload as Uint8Array;
};

test('later packets never change earlier frames and payloads', () => {
  const env = newEnv();
  const kept: { is: Uint8Array; was: Uint8Array }[] = [];
  const keep = (is: Uint8Array) => kept.push({ is, was: is.slice() });
  for (let i = 0; i < 600; i++) {
    const frame = encodeNativeFrame(gossip(new Uint8Array((i * 37) % (i % 50 === 0 ? 20_000 : 1500)).fill(i)), env);
    keep(frame as Uint8Array);
    const copy = (frame as Uint8Array).slice();
    keep(payloadOf(copy, env));
    // A transport may reuse its buffer.
    copy.fill(0xff);
  }
  for (const { is, was } of kept) assert.deepEqual(is, was);
});

test('a short packet never retains a long buffer', () => {
  const env = newEnv();
  const long = encodeNativeFrame(gossip(new Uint8Array(1_000_000)), env) as Uint8Array;
  const short = encodeNativeFrame(gossip(new Uint8Array(10)), env) as Uint8Array;
  assert.ok(short.buffer.byteLength <= 8192);
  payloadOf(long, env);
  assert.ok(payloadOf(short, env).buffer.byteLength <= 8192);
});

// Each browser's send queue would copy a frame that is only a part of its buffer.
test('a long frame for browsers fills its buffer', () => {
  const frame = TO_CLIENT.encode({ kind: 'done', call: 1, payload: new Uint8Array(200_000) }, new Writer());
  assert.equal(frame.buffer.byteLength, frame.length);
});

test('the end of a long page does not double its buffer', () => {
  const page = PAGE.encode({ state: 'open', first: 0, lengths: [200_000], bytes: new Uint8Array(200_000) });
  assert.equal(page.buffer.byteLength, page.length);
});
