/** The options of a quorum: types and checks. Every error names the option and says how to fix it. */
import { bad, type Kinds, readOptions } from '../../base/read-options.js';
import type { Clock, Member } from '../../index.js';
import type { ReplicatedMachine } from './machine.js';
import { LEASE_MS_MAX } from './messages.js';
import { plainName, readName } from './names.js';

/** Access checks for other members' commands and queries. An omitted check allows everything. */
export interface AcceptsEach<Command, Question> {
  command?: (command: Command, from: Member) => boolean;
  question?: (question: Question, from: Member) => boolean;
}

/**
 * Voters that follow identical replicas as they start and stop. The leader keeps up to five of the
 * members with the tag as voters. The cluster's `join` must resolve to every running replica,
 * including this one and those that are not ready.
 */
export interface AutomaticVoters {
  /** The tag of the members that may vote. Members without it, and leaves, are non-voters. */
  tag: string;
  /** How many members with the tag must be running to found the first quorum. Later it has no effect. */
  expect: number;
  /**
   * Recovers from a lost majority when `join` no longer resolves to the missing voters and all
   * addresses that it does resolve to respond. Set it only if `join` lists every running replica,
   * ready or not; otherwise a partition can cause two leaders. A quorum from `createQuorum` never
   * recovers by itself without it, because a recovery can lose committed commands. Default: `false`.
   */
  autoRecover?: boolean;
}

/** The options of `recover()`. */
export interface RecoverOptions {
  /**
   * Confirms that the missing voters are stopped. A survivor cannot tell a crash from a partition,
   * and if they are still running, there will be two leaders.
   */
  confirmStopped: true;
}

/** The options of {@link createQuorum}. */
export interface QuorumOptions<Command, Result, Question = never, Answer = never> {
  /**
   * The quorum's name, at most 128 characters and the same on every member. A cluster may have
   * several quorums with different names.
   */
  name: string;
  /**
   * The initial voters: 1 to 9 addresses or member ids, whichever stay the same when a voter
   * restarts. Every member must use the same names, in any order. Members not in the list are
   * non-voters; `changeVoters` can make them voters. A voter that already knows a newer
   * set of voters uses that set instead. With ids, give no gateway `expose: '*'`: otherwise
   * a leaf can take the id of an absent voter, and then vote and end locks.
   *
   * For replicas without stable names, pass {@link AutomaticVoters} instead.
   */
  voters: readonly string[] | AutomaticVoters;
  /** The state machine that each voter applies the committed commands to. */
  machine: ReplicatedMachine<Command, Result, Question, Answer>;
  /**
   * Persists a voter's state. Use it on all voters or on none. Without it, a restarted voter joins
   * as a new voter, and all state is lost if a majority restarts at the same time.
   *
   * With storage, a voter removed by `changeVoters` must not come back with an empty disk while the
   * `voters` option still lists it. If all voters in that option have empty disks, they start a
   * second quorum next to the existing one, and there are two leaders.
   */
  storage?: QuorumStorage;
  /**
   * How long a leader remains leader without a response from a majority, in ms: 100 to 600,000,
   * default 2000. Voters honor the value of their leader. After a leader fails, a new one takes over
   * within 1.25 to 3 times this value. The voters' clock rates may differ by up to 10%.
   */
  leaseMs?: number;
  /**
   * Returns whether this voter may be the leader. It is called repeatedly. An ineligible voter
   * still votes, and may become leader briefly in order to hand over. Default: always eligible.
   */
  eligible?: () => boolean;
  /**
   * Decides whether another member may propose a command or run a query (`question`). It runs on
   * the voter that receives the request. If you pass a single function, it checks all commands and
   * also queries from leaves, because a leaf may be an untrusted browser tab. By default every
   * member, including leaves, may do both.
   * @example
   * ```ts
   * const accepts = {
   *   command: (_: unknown, from: Member) => from.via === undefined, // reject leaves
   *   question: (question: unknown) => typeof question === 'string',
   * };
   * ```
   */
  accepts?: ((command: Command, from: Member) => boolean) | AcceptsEach<Command, Question>;
  /**
   * Whether a non-voting member tracks the current leader, at the cost of one request every two
   * lease periods. Default true. If false, `leadership` stays undefined on that member, but
   * `propose` and `query` still work. A leader that is a leaf cannot make such a member a voter.
   */
  watches?: boolean;
  /**
   * The time source, for tests and simulations. It must be monotonic and, unlike the cluster's
   * clock, must not add the time that the host spent asleep. Default: the platform's clock, or that
   * of a test cluster.
   */
  clock?: Clock;
  /** Returns random numbers in [0, 1), for tests and simulations. Default: `Math.random`. */
  random?: () => number;
  /** Closes the quorum when aborted. */
  signal?: AbortSignal;
}

