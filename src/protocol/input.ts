/** Inputs: the packets, application calls and results of effects that drive the state machine. */

import type { GossipError } from '../base/errors.js';
import type { MemberId } from '../base/member-id.js';
import type { Metadata } from '../base/metadata.js';
import type { Batch, NativePacket, ReplyStatus } from '../wire/packet.js';
import type { V1Packet } from '../wire/v1/packet.js';
import type { PacketSource } from './context.js';
import type { LeafEvent } from './leaf-host/leaf-host.js';

export type { PacketSource };

/** A protocol packet, in the native format or the Go library's v1 format. */
export type Packet = (({ dialect?: undefined } & NativePacket) | V1Packet) & {
  /** When sending: all receivers can decompress what our compressor makes. */
  compress?: boolean;
  /** When received: the frame was decompressed with our own compressor. */
  wasCompressed?: boolean;
};

/** An application message, with a `payload` that the cluster's codec has encoded. */
export interface Outgoing {
  messageType: number;
  payload: Uint8Array;
  /** A leaf asks this before it sends a queued message. A withdrawn one settles without an error. */
  isWithdrawn?: () => boolean;
}

/**
 * A token for a streamed message or request, held until its handlers have been called. Only the stream looks inside.
 */
export interface Credit {
  readonly lane: number;
}

/** The `ref` of a full member's message that no caller waits for. A failure is counted and logged. */
export const NO_CALL = -1;

export type Input =
  | { type: 'tick' }
  /** Collects the pending log effects, for input that the shell has dropped. */
  | { type: 'flush-log' }
  /** A frame was received, decrypted and decoded. */
  | { type: 'packet'; packet: Packet; source: PacketSource }
  /** The result of an `exchange` effect. */
  | { type: 'exchange-done'; exchange: number; packet?: Packet; error?: GossipError }
  /** A `send` effect has failed. `ping`: the sequence number, when the packet was a ping. `batch`: of a stream's packet. */
  | {
      type: 'send-failed';
      address: string;
      reliable: boolean;
      error: GossipError;
      ping?: number | undefined;
      batch?: Batch | undefined;
    }
  /** The other side closed a connection, or it broke. */
  | { type: 'disconnected'; address: string }
  /** Our own link may be down, so silence proves nothing about others for this long. It replaces the previous time. */
  | { type: 'offline'; forMs: number }
  /** Direct packets to a member have got no ack. */
  | { type: 'overdue'; id: MemberId }
  /** Our address has changed. */
  | { type: 'moved'; address: string }
  /** The result of a `lookup` effect. */
  | { type: 'found'; address: string; addresses: readonly string[]; error?: GossipError }
  /** The turn of the event loop has ended, as requested by a `turn` effect. */
  | { type: 'turn-over' }
  /** Addresses of members that we knew before a restart. */
  | { type: 'remember'; addresses: readonly string[] }
  /** Application calls start here. `ref` comes back in a `settled` effect, and is 0 if no caller waits. */
  | { type: 'join'; addresses: readonly string[]; ref: number }
  | { type: 'leave' }
  /** Only leaves have a `ref`: their gateway confirms a broadcast. */
  | ({ type: 'broadcast'; tag: string; reliable: boolean; ref?: number } & Outgoing)
  /** `reliable: undefined` uses a stream, except toward a Go peer or on a path that carries only UDP. */
  | ({ type: 'send'; to: MemberId; reliable: boolean | undefined; ref: number } & Outgoing)
  /** `isCancellable`: if it ends without a response, a full member tells the receiver. */
  | ({
      type: 'request';
      to: MemberId;
      timeoutMs: number;
      ref: number;
      hasSignal?: boolean;
      isCancellable?: boolean | undefined;
      /** If it certainly has not run, its error says so. To find that out, it outlasts a failed connection. */
      runsOnce?: boolean | undefined;
    } & Outgoing)
  | { type: 'cancel'; ref: number }
  /** The handlers of messages and requests from streams were called. */
  | { type: 'consumed'; credits: readonly Credit[] }
  /** Settles when the streams have delivered what they hold now, or cannot. At a leaf: when the calls so far have ended. */
  | { type: 'drain'; ref: number }
  /** Settles when a neighbor has this member's broadcasts, or none can get them. No `ref`: there are none. */
  | { type: 'hand-off'; ref?: number }
  /** `leave()` was called, so messages and requests stop waiting for their senders' metadata. */
  | { type: 'show-senders' }
  /** The member is about to leave, so received broadcasts stop waiting for missing ones. */
  | { type: 'release' }
  /** The last input of a member that closes without leaving. */
  | { type: 'close' }
  /** The application's response to an `incoming-request` effect. */
  | { type: 'reply'; exchange: number; status: ReplyStatus; payload: Uint8Array }
  /** `keys`: only these may have changed. */
  | { type: 'set-metadata'; metadata: Metadata; metadataBytes: number; keys?: readonly string[] }
  | { type: 'forget'; id: MemberId }
  /** The result of a `ticket` effect. */
  | { type: 'ticket'; attempt: number; ticket: string | GossipError }
  /** At a leaf: ends its connections, and authenticates again. Settles as `join` does. */
  | { type: 'reconnect'; ref: number }
  /** An event of a leaf's connection, at its gateway. */
  | { type: 'leaf'; event: LeafEvent }
  /** A long transfer to or from an address has made progress. */
  | { type: 'progress'; address: string }
  /**
   * A leaf's page was hidden or shown. `look`: the page may have been paused or offline, so the leaf checks that its
   * gateway still responds, as it does when the page is shown. `asleep`: the page is about to be frozen.
   */
  | { type: 'page'; hidden: boolean; look?: boolean; asleep?: boolean };

/** How a request to a Go peer ended. */
export type RequestResult = { payload: Uint8Array } | { error: GossipError };

/** How an exchange ended. */
export type ExchangeDone = Extract<Input, { type: 'exchange-done' }>;
