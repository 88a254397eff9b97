/**
 * Converts between frames and packets, in the wire format that a frame's first two bytes indicate. The Go library's v1
 * format is available only with its plug-in.
 */

import type { MaybePromise } from '../base/now-or-later.js';
import type { Compressor } from '../compressor/compressor.js';
import type { Packet } from '../protocol/input.js';
import type { NativeEnv, WireEnv } from './env.js';
import type { FrameMaker } from './frame-maker.js';
import { decodeNativeFrame, encodeNativeFrame } from './native/frame.js';
import type { V1Packet } from './v1/packet.js';

/** The part of the v1 plug-in that encodes and decodes frames. */
export interface V1Wire {
  encode(packet: V1Packet, env: WireEnv, options: { plain: boolean; compress?: boolean }): MaybePromise<Uint8Array>;
  decode(frame: Uint8Array, env: WireEnv, options: { plain: boolean; replyTo?: number }): MaybePromise<V1Packet>;
}

/**
 * Classifies a frame by its first two bytes. Anything that is not v1 is treated as native, and may be rejected as such.
 */
export function peekFrame(frame: Uint8Array): { dialect: 'native' | 'v1'; replyExpected: boolean } {
  /** The largest value of the first u16's low 13 bits that marks a native frame. */
  const NATIVE_MAX = 15;
  const REPLY_EXPECTED = 0x4000;
  /** A peer that opens a stream also waits for a response. */
  const STREAM = 0x2000;
  const flags = (frame[0] as number) | ((frame[1] as number) << 8);
  const isV1 = frame.length > 2 && (flags & 0x1fff) > NATIVE_MAX;
  return { dialect: isV1 ? 'v1' : 'native', replyExpected: isV1 && (flags & (REPLY_EXPECTED | STREAM)) !== 0 };
}

/** The frame encoder and decoder of a full member. */
export class Wire implements FrameMaker {
  constructor(
    readonly env: NativeEnv,
    readonly v1: V1Wire | undefined,
  ) {}

  encode(packet: Packet, plain: boolean): MaybePromise<Uint8Array> {
    const { compress = false } = packet;
    if (packet.dialect !== 'v1') return encodeNativeFrame(packet, this.env, compress);
    // Only the plug-in's protocol rules create v1 packets, so the plug-in is present.
    return (this.v1 as V1Wire).encode(packet, this.env, { plain, compress });
  }

  decode(frame: Uint8Array, plain: boolean, replyTo?: number, compressor?: Compressor): MaybePromise<Packet> {
    const env = compressor ? { ...this.env, compressor } : this.env;
    // Without the plug-in, a v1 frame is rejected as a native frame of an unknown version.
    if (peekFrame(frame).dialect === 'native' || !this.v1) return decodeNativeFrame(frame, env);
    return this.v1.decode(frame, env, { plain, replyTo });
  }
}
