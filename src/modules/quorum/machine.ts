/**
 * The interface of a replicated state machine, and of a quorum's leadership. All voters apply the same commands in the
 * same order, and so hold the same state.
 */

/**
 * A state machine that a quorum replicates to all of its voters. After passing it to
 * {@link createQuorum}, access it only through the quorum.
 *
 * - It must be deterministic. The effect and result of `apply` may depend only on the commands
 *   applied so far, not on a clock, random numbers or I/O. If a command needs a timestamp or a
 *   random number, put it in the command.
 * - Commands, queries, their results and snapshots are encoded with the cluster's codec. They must
 *   be plain values, not class instances, and `undefined` is omitted. A command is limited to 32
 *   KiB and 32 levels of nesting, and must not contain `NaN`, `Infinity` or strings with unpaired
 *   surrogates. The `json` codec turns bytes and dates into strings, so with it a command must not
 *   contain either. A snapshot must fit within the cluster's `limits.frameBytesMax`.
 * - If `apply` throws, it must leave the state unchanged, or the voters would diverge after the
 *   next snapshot. The proposer gets `ERR_HANDLER`, and the voters log the error and continue.
 *   `query` may also throw. Given an invalid snapshot, `restore` must throw before it changes
 *   anything; the voter then keeps its state.
 * - A command can arrive twice if its proposer retries after an unknown outcome. If it must take
 *   effect only once, give it an id that the state machine remembers.
 */
export interface ReplicatedMachine<Command, Result, Question = never, Answer = never> {
  /**
   * Applies a committed command. A majority of the voters has stored it, and it is never undone.
   * @param at - `index` increases with each command. `term` is the term of the leader that accepted
   *   the command, and never decreases. Both are the same on all voters, so either can serve as a
   *   fencing token.
   */
  apply(command: Command, at: { readonly index: number; readonly term: number }): Result;
  /**
   * Handles a read-only query and must not change the state. It is called only on the leader, while
   * the lease is valid and after every committed command has been applied.
   */
  query?(question: Question): Answer;
  /**
   * Returns the whole state. The value is saved and sent to other voters, so later commands must
   * not mutate it.
   */
  snapshot(): unknown;
  /** Replaces the state with a snapshot. */
  restore(snapshot: unknown): void;
}

/** The leader, as far as one member knows. */
export interface Leadership {
  /** The leader's address or member id, as written in the `voters` option. */
  readonly leader: string;
  /**
   * The fencing token, which is this leader's Raft term. Each new leader has a higher token than
   * all earlier ones. Send it with every write the leader makes to an external system, and have
   * that system reject any token lower than the highest it has seen.
   */
  readonly token: number;
  /**
   * True if this member is the leader. Call `isLeader()` to check that its lease is still valid.
   */
  readonly mine: boolean;
}
