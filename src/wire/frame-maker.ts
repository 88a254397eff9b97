/**
 * The interface between a member's link and the wire format. `wire.ts` implements it for full members,
 * `native/open-frame.ts` for leaves.
 */

import type { MaybePromise } from '../base/now-or-later.js';
import type { Compressor } from '../compressor/compressor.js';
import type { Packet } from '../protocol/input.js';
import type { WireEnv } from './env.js';

/** Converts between packets and frames. A leaf's does not encrypt, and supports only the native format. */
export interface FrameMaker {
  readonly env: WireEnv;
  /**
   * @param plain - on this transport (HTTP), v1 frames are neither encrypted nor compressed. Native frames are
   *   not affected.
   * @throws GossipError `ERR_CODEC`, `ERR_TOO_LARGE`: nothing was sent.
   */
  encode(packet: Packet, plain: boolean): MaybePromise<Uint8Array>;
  /**
   * @param replyTo - the type of the v1 request that this frame must be the response to.
   * @param compressor - used instead of the member's own.
   * @throws GossipError, synchronously or as a rejection: the frame is invalid and nothing was changed.
   */
  decode(frame: Uint8Array, plain: boolean, replyTo?: number, compressor?: Compressor): MaybePromise<Packet>;
}
