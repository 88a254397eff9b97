/** What a hub knows about the hub at the other end of one link. A new link starts with none of it. */
import type { Contexts } from '../../../base/tracing.js';
import type { MemberId } from '../../../index.js';

export class PeerState {
  /** Whether both sides know each other's interest. */
  isSynced = false;
  /** Whether this hub has responded to the peer's `hello`. */
  isIntroduced = false;
  /** Whether the peer has finished starting, and so has taken over this hub's epochs. */
  isActive = false;
  /** The hubs that the peer is linked to. */
  readonly hubs = new Set<MemberId>();
  /** The hubs that it cannot reach, and since when. That is 0 if it was before this link opened. */
  readonly missing = new Map<MemberId, number>();
  /** From its latest frame that arrived in order and left no operations queued. */
  epoch = 0;
  /** The epochs that the peer accepted when the link opened. */
  readonly epochs = new Set<number>();
  /** The trace context of the peer's next message. */
  contexts: Contexts | undefined;
  /** The channels whose messages it needs. */
  readonly wants = new Set<string>();
  /** The peer's messages have arrived up to this timestamp. */
  time = Number.POSITIVE_INFINITY;
  /** When this hub last requested a frame, to advance `time`. */
  pingedTime = 0;
  /** Operations that may make the peer replace its epoch, and that it has not processed. */
  warningsInFlight = 0;
}
