/**
 * Our side of the frames-a-second comparison: one codec and one dialect in a process of its own, as in a real member, so
 * that no codec profits or suffers from what the JIT has learnt of another. Prints one line of JSON.
 */

import { deepStrictEqual } from 'node:assert';
import { Decoder, Encoder } from '@msgpack/msgpack';
import { DEFAULT_LIMITS } from '../src/base/limits.js';
import { idReader } from '../src/cluster/framing/ids.js';
import { json } from '../src/codec/json.js';
import { msgpack } from '../src/codec/msgpack.js';
import { msgpackRaw } from '../src/codec/msgpack-raw.js';
import type { NativeEnv } from '../src/wire/env.js';
import { decodeNativeFrame, encodeNativeFrame } from '../src/wire/native/frame.js';
import { MEMBER_PACKETS } from '../src/wire/native/member-packets.js';
import type { BroadcastMessage } from '../src/wire/packet.js';
import { decodeV1Frame, encodeV1Frame } from '../src/wire/v1/frame.js';

/** The same message as in `peers/frames/main.go`. */
const SAMPLE = {
  room: 'general',
  text: 'The quick brown fox jumps over the lazy dog; the five boxing wizards jump quickly.',
  seq: 70_000,
  sentMs: 1_764_000_000_123,
  urgent: false,
  votes: [3, 1, 4, 1, 5, 9, 2, 6],
};
const SENDER = '01890a5d-ac96-774b-bcce-b302099a8057';
const MESSAGE_ID = 28_000_000_000_001_024n;
const MESSAGE_TYPE = 129;
const TTL = 5;
/** Operations between two looks at the clock, which takes as long as some of them. */
const BATCH = 5000;

const CODECS = { msgpack, 'msgpack-raw': msgpackRaw, json };

interface Side {
  encode: (data: unknown) => Uint8Array;
  decode: (frame: Uint8Array) => unknown;
}

function v1(env: NativeEnv): Side {
  return {
    encode: (data) =>
      encodeV1Frame(
        {
          dialect: 'v1',
          type: MESSAGE_TYPE,
          senderId: SENDER,
          messageId: MESSAGE_ID,
          ttl: TTL,
          replyExpected: false,
          message: { kind: 'data', payload: env.codec.encode(data) },
        },
        env,
        { plain: false },
      ) as Uint8Array,
    decode: (frame) => {
      const packet = decodeV1Frame(frame, env, { plain: false });
      if (packet instanceof Promise || packet.message.kind !== 'data') throw new Error('not a data packet');
      return env.codec.decode(packet.message.payload);
    },
  };
}

function native(env: NativeEnv): Side {
  return {
    encode: (data) =>
      encodeNativeFrame(
        {
          type: 'gossip',
          from: SENDER,
          messages: [
            {
              origin: SENDER,
              messageId: MESSAGE_ID,
              messageType: MESSAGE_TYPE,
              hops: 1,
              reliable: false,
              tag: '',
              payload: env.codec.encode(data),
            },
          ],
        },
        env,
      ) as Uint8Array,
    decode: (frame) => {
      const packet = decodeNativeFrame(frame, env);
      if (packet instanceof Promise || packet.type !== 'gossip') throw new Error('not a broadcast');
      return env.codec.decode((packet.messages[0] as BroadcastMessage).payload);
    },
  };
}

/** The payload alone, by the library alone: what no frame can be faster than. */
function library(): Side {
  const [encoder, decoder] = [new Encoder(), new Decoder()];
  return { encode: (data) => encoder.encodeSharedRef(data), decode: (bytes) => decoder.decode(bytes) };
}

/**
 * Runs `work` for a second that is not measured (the JIT's) and then for `rounds` that are: operations of each in a second. All times are those of the
 * processor, so that who else computes takes nothing of them.
 */
function perSecond(rounds: number, roundMs: number, work: () => unknown): number[] {
  const WARM_MS = 1000;
  const measure = (ms: number) => {
    const start = process.cpuUsage();
    for (let operations = BATCH; ; operations += BATCH) {
      for (let k = 0; k < BATCH; k++) work();
      const { user, system } = process.cpuUsage(start);
      if (user + system >= ms * 1000) return (operations / (user + system)) * 1e6;
    }
  };
  measure(WARM_MS);
  return Array.from({ length: rounds }, () => measure(roundMs));
}

const [codecName, dialect, rounds, roundMs, frameHex] = process.argv.slice(2);
const factory = CODECS[codecName as keyof typeof CODECS];
const env: NativeEnv = {
  codec: factory(),
  compressBytesMin: 256,
  limits: DEFAULT_LIMITS,
  packets: MEMBER_PACKETS,
  // As a member has it.
  readId: idReader(1024),
};
const side = dialect === 'library' ? library() : dialect === 'native' ? native(env) : v1(env);

const own = side.encode(SAMPLE);
// The Go library's very own frame where there is one, so that both sides decode the same bytes.
const frame = frameHex ? new Uint8Array(Buffer.from(frameHex, 'hex')) : own;
deepStrictEqual(side.decode(own), SAMPLE);
deepStrictEqual(side.decode(frame), SAMPLE);

const encode = perSecond(Number(rounds), Number(roundMs), () => side.encode(SAMPLE));
const decode = perSecond(Number(rounds), Number(roundMs), () => side.decode(frame));
console.log(JSON.stringify({ encode, decode, frameBytes: own.length }));
