/** The requests that members send to voters, their responses, and validation of both. */
import { GossipError, type GossipErrorCode } from '../../base/errors.js';
import type { Refusal } from './input.js';
import type { Standing } from './replica.js';

/** The result of a request to the leader. */
export type Outcome =
  | { readonly result: unknown }
  /** `failed`: the machine threw. */
  | { readonly refused: Refusal; readonly failed?: boolean };

/** A request to the leader. */
export type LeaderRequest =
  | { readonly do: 'propose'; readonly value: unknown }
  | { readonly do: 'query'; readonly value: unknown }
  | { readonly do: 'change'; readonly value: readonly string[] };

/** A request to a voter. */
export type VoterRequest =
  | LeaderRequest
  /**
   * A long poll for the leader. The voter responds when its leader's token differs from this one, or after a timeout.
   * No leader has the token -1, so that gets an immediate response.
   */
  | { readonly do: 'watch'; readonly token: number };

/** A voter's response: the outcome and the current leader. */
export interface VoterResponse {
  readonly outcome?: Outcome | undefined;
  readonly leader?: string | undefined;
  readonly token: number;
  readonly voters: readonly string[];
  /** The option `voters`; empty for automatic voters. Absent beside an `outcome`. */
  readonly listed?: readonly string[];
  /** Whether the voter takes part in decisions. `ends`: it is closing. Absent if the member is no voter. */
  readonly standing?: Standing | 'ends';
}

const REFUSED: Partial<Record<Refusal, [code: GossipErrorCode, text: string]>> = {
  'too-large': ['ERR_TOO_LARGE', 'the command exceeds the limit of 32 KiB'],
  'not-carried': [
    'ERR_CODEC',
    'a command must be plain data nested at most 32 levels deep, without NaN, Infinity or unpaired surrogates',
  ],
  unwelcome: ['ERR_REFUSED', 'the voter does not allow this member to make this request'],
  overloaded: ['ERR_OVERLOADED', 'too many commands are waiting to be committed'],
  unreachable: ['ERR_UNREACHABLE', 'a new voter did not catch up in time; nothing was changed'],
  strangers: ['ERR_OPTION', 'without storage, every new voter must be listed in option voters'],
};

/** The outcome when the machine threw. Versions without `failed` treat it as a refusal and do not retry. */
export const FAILED: Outcome = { refused: 'unwelcome', failed: true };

/**
 * The error for a request that was certainly not carried out. `undefined`: it may still succeed when it is sent again.
 */
export function refusal(outcome: Outcome | undefined): GossipError | undefined {
  if (!outcome || !('refused' in outcome)) return undefined;
  if (outcome.failed)
    return new GossipError('ERR_HANDLER', "the quorum's state machine threw an error; see the voters' logs");
  const { refused } = outcome;
  // A peer may send the name of a property that every object has, such as `toString`.
  const why = Object.hasOwn(REFUSED, refused) ? REFUSED[refused] : undefined;
  return why && new GossipError(...why);
}

/** Whether this is a request to the leader. */
export function isLeaderRequest(request: Partial<VoterRequest>): request is LeaderRequest {
  return request.do === 'propose' || request.do === 'query' || (request.do === 'change' && isVoters(request.value));
}

/** Whether this is a list of voters' names. */
function isVoters(value: unknown, least = 1): value is readonly string[] {
  return (
    Array.isArray(value) &&
    value.length >= least &&
    value.length <= 9 &&
    value.every((name) => typeof name === 'string')
  );
}

/** Validates a voter's response. */
export function isVoterResponse(value: unknown): value is VoterResponse {
  const response = value as Partial<VoterResponse> | null;
  const { outcome } = response ?? {};
  return (
    typeof response === 'object' &&
    response !== null &&
    Number.isSafeInteger(response.token) &&
    (response.leader === undefined || typeof response.leader === 'string') &&
    isVoters(response.voters) &&
    (response.listed === undefined || isVoters(response.listed, 0)) &&
    (outcome === undefined || isOutcome(outcome))
  );
}

function isOutcome(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return !('refused' in value) || typeof value.refused === 'string';
}
