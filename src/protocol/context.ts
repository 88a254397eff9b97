/**
 * The context through which each part of the protocol reaches its member. The member itself implements it. A part that
 * needs more extends this interface in its own file. Unit tests run a part without a cluster, using
 * `test/support/fake-context.ts`.
 */
import type { CounterName } from '../base/core-metrics.js';
import type { Limits } from '../base/limits.js';
import type { MemberId } from '../base/member-id.js';
import type { MemberRecord, NativePacket } from '../wire/packet.js';
import type { MemberRow } from './membership/row.js';
import type { Random } from './random.js';

export interface Context {
  readonly self: MemberRow;
  readonly members: MemberLookup;
  readonly limits: Limits;
  readonly timing: Timing;
  readonly random: Random;
  /** Monotonic time of the current input, in milliseconds. */
  readonly nowMs: number;
  /** Until this time, timeouts do not count against other members, because this process has just been paused. */
  readonly pausedUntilMs: number;
  schedule(delayMs: number, run: () => void): object;
  readonly timers: { cancel(timer: object | undefined): void };
  /**
   * Runs a task with the first probe after the delay. Waking an idle member for it would cost more than the task
   * itself.
   */
  putOff(delayMs: number, run: () => void): void;
  /** Repeats a task with {@link putOff}. Calls `pauseMs` for each delay. */
  every(pauseMs: () => number, run: () => void): void;
  /** Sends one packet to members or to an address. Unless `reliable` is set, it goes as a datagram where that works. */
  send(to: MemberRow | readonly MemberRow[] | string, packet: NativePacket, reliable: boolean): void;
  count(name: CounterName, by?: number): void;
  /** Counts dropped input, and logs the first occurrence of each name. */
  drop(name: CounterName, detail: string): void;
  /** Checks an invariant that only a bug of ours can break, and no input. It never throws. */
  assert(holds: boolean, invariant: string): void;
  emit(effect: PartEffect): void;
  readonly observer?: Observer | undefined;
}

/** The fields of a member that an {@link Observer} reads. */
export type Observed = Readonly<Pick<MemberRecord, 'id' | 'address' | 'via' | 'state' | 'incarnation'>>;

/**
 * Why a member was suspected or declared dead. `helpers` is the number of other members that also failed to reach it.
 */
export interface Evidence {
  readonly kind: 'silence' | 'connection' | 'refused' | 'timeout';
  readonly helpers?: number;
}

/** Records for operators why members change their state. It never affects the protocol. */
export interface Observer {
  /** This member is about to change the state of another one. */
  found(row: Observed, evidence: Evidence): void;
  changed(row: Observed, previous: string, by?: MemberId): void;
  forgot(row: Observed): void;
  /** This process was paused. */
  stalled(ms: number): void;
  /** A joiner has not responded at its advertised address. */
  unreachable(joiner: Observed): void;
}

/** A view of the member table, for parts that do not change members' states. */
export interface MemberLookup {
  get(id: MemberId): MemberRow | undefined;
  /** The other active native members, without leaves. */
  natives(): readonly MemberRow[];
  /** The number of other active members, including Go peers but not leaves. */
  readonly peerCount: number;
  /** Records that a fresh packet, which cannot be a replay, arrived from the member itself. */
  markReceived(id: MemberId): void;
}

/** Effects that any part may emit. */
export type PartEffect =
  | { type: 'log'; level: 'debug' | 'info' | 'warn'; message: string; fields?: Record<string, unknown> }
  /**
   * Reconnect to an address, because the old connection may be dead. `close`: close the old one at once. `force`: even
   * if it is busy.
   */
  | { type: 'renew'; address: string; close?: true; force?: true }
  /** Request a `turn-over` input at the end of this turn of the event loop. */
  | { type: 'turn' }
  /** There is capacity again, so callers that await `broadcast()` may continue. */
  | { type: 'room' }
  /**
   * Broadcasts from this origin, or without one from any, were missed and cannot be recovered. `row`: the origin, which
   * may have been removed from the table.
   */
  | { type: 'missed'; origin: MemberId | undefined; row?: Readonly<MemberRecord> | undefined };

/** How a packet arrived. */
export interface PacketSource {
  /** The sender's transport address, if packets can be sent to it. */
  address?: string;
  /** The packet arrived over a reliable transport, such as TCP. */
  reliable: boolean;
  /** The transport can apply backpressure to the sender. */
  mayWait?: boolean;
  /** Identifies the request, if the sender is waiting for a response on the same connection. */
  exchange?: number;
  /** The member whose stream carried the packet. */
  hop?: MemberId;
}

/** The timing of the protocol, in milliseconds. N counts the alive and suspect members, without leaves. */
export interface Timing {
  /** The interval between probes. Each probe checks one member. */
  probeIntervalMs: number;
  /** How long to wait for a direct response to a probe before probing through other members. */
  probeTimeoutMs: number;
  /** The number of members asked to probe a member that has not responded (SWIM's k). */
  indirectProbes: number;
  /**
   * A member stays suspect for at least `suspicionMult × max(1, log10 N) × probeIntervalMs`, unless it
   * refutes or refuses connections.
   */
  suspicionMult: number;
  /** Multiplies that time when no other member confirms the suspicion (Lifeguard). */
  suspicionMaxMult: number;
  /** The interval at which pending membership updates are sent. */
  gossipIntervalMs: number;
  /** The number of members that receive the pending updates in each interval. */
  gossipFanOut: number;
  /** Each membership update is sent `retransmitMult × ⌈log10(N + 1)⌉` times. */
  retransmitMult: number;
  /** Member tables are compared with a random member every `syncIntervalMs × max(1, log10 N)`. */
  syncIntervalMs: number;
  /** The interval for pinging a dead member, to heal partitions. Shorter after recent deaths. */
  deadProbeIntervalMs: number;
  /** How long a member that left is shown as `leaving` before it becomes `dead`. */
  leavingTimeoutMs: number;
  /** How long dead members stay in the member table; leaves at most five minutes. */
  tombstoneMs: number;
  /** How long to wait for the response to a join request. */
  joinTimeoutMs: number;
  /** The interval for retrying seeds while alone; longer once in a cluster. */
  seedRetryMs: number;
  /** The maximum error of a member's clock. Timestamps more than twice this far ahead are rejected. */
  clockDriftMaxMs: number;
}
