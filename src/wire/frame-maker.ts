/** What a member's link needs to turn packets into frames and back: a full member's is `wire.ts`, a leaf's `native/open-frame.ts`. */

import type { MaybePromise } from '../base/now-or-later.js';
import type { Compressor } from '../compressor/compressor.js';
import type { Packet } from '../protocol/input.js';
import type { WireEnv } from './env.js';

/** Turns packets into frames and frames into packets. A leaf's does so in the open, and knows one dialect. */
export interface FrameMaker {
  readonly env: WireEnv;
  /**
   * @param plain - by this carrier v1 frames are not sealed, and ours not compressed (HTTP). Native frames are sealed everywhere.
   * @throws GossipError `ERR_CODEC`, `ERR_TOO_LARGE`: nothing was sent.
   */
  encode(packet: Packet, plain: boolean): MaybePromise<Uint8Array>;
  /**
   * @param replyTo - type of the v1 request this frame must answer.
   * @param compressor - used instead of the member's own.
   * @throws GossipError, at once or later: the frame is refused and nothing was changed.
   */
  decode(frame: Uint8Array, plain: boolean, replyTo?: number, compressor?: Compressor): MaybePromise<Packet>;
}
