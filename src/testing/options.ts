/** The options of simulations, their members, gateways and leaves, and the types of their results. */

import type { GossipError } from '../base/errors.js';
import type { Limits } from '../base/limits.js';
import type { MemberId } from '../base/member-id.js';
import type { Metadata } from '../base/metadata.js';
import type { Kinds } from '../base/read-options.js';
import type { Preset, V1Plugin } from '../cluster/options.js';
import type { MachineConfig, Timing } from '../protocol/config.js';
import type { VisibleState } from '../protocol/effect.js';
import type { MemberState } from '../wire/packet.js';
import type { NetworkOptions } from './network.js';

/** The options of `createSimulation`. */
export interface SimulationOptions {
  /** The seed for all randomness in the simulation. */
  seed: number;
  /** The initial number of members. They do not know each other until they join. Default 0. */
  members?: number;
  /** The timing preset. Default `lan`. */
  preset?: Preset;
  /** Overrides individual values of the preset. */
  timing?: Partial<Timing>;
  /** Overrides individual limits. */
  limits?: Partial<Limits>;
  /** The delays, losses and bandwidth of the simulated network. */
  network?: NetworkOptions;
  /** The wall clock at the start, in Unix milliseconds. Default 2026-01-01. */
  epochMs?: number;
  /** The Go library's wire format (v1), for members that use it. */
  v1?: V1Plugin['wire'];
  /**
   * Simulates DNS for an address that a member joins. Returns the addresses it currently resolves
   * to, or an empty array if the lookup fails. Default: the address itself.
   */
  lookUp?: (address: string, member: number) => readonly string[];
  /** Called for every membership change that a member sees. It must not modify the simulation. */
  onEvent?: (event: SimulationEvent) => void;
  /** Called for every application message that arrives. */
  onDelivery?: (delivery: Delivery) => void;
  /** Called whenever a member reports that messages may be lost. */
  onLoss?: (loss: Loss) => void;
  /**
   * Whether to record `events`, `deliveries` and `losses`. Turn it off for long, large runs. Default true.
   */
  record?: boolean;
}

/** Options for a simulated member. All are optional. */
export interface SimulatedMemberOptions {
  /** The member's id. Default: derived from the seed. */
  id?: MemberId;
  /** The member's address. Default `m<number>`. */
  address?: string;
  /** The member's tags. */
  tags?: readonly string[];
  /** The member's initial metadata. */
  metadata?: Metadata;
  /** The version that other members pass to their `refuseVersion`. */
  applicationVersion?: string;
  /**
   * Returns a reason to reject an application version, or `undefined` to let it join. Default: all
   * versions may join.
   */
  refuseVersion?: (applicationVersion: string) => string | undefined;
  /** How far the member's wall clock is ahead of the simulation's, in ms. Default 0. */
  clockAheadMs?: number;
  /**
   * The rate error of the member's clocks and timers: 1e-4 is 100 ppm fast, and a negative value is
   * slow. Default 0.
   */
  clockDrift?: number;
  /**
   * The member's request handler. If it returns `undefined`, no response is sent. Default: echoes
   * the request's data.
   */
  answer?: Answer;
  /** The protocol rules for talking to Go peers. */
  v1?: V1Plugin['rules'];
}

/** The cluster name options; see `createCluster`. */
export type Named = Pick<MachineConfig, 'clusterName' | 'acceptUnnamed'>;

/**
 * Options for a simulated leaf: a member that connects through a gateway, such as a browser tab.
 */
export interface SimulatedLeafOptions extends Omit<SimulatedMemberOptions, 'address' | 'refuseVersion' | 'v1'> {
  /** The member numbers of the leaf's gateways, in order of preference. */
  gateways: readonly number[];
}