/**
 * Persists a voter's state as one small value that is replaced on every save. The Raft log within
 * that value holds at most about 64 entries.
 */
export interface QuorumStorage {
  /**
   * Returns the last saved value, or `undefined` or `null` if nothing has been saved. Any other
   * value causes `ERR_STORAGE`.
   */
  load(): unknown | Promise<unknown>;
  /**
   * Saves the state, and must resolve only once it would survive a crash. Until then the voter
   * acknowledges nothing that depends on that state and makes no other storage call. If saving fails, the
   * voter logs the error and stops participating.
   */
  save(state: unknown): void | Promise<void>;
}

/** Checks the names of voters, and writes them as members do. @throws GossipError `ERR_OPTION` */
export function readVoters(typed: readonly string[]): readonly string[] {
  /** Source: Chubby and etcd advise 5, and 7 at most. Each vote and each command goes to all voters. */
  const VOTERS_MAX = 9;
  if (!Array.isArray(typed) || typed.length < 1 || typed.length > VOTERS_MAX)
    bad('voters', `must be an array of 1 to ${VOTERS_MAX} names`);
  const isName = (name: unknown) => typeof name === 'string' && name.trim().length > 0 && name.length <= 1024;
  if (!typed.every(isName)) bad('voters', 'must be addresses or member ids');
  const voters = typed.map(readName);
  if (new Set(voters.map(plainName)).size < voters.length) bad('voters', 'lists the same member twice');
  return voters;
}

/** Whether the option `voters` asks for automatic voters. */
export function isAutomatic(voters: readonly string[] | AutomaticVoters): voters is AutomaticVoters {
  return typeof voters === 'object' && voters !== null && !(Symbol.iterator in voters);
}

/** @throws GossipError `ERR_OPTION` */
function readAutomatic(given: AutomaticVoters, storage: unknown): AutomaticVoters {
  const kinds = { tag: 'text', expect: 'number', autoRecover: 'flag' } as const;
  const { tag, expect, autoRecover = false } = readOptions(given, kinds, 'voters.');
  if (!tag) bad('voters.tag', 'is missing or empty; pass the tag of the members that may vote');
  if (!Number.isInteger(expect) || expect < 1)
    bad('voters.expect', `is ${expect}; pass the number of replicas that found the first quorum, 1 or more`);
  if (storage) bad('storage', 'needs a fixed list of voters; automatic voters keep their state in memory');
  return { tag, expect, autoRecover };
}

const KINDS: Kinds<QuorumOptions<unknown, unknown, unknown, unknown>> = {
  name: 'text',
  voters: 'any',
  machine: 'object',
  storage: 'object',
  leaseMs: 'number',
  eligible: 'function',
  accepts: 'any',
  watches: 'flag',
  clock: 'object',
  random: 'function',
  signal: 'signal',
};

/** Checks the options. @throws GossipError `ERR_OPTION` */
export function readQuorumOptions(
  given: QuorumOptions<unknown, unknown, unknown, unknown>,
): QuorumOptions<unknown, unknown, unknown, unknown> {
  const options = readOptions(given, KINDS);
  const { name, voters, leaseMs = 2000, accepts } = options;
  if (typeof name !== 'string' || name.length < 1 || name.length > 128)
    bad('name', 'must be a string of 1 to 128 characters');
  if (!(leaseMs >= 100 && leaseMs <= LEASE_MS_MAX)) bad('leaseMs', `is ${leaseMs}; it must be 100 to 600,000 ms`);
  if (accepts !== undefined && typeof accepts !== 'function') {
    readOptions(accepts, { command: 'function', question: 'function' }, 'accepts.');
  }
  if (voters === undefined) bad('voters', 'is missing; pass { tag, expect }, or an array of 1 to 9 names');
  return { ...options, voters: isAutomatic(voters) ? readAutomatic(voters, options.storage) : readVoters(voters) };
}
