/** The options, inputs and effects of a replica. */
import type { ReplicatedMachine } from './machine.js';
import type { QuorumMessage, SavedState } from './messages.js';

/** The options of a replica. */
export interface ReplicaOptions {
  /** This member's name among the voters. */
  name: string;
  /** The voters of the option `voters`. */
  names: readonly string[];
  machine: ReplicatedMachine<unknown, unknown, unknown, unknown>;
  leaseMs: number;
  /** Returns random numbers in [0, 1). */
  random: () => number;
  /**
   * The wall clock, in ms. The first term of a new quorum is made from it. So fencing tokens still increase after all
   * voters have lost their state.
   */
  wallMs: () => number;
  /** Makes this replica's id differ from that of earlier processes with the same name. */
  boot: string;
  /** Whether the state is saved, which `save` effects ask for. */
  durable: boolean;
  saved?: SavedState | undefined;
  /**
   * The voters are chosen by `steer` inputs, and `names` is empty. Such a replica never starts a
   * quorum by itself, and is paused until `resume`. With `saved` it is the only voter of a new quorum.
   */
  automatic?: boolean | undefined;
  /** While it returns true, a leader whose leadership has ended sends heartbeats, but names no successor. */
  delaysHandover?: (() => boolean) | undefined;
}

/** The inputs of a replica. */
export type ReplicaInput =
  | { readonly type: 'tick' }
  | { readonly type: 'message'; readonly message: QuorumMessage }
  | { readonly type: 'propose'; readonly command: unknown; readonly ref: number }
  | { readonly type: 'change-voters'; readonly names: readonly string[]; readonly ref: number }
  | { readonly type: 'resign' }
  /** The machine may have slept, for an unknown time. */
  | { readonly type: 'slept' }
  /** Makes these replicas the voters, in place of any change that has not begun. */
  | { readonly type: 'steer'; readonly ids: readonly string[] }
  | { readonly type: 'resume' }
  /** The replica's next election has a term above this one. A leader starts it at once. */
  | { readonly type: 'raise'; readonly term: number }
  /** Whether this replica may lead from now on. `forGood`: it will never be eligible again. */
  | { readonly type: 'eligible'; readonly eligible: boolean; readonly forGood?: boolean }
  /** Another member uses another valid name of this one. */
  | { readonly type: 'called'; readonly name: string };

/** Why a request was refused. After `lost` the command may still be applied. After all others it will not. */
export type Refusal =
  | 'not-leader'
  | 'lost'
  | 'overloaded'
  | 'busy'
  | 'unreachable'
  | 'strangers'
  | 'too-large'
  | 'not-carried'
  | 'unwelcome'
  | 'failed';

/** The effects of a replica, in their order. Those after a `save` wait until the state is saved. */
export type ReplicaEffect =
  | { readonly type: 'save'; readonly state: SavedState }
  | { readonly type: 'send'; readonly message: QuorumMessage }
  | { readonly type: 'settled'; readonly ref: number; readonly result?: unknown; readonly refused?: Refusal }
  | {
      readonly type: 'applied';
      readonly command: unknown;
      readonly result: unknown;
      readonly index: number;
      readonly term: number;
    }
  | { readonly type: 'restored' }
  /** These voters have lost their saved state, and no majority is left that knows what was decided. */
  | { readonly type: 'forgotten'; readonly names: readonly string[] }
  /** The machine threw. */
  | { readonly type: 'failed'; readonly what: 'apply' | 'snapshot' | 'restore'; readonly error: unknown };
