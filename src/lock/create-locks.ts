/** Starts locks at a member: reads the options, and connects the quorum with the voter's and the client's part. */
import { ModuleHost } from '../cluster/module-host.js';
import { GossipError } from '../errors.js';
import type { Clock, Cluster } from '../index.js';
import { platformClock } from '../quorum/clock.js';
import { createQuorum, type QuorumStorage } from '../quorum/index.js';
import { type Kinds, readOptions } from '../read-options.js';
import { type Answer, type Command, isCommand, LOCK_LIMITS } from './commands.js';
import { Locks, type LocksHost } from './locks.js';
import { LockVoter } from './voter.js';

/** The options of {@link createLocks}. Only `voters` is required. */
export interface LocksOptions {
  /**
   * The members that keep the locks: 1 to 9 addresses or member ids, the same list at all members. Use the kind of name
   * that stays the same when a voter restarts. With three voters one may fail, with five two. All other members are
   * clients, leaves too.
   */
  voters: readonly string[];
  /** The name of these locks. It is needed when a cluster has several sets of locks. Default `locks`. */
  name?: string;
  /** Saves the state of a voter. Default: none; a restarted voter gets its state from the others. */
  storage?: QuorumStorage;
  /**
   * A holder that the voters have not heard for this long loses its locks, in ms: 500 to 600,000, default 15,000. Each
   * member may have its own value. With at least six times `leaseMs`, locks survive a change of the leading voter.
   */
  sessionTtlMs?: number;
  /**
   * How long a voter leads without an answer from a majority, in ms; see `isogossip/quorum`. The same at all voters.
   * Default 2000.
   */
  leaseMs?: number;
  /** Time, for tests and simulations. Default: the platform's. */
  clock?: Clock;
  /** Returns random numbers in [0, 1), for tests and simulations. Default: `Math.random`. */
  random?: () => number;
  /** Closes the locks when it fires. */
  signal?: AbortSignal;
}

const KINDS: Kinds<LocksOptions> = {
  voters: 'any',
  name: 'text',
  storage: 'object',
  sessionTtlMs: 'number',
  leaseMs: 'number',
  clock: 'object',
  random: 'function',
  signal: 'signal',
};

/**
 * Starts locks at this member. It becomes a voter when it is in `voters`, and a client otherwise. At a voter this
 * resolves when the next voter may be restarted. The first voters resolve at once. A restarted one resolves when the
 * others have added it again, after about two leases.
 *
 * Call it once for each name. The options must be the same at all voters.
 * @throws GossipError `ERR_OPTION`, and errors of the storage.
 * @example
 * ```ts
 * import { createLocks } from 'isogossip/lock';
 *
 * const locks = await createLocks(cluster, { voters: [cluster.address] }); // three or five voters in production
 * await using lock = await locks.acquire('invoices');
 * console.log(lock.token);
 * ```
 */
export async function createLocks(cluster: Cluster, given: LocksOptions): Promise<Locks> {
  const options = readOptions(given, KINDS);
  const { name = 'locks', sessionTtlMs = 15_000, clock = platformClock(), signal } = options;
  const { ttlMsMin, ttlMsMax } = LOCK_LIMITS;
  if (!Number.isInteger(sessionTtlMs) || sessionTtlMs < ttlMsMin || sessionTtlMs > ttlMsMax) {
    const range = `an integer from ${ttlMsMin} to ${ttlMsMax}`;
    throw new GossipError('ERR_OPTION', `option sessionTtlMs is ${sessionTtlMs}; it must be ${range}`);
  }
  let locks: Locks | undefined;
  let host: LocksHost | undefined;
  const voter = new LockVoter({
    clock,
    cluster,
    tell: (member, answer) => locks?.tell(member, answer),
    count: (what) => host?.count(what),
  });
  const { voters, storage, leaseMs, random } = options;
  const quorum = await createQuorum<Command, Answer>(cluster, {
    name: `lock/${name}`,
    voters,
    machine: voter.machine,
    // A member may only send calls of its own. Verdicts come from voters.
    accepts: (command, from) =>
      isCommand(command) &&
      (command.type === 'open' || command.type === 'turn'
        ? command.member === from.id
        : (locks?.isVoter(from) ?? false)),
    watches: false,
    clock,
    ...(storage && { storage }),
    ...(leaseMs !== undefined && { leaseMs }),
    ...(random && { random }),
  });
  // After the quorum, so that `leave()` closes the locks first.
  host = new ModuleHost(cluster, { kind: 'locks', name, clock });
  locks = new Locks(host, quorum, voter, { name, sessionTtlMs, clock, signal });
  voter.start(quorum);
  if (signal?.aborted) await locks.close();
  await quorum.whenReady();
  return locks;
}
