/**
 * Describes a run as plain data: a cluster and a list of timed steps. So a plan can be printed, replayed, and minimized
 * when it fails.
 */
import type { FlipFlop, NetworkOptions } from '../../src/testing/index.js';

/** Serializable network options. A delay is in milliseconds, either fixed or uniform in a range. */
export type PlainNetwork = Omit<NetworkOptions, 'delayMs'> & { delayMs?: number | readonly [number, number] };

/** One action. Members are named by their numbers: full members from 0, then leaves, v1 peers from {@link V1_FROM}. */
export type Action =
  /** Joins through another. */
  | { do: 'join'; member: number; through: number }
  /** Crashes. With `forMs`, it restarts and rejoins after that time. */
  | { do: 'crash'; member: number; how: 'killed' | 'silent' }
  /** Restarts at once with the same id and no saved state. */
  | { do: 'restart'; member: number }
  /** Hands off its messages and leaves. With `forMs`, it returns after that time, or as soon as it has left. */
  | { do: 'leave'; member: number }
  /** Removes `about` from its own member list. */
  | { do: 'forget'; member: number; about: number }
  /** Is paused for `forMs`. */
  | { do: 'suspend'; member: number }
  /** Its timers fire up to `lateMs` late. */
  | { do: 'slow'; member: number; lateMs: number }
  /** Sets its clock offset and drift for the whole run. */
  | { do: 'clock'; member: number; aheadMs: number; drift: number }
  /** Sets its wall clock ahead by `aheadMs`, for `forMs`. */
  | { do: 'set-clock'; member: number; aheadMs: number }
  | { do: 'cut'; from: number; to: number; ways: 'one' | 'both' }
  /** Blocks its incoming (`in`) or outgoing (`out`) traffic. */
  | { do: 'deafen'; member: number; ways: FlipFlop['ways'] }
  | ({ do: 'flip-flop'; member: number } & FlipFlop)
  /** Separates these members from all others. */
  | { do: 'partition'; members: readonly number[] }
  /** The whole network changes. */
  | { do: 'network'; network: PlainNetwork }
  /** All links from a member (`out`), to it (`in`), or both. */
  | { do: 'links'; member: number; ways: FlipFlop['ways']; network: PlainNetwork }
  /** Broadcasts `times` messages, one every `everyMs`. */
  | {
      do: 'broadcast';
      member: number;
      bytes: number;
      times: number;
      everyMs: number;
      reliable: boolean;
    }
  /** Sends `times` direct messages, one every `everyMs`. Their sizes vary, up to `bytes`. */
  | { do: 'send'; from: number; to: number; bytes: number; times: number; everyMs: number }
  /** Each call of its handlers takes `handlerMs`. */
  | { do: 'busy'; member: number; handlerMs: number }
  /** Limits its bandwidth in both directions. */
  | { do: 'throttle'; member: number; bytesPerS: number }
  /** Its proxy closes all connections, and for `forMs` accepts new ones and closes them. */
  | { do: 'proxy'; member: number }
  | { do: 'metadata'; member: number; bytes: number }
  /** A gateway closes and disconnects its leaves. */
  | { do: 'close-gateway'; member: number }
  /** A leaf's connection ends. */
  | { do: 'disconnect'; member: number }
  /** A leaf's page is hidden. */
  | { do: 'hide'; member: number };

/** An action with its start and duration in milliseconds. Time 0 is when the cluster has formed. */
export type Step = Action & { atMs: number; forMs?: number };

/** A whole run. */
export interface Plan {
  scenario: string;
  seed: number;
  /** The number of native full members. */
  members: number;
  /** The first `gateways` members are gateways. Leaves are assigned to them round-robin. */
  gateways: number;
  leaves: number;
  /** The number of simulated Go peers. If there are any, every member also supports v1. */
  v1: number;
  preset: 'local' | 'lan' | 'wan';
  /** `connected`: all know each other at the start. `apart`: nobody knows anybody. */
  start: 'connected' | 'apart';
  /** The network from the start to the end. */
  network: PlainNetwork;
  durationMs: number;
  steps: readonly Step[];
}

/** Numbers of v1 peers begin here. Source: the simulation's numbers of stations. */
export const V1_FROM = 1_000_000;

/** The members that an action involves. */
export function membersOf(action: Action): readonly number[] {
  if (action.do === 'partition') return action.members;
  if (action.do === 'cut' || action.do === 'send') return [action.from, action.to];
  if (action.do === 'forget') return [action.member, action.about];
  if (action.do === 'join') return [action.member, action.through];
  return action.do === 'network' ? [] : [action.member];
}
