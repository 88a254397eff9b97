/**
 * The messages between replicas, and their checks. Data from the network has been decoded, and nothing else is known
 * about it.
 */
import type { Configuration, Entry, Snapshot } from './log.js';

/**
 * A message. `from` and `to` are replica ids. `who` and `vote` may go to a name alone, whatever id its replica has now.
 */
export type QuorumMessage = { readonly from: string; readonly to: string } & Body;

/** A message without its sender. */
export type Unsigned = { readonly to: string } & Body;

type Body =
  /** Asks for the present id of the replica with this name. */
  | { readonly type: 'who' }
  | { readonly type: 'here' }
  /**
   * A vote request. `pre`: a pre-vote. `forced`: the leader asked the candidate to run, so its lease does not block
   * votes. `anew`: the vote starts a new quorum. `names`: the option `voters`, which must be the same on all voters of
   * a new quorum.
   */
  | {
      readonly type: 'vote';
      readonly term: number;
      readonly lastIndex: number;
      readonly lastTerm: number;
      readonly pre: boolean;
      readonly forced: boolean;
      readonly anew: boolean;
      readonly names: readonly string[];
      /** The candidate's wall clock. A voter of 0.10.0 refuses a vote without it. */
      readonly wallMs: number;
    }
  | {
      readonly type: 'vote-reply';
      readonly term: number;
      readonly pre: boolean;
      readonly granted: boolean;
      /** The voter's wall clock, in the reply to a pre-vote. */
      readonly wallMs?: number | undefined;
    }
  | Append
  | {
      readonly type: 'append-reply';
      readonly term: number;
      readonly sentAtMs: number;
      /** The last index up to which our log equals the leader's. `-1`: our log does not have the previous entry. */
      readonly match: number;
      readonly lastIndex: number;
      readonly eligible: boolean;
    }
  | { readonly type: 'timeout-now'; readonly term: number };

/** The leader's heartbeat, with new entries and the commit index. */
interface Append {
  readonly type: 'append';
  readonly term: number;
  /** The leader's clock. The reply repeats it, and the lease counts from it. */
  readonly sentAtMs: number;
  readonly previousIndex: number;
  readonly previousTerm: number;
  readonly entries: readonly Entry[];
  readonly commit: number;
  /** The leader is ready, and may lead. */
  readonly leads: boolean;
  /** The leader's `leaseMs`, which its followers honor. */
  readonly leaseMs: number;
  /** Present when the follower's log ends before the leader's first entry. */
  readonly snapshot?: Snapshot;
}

export type Reader<T> = (value: unknown) => value is T;
type Shape = Record<string, Reader<unknown>>;

export const isText: Reader<string> = (value): value is string => typeof value === 'string' && value.length <= 2048;
export const isFlag: Reader<boolean> = (value): value is boolean => typeof value === 'boolean';
export const isCount: Reader<number> = (value): value is number =>
  Number.isSafeInteger(value) && (value as number) >= 0;
const isMatch: Reader<number> = (value): value is number => value === -1 || isCount(value);
export const isTime: Reader<number> = (value): value is number => Number.isFinite(value);
const isAnything: Reader<unknown> = (value): value is unknown => true;
export const LEASE_MS_MAX = 600_000;
const isLease: Reader<number> = (value): value is number => isTime(value) && value > 0 && value <= LEASE_MS_MAX;
export const fits = (value: unknown, shape: Shape): boolean => {
  if (typeof value !== 'object' || value === null) return false;
  for (const key of Object.keys(shape)) if (!shape[key]?.((value as Record<string, unknown>)[key])) return false;
  return true;
};

/** Above the largest number of voters in both sets of a change. */
const LIST_MAX = 1024;
export const isList =
  <T>(read: Reader<T>): Reader<T[]> =>
  (value): value is T[] =>
    Array.isArray(value) && value.length <= LIST_MAX && value.every(read);
export const isOptional =
  <T>(read: Reader<T>): Reader<T | undefined> =>
  (value): value is T | undefined =>
    value === undefined || read(value);
const CONFIGURATION: Shape = {
  voters: isList(isText),
  next: isOptional(isList(isText)),
  all: isOptional(isList(isText)),
};
export const isConfiguration: Reader<Configuration> = (value): value is Configuration => fits(value, CONFIGURATION);

const ENTRIES: Record<string, Shape> = {
  start: { term: isCount },
  voters: { term: isCount, configuration: isConfiguration },
  command: { term: isCount, command: isAnything },
};
const isEntry: Reader<Entry> = (value): value is Entry => {
  const shape = shapeOf(ENTRIES, value);
  return shape !== undefined && fits(value, shape);
};
const SNAPSHOT: Shape = { index: isCount, term: isCount, configuration: isConfiguration, state: isAnything };
const isSnapshot: Reader<Snapshot> = (value): value is Snapshot => fits(value, SNAPSHOT);

const ENVELOPE: Shape = { from: isText, to: isText };
const SHAPES: Record<QuorumMessage['type'], Shape> = {
  who: {},
  here: {},
  vote: {
    term: isCount,
    lastIndex: isCount,
    lastTerm: isCount,
    pre: isFlag,
    forced: isFlag,
    anew: isFlag,
    names: isList(isText),
    wallMs: isTime,
  },
  'vote-reply': { term: isCount, pre: isFlag, granted: isFlag, wallMs: isOptional(isTime) },
  append: {
    term: isCount,
    sentAtMs: isTime,
    previousIndex: isCount,
    previousTerm: isCount,
    entries: isList(isEntry),
    commit: isCount,
    leads: isFlag,
    leaseMs: isLease,
    snapshot: isOptional(isSnapshot),
  },
  'append-reply': { term: isCount, sentAtMs: isTime, match: isMatch, lastIndex: isCount, eligible: isFlag },
  'timeout-now': { term: isCount },
};

function shapeOf(shapes: Record<string, Shape>, value: unknown): Shape | undefined {
  const type = (value as { type?: unknown } | null)?.type;
  return typeof type === 'string' && Object.hasOwn(shapes, type) ? shapes[type] : undefined;
}

/** Checks a message. @returns `undefined` when it is not valid. */
export function readMessage(value: unknown): QuorumMessage | undefined {
  const shape = shapeOf(SHAPES, value);
  return shape && fits(value, ENVELOPE) && fits(value, shape) ? (value as QuorumMessage) : undefined;
}

/** The state that a replica saves. */
export interface SavedState {
  readonly id: string;
  readonly term: number;
  readonly votedFor?: string | undefined;
  readonly snapshot: Snapshot;
  readonly entries: readonly Entry[];
  /** The lease of its latest leader, which it still honors after a restart with a shorter `leaseMs`. */
  readonly leaseMs?: number | undefined;
  /** Set by `recoverQuorum`: an operator has said that the voters which knew more are gone. */
  readonly recovers?: boolean | undefined;
}

/** Checks saved state. @returns `undefined` when it is not valid. */
export function readSavedState(value: unknown): SavedState | undefined {
  const shape = {
    id: isText,
    term: isCount,
    // MessagePack saves `undefined` as null.
    votedFor: (one: unknown): one is unknown => one === null || isOptional(isText)(one),
    snapshot: isSnapshot,
    entries: isList(isEntry),
    leaseMs: isOptional(isLease),
    recovers: isOptional(isFlag),
  };
  return fits(value, shape) ? (value as SavedState) : undefined;
}
