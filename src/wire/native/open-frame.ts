/**
 * Native frames without encryption or compression: `[version u8][0 u8][packet]`. Gateways and leaves use these, and
 * rely on TLS to protect the connection. `frame.ts` has the compressed and encrypted frames of full members.
 */
import { checkBytes, GossipError } from '../../base/errors.js';
import type { NativeEnv, WireEnv } from '../env.js';
import type { FrameMaker } from '../frame-maker.js';
import { FRAME_VERSION, type NativePacket } from '../packet.js';
import { decodePacket, encodePacket } from './packet-codec.js';

export const HEAD_BYTES = 2;

/** The frame encoder and decoder of a leaf. */
export const openWire = (env: NativeEnv): FrameMaker => ({
  env,
  // Only the plug-in for the Go library creates non-native packets.
  encode: (packet) => encodeOpenFrame(packet as NativePacket, env),
  decode: (frame) => decodeOpenFrame(frame, env),
});

/**
 * Encodes one packet.
 * @throws GossipError `ERR_TOO_LARGE`: above `limits.frameBytesMax`; `ERR_CODEC`. Nothing was sent.
 */
export function encodeOpenFrame(packet: NativePacket, env: NativeEnv): Uint8Array {
  return checkFrame(plainFrame(packet, env), env);
}

/**
 * Decodes one frame.
 * @throws GossipError `ERR_FRAME`, `ERR_TOO_LARGE`, `ERR_PACKET`, `ERR_CODEC`: dropped, nothing changed.
 */
export function decodeOpenFrame(frame: Uint8Array, env: NativeEnv): NativePacket {
  readHead(frame, env, 0);
  return decodePacket(frame, env, HEAD_BYTES);
}

/** Encodes a frame before compression. @throws GossipError `ERR_TOO_LARGE`: no peer would decompress that much. */
export function plainFrame(packet: NativePacket, env: NativeEnv): Uint8Array {
  const plain = encodePacket(packet, env, HEAD_BYTES);
  checkBytes('a packet', plain.length - HEAD_BYTES, env.limits.decompressedBytesMax, 'decompressedBytesMax');
  plain[0] = FRAME_VERSION;
  return plain;
}

/**
 * Checks a frame's size and header.
 * @returns its flags, a subset of `known`.
 * @throws GossipError `ERR_TOO_LARGE`, `ERR_FRAME`
 */
export function readHead(frame: Uint8Array, env: WireEnv, known: number): number {
  checkFrame(frame, env);
  const version = frame[0];
  const flags = frame[1] as number;
  if (frame.length > HEAD_BYTES && version === FRAME_VERSION && !(flags & ~known)) return flags;
  throw new GossipError('ERR_FRAME', `empty or unsupported frame (version ${version}, flags ${flags})`);
}

/** @returns the frame. @throws GossipError `ERR_TOO_LARGE` */
export function checkFrame(frame: Uint8Array, { limits }: WireEnv): Uint8Array {
  checkBytes('a frame', frame.length, limits.frameBytesMax, 'frameBytesMax');
  return frame;
}
