/** Frames from newer versions of the Go library. test/support/vectors/README.md lists those that the library itself produced. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/base/limits.js';
import { json } from '../../../src/codec/json.js';
import { msgpack } from '../../../src/codec/msgpack.js';
import { msgpackRaw, timeOfRaw } from '../../../src/codec/msgpack-raw.js';
import { snappy } from '../../../src/compressor/snappy.js';
import { decodeV1Frame, encodeV1Frame } from '../../../src/wire/v1/frame.js';
import type { V1Packet } from '../../../src/wire/v1/packet.js';
import { encodeFrame } from '../../../tools/go-like/frame.js';
import { pushPull, TYPE } from '../../../tools/go-like/messages.js';
import { shamaton } from '../../../tools/go-like/msgpack.js';
import { messageOf, type Vector } from '../../support/go-vectors.js';
import { idOf } from '../../support/one-core.js';

/** `since`: the version that first sends it. */
type NewerVector = Vector & { since: string };

const vectors: NewerVector[] = JSON.parse(
  readFileSync(new URL('../../support/vectors/v1-newer.json', import.meta.url), 'utf8'),
);
const CODECS: Record<string, typeof json> = {
  'shamaton-msgpack': msgpack,
  'vmihailenco-msgpack': msgpack,
  'hashicorp-msgpack': msgpackRaw,
  json,
};

test.each(vectors.map((vector) => [vector.since, vector.codec, vector.name, vector] as const))(
  '%s %s: %s',
  (...[, , name, vector]) => {
    const codec = (CODECS[vector.codec] as typeof json)();
    const env = { codec, compressor: snappy(), compressBytesMin: 256, limits: DEFAULT_LIMITS };
    const options = { plain: true, ...messageOf(vector)?.options };
    const frame = Uint8Array.from(Buffer.from(vector.frameHex, 'hex'));
    if (name === 'stream') {
      expect(() => decodeV1Frame(frame, env, options)).toThrow('streams are not supported');
      return;
    }
    const packet = decodeV1Frame(frame, env, options) as V1Packet;
    const { type, senderId, targetId } = vector;
    expect(packet).toMatchObject({
      type,
      senderId,
      ...(targetId && { targetId }),
      messageId: BigInt(vector.messageId),
    });
    if (packet.message.kind === 'data') {
      const value = codec.decode(packet.message.payload);
      if (name === 'heartbeat') {
        const { ts, term } = value as { ts: unknown; term: number };
        const { ts: said } = vector.payload as { ts: string };
        const time =
          typeof ts === 'string' && vector.codec === 'json' ? new Date(ts) : ts instanceof Date ? ts : timeOfRaw(ts);
        expect([time?.getTime(), term]).toEqual([Date.parse(said), 7]);
        if (vector.codec !== 'json') {
          const beyond = Number(/\.\d{3}(\d+)Z/.exec(said)?.[1] ?? 0);
          expect((time as { nanoseconds?: number }).nanoseconds ?? 0).toBe(beyond);
        }
      } else expect(value).toBe(vector.payload);
      return;
    }
    // We never send the keys that would make a peer switch to formats that we cannot read.
    const again = encodeV1Frame(packet, env, options) as Uint8Array;
    const text = Buffer.from(again).toString('latin1');
    expect([text.includes('\xa2kw'), text.includes('\xa2cp')]).toEqual([false, false]);
    expect(Buffer.from(frame).toString('latin1')).toContain('\xa2kw');
  },
);

test('raw bytes outside the Date range are not a time', () => {
  expect(timeOfRaw(new Uint8Array([0, 0, 0, 1, 0x7f, 255, 255, 255, 255, 255, 255, 255]))).toBeUndefined();
  expect(timeOfRaw(new Uint8Array([0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1]))).toMatchObject({ nanoseconds: 1 });
});

test("a push/pull may carry 16 members' largest metadata", () => {
  const env = { codec: msgpack(), compressBytesMin: 256, limits: DEFAULT_LIMITS };
  const decode = (count: number) => {
    const metadata = { about: 'x'.repeat(DEFAULT_LIMITS.metadataBytesMax - 10) };
    const entry = { address: 'go', state: 'alive', stateTime: 1n, metadata, metadataTime: 1n } as const;
    const entries = Array.from({ length: count }, (_, index) => ({ ...entry, id: idOf(index + 1) }));
    const header = {
      type: TYPE.pushPull,
      senderId: idOf(1),
      targetId: undefined,
      tag: undefined,
      messageId: 1n,
      ttl: 1,
    };
    const packet = { ...header, replyExpected: true, payload: pushPull.encode(entries, shamaton()) };
    return decodeV1Frame(encodeFrame(packet, { codec: shamaton() }), env, { plain: true }) as V1Packet;
  };
  expect(decode(16).message).toHaveProperty('entries.length', 16);
  expect(() => decode(21)).toThrow('exceeds the limit');
});