/** Options for a simulated gateway. All are optional. */
export interface SimulatedGatewayOptions {
  /** The interval between pings, in ms. Default 5,000, as in `createGateway`. */
  pingIntervalMs?: number;
  /** The interval at which membership updates are sent to leaves, in ms. Default 100, as in `createGateway`. */
  batchMs?: number;
  /** A leaf that reconnects within this time, in ms, receives what it missed. Default 60,000, as in `createGateway`. */
  resumeMs?: number;
  /** Returns whether a leaf may see a member. Default: leaves see every member. */
  sees?: (leaf: number, member: number) => boolean;
  /**
   * A leaf is disconnected when more than this many bytes are queued for it. Default 4 MiB, as in
   * `createGateway`.
   */
  queueBytesMax?: number;
}

/** The types of the simulation's options, for validation. */
export const SIMULATION_KINDS: Kinds<SimulationOptions> = {
  seed: 'number',
  members: 'number',
  preset: 'text',
  timing: 'object',
  limits: 'object',
  network: 'object',
  epochMs: 'number',
  v1: 'object',
  lookUp: 'function',
  onEvent: 'function',
  onDelivery: 'function',
  onLoss: 'function',
  record: 'flag',
};

/** The types of a member's options. */
export const MEMBER_KINDS: Kinds<SimulatedMemberOptions & Named> = {
  id: 'text',
  address: 'text',
  tags: 'texts',
  metadata: 'map',
  applicationVersion: 'text',
  refuseVersion: 'function',
  clockAheadMs: 'number',
  clockDrift: 'number',
  answer: 'function',
  v1: 'function',
  clusterName: 'text',
  acceptUnnamed: 'flag',
};

const { address: _address, refuseVersion: _refuseVersion, v1: _v1, ...ofBoth } = MEMBER_KINDS;

/** The types of a leaf's options. */
export const LEAF_KINDS: Kinds<SimulatedLeafOptions & Named> = { ...ofBoth, gateways: 'list' };

/** The types of a gateway's options. */
export const GATEWAY_KINDS: Kinds<SimulatedGatewayOptions> = {
  pingIntervalMs: 'positive',
  batchMs: 'positive',
  resumeMs: 'number',
  sees: 'function',
  queueBytesMax: 'positive',
};

/** An entry in a member's membership table, as plain data. */
export interface SeenMember {
  /** The member's number, or -1 for a member outside the simulation. */
  index: number;
  id: MemberId;
  address: string;
  state: MemberState;
  tags: readonly string[];
  metadata: Metadata | undefined;
}

/** The result of a join, broadcast, message or request. `settled` is false while it is pending. */
export interface Outcome {
  /** Identifies the call among those of its member. */
  readonly id: number;
  settled: boolean;
  /** For a request, the decoded response. For a join, the number of addresses joined. */
  value?: unknown;
  error?: GossipError;
  /** Cancels the operation, like aborting an `AbortSignal`. */
  cancel(): void;
}

/** A delivered application message. */
export interface Delivery {
  atMs: number;
  /** The member numbers of the receiver and the sender; -1 means outside the simulation. */
  to: number;
  from: number;
  messageType: number;
  data: unknown;
  tag: string;
  direct: boolean;
  /** For a broadcast, the number of links it crossed, if known. */
  hops?: number;
}

/** A member's report that messages may be lost. */
export interface Loss {
  atMs: number;
  /** The number of the member that reports it. */
  at: number;
  /** The name of the event: `gap` for broadcasts of `member`, `lost` for messages sent to it. */
  kind: 'gap' | 'lost';
  member: number | undefined;
  /** For `lost`: the `id` of the {@link Outcome} of each affected message. */
  sends?: readonly number[];
}

/** A membership change seen by one member. */
export interface SimulationEvent {
  atMs: number;
  /**
   * The member numbers of the observer and of the member that changed; -1 means outside the
   * simulation.
   */
  at: number;
  about: number;
  kind: 'state' | 'metadata';
  /** The new state. For a metadata change, the current state. */
  state: VisibleState;
  previous: VisibleState;
}

/** A request handler. If it returns `undefined`, no response is sent. */
export type Answer = (data: unknown, from: number) => unknown;
