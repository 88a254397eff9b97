/** The API of a quorum. */
import type { Leadership } from './machine.js';
import type { RecoverOptions } from './options.js';

/** Options for a command or a query. */
export interface ProposeOptions {
  /** How long to wait for the result, in ms. Default 10,000. */
  timeoutMs?: number;
  /** Cancels the wait when aborted. A command that was already sent may still be applied. */
  signal?: AbortSignal;
  /**
   * Set to true if the state machine ignores duplicates of this command. If the outcome of an
   * attempt is unknown, the command is then retried until the timeout. Default false.
   */
  idempotent?: boolean;
}

/** The events of a quorum, by name. */
export interface QuorumEvents<Command, Result> {
  /** The known leader changed. `undefined` means that this member knows of no leader. */
  leadership: {
    readonly now: Leadership | undefined;
    readonly previous: Leadership | undefined;
  };
  /** The local state machine applied a command. Emitted only on voters. */
  applied: { readonly command: Command; readonly result: Result; readonly index: number; readonly term: number };
  /**
   * The local state machine was restored from another voter's snapshot. Commands included in the
   * snapshot may not have emitted `applied`. Emitted only on voters.
   */
  restored: Record<string, never>;
}

/** One member's handle to a replicated state machine. Created by {@link createQuorum}. */
export interface Quorum<Command, Result, Question = never, Answer = never> extends AsyncDisposable {
  /** The leader, as far as this member knows. */
  readonly leadership: Leadership | undefined;
  /** The names of the voters, as far as this member knows. */
  readonly voters: readonly string[];
  /**
   * True once it is safe, from this member's side, to restart the next voter. That is the case when
   * this voter takes part in decisions, when this member is not a voter, or when no reachable voter
   * has committed anything yet.
   *
   * A voter without `storage` loses its state when it restarts, and takes part again after the
   * others have added it. This usually takes up to twice `leaseMs`, or four times if the leader
   * died. After ten times `leaseMs`, `ready` becomes true regardless and a warning is logged. It
   * never changes back to false.
   */
  readonly ready: boolean;
  /** Resolves when {@link ready} becomes true or the quorum is closed. */
  whenReady(): Promise<void>;
  /**
   * Returns true if this member is the leader right now. It checks the clock, so it returns false
   * as soon as the lease expires.
   */
  isLeader(): boolean;
  /**
   * Sends a command to the leader, which replicates it to all voters. Any member may call this.
   * @returns the result of the state machine's `apply`.
   * @throws GossipError with one of these codes:
   * - `ERR_TIMEOUT`: no response arrived in time, or the leader lost its leadership. The command
   *   **may or may not have been applied, and may still be applied later**. With `idempotent`, it
   *   was retried until the timeout.
   * - `ERR_ABORTED`: the outcome is unknown, as with `ERR_TIMEOUT`.
   * - `ERR_UNREACHABLE`: no leader was found in time. The command was not applied.
   * - `ERR_OVERLOADED`: too many commands are pending. The command was not applied.
   * - `ERR_HANDLER`: `apply` threw, and the state is unchanged.
   * - `ERR_TOO_LARGE`, `ERR_CODEC`, `ERR_REFUSED`, `ERR_CLOSED`: the command was not applied.
   */
  propose(command: Command, options?: ProposeOptions): Promise<Result>;
  /**
   * Runs a read-only query on the leader's state machine while the leader holds its lease. The
   * result reflects every command committed before the call. Throws the same errors as
   * {@link propose}.
   */
  query(question: Question, options?: Omit<ProposeOptions, 'idempotent'>): Promise<Answer>;
  /**
   * Registers an event handler. If it throws or rejects, the error is logged and counted in
   * `handlersFailed`.
   * @returns a function that removes the handler.
   */
  on<K extends keyof QuorumEvents<Command, Result>>(
    event: K,
    handler: (event: QuorumEvents<Command, Result>[K]) => unknown,
  ): () => void;
  /**
   * If this member is the leader, hands leadership over to a voter whose log is up to date.
   * Resolves when this member is no longer the leader, within half of `leaseMs`.
   */
  resign(): Promise<void>;
  /**
   * Replaces the set of voters. The change uses Raft's joint consensus, so the old and new sets
   * never decide independently. Without `storage`, every new voter must be listed in the `voters`
   * option. A voter listed there keeps the name that the option gives it. A leaf may request a
   * change only if it is a voter itself.
   * @throws GossipError `ERR_OPTION` if the list is invalid or the voters are automatic.
   *   `ERR_UNREACHABLE` if a new voter did not catch up in time; the voters are then unchanged. Also
   *   `ERR_REFUSED` and the other errors of {@link propose}.
   */
  changeVoters(voters: readonly string[], options?: Omit<ProposeOptions, 'idempotent'>): Promise<void>;
  /**
   * Recovers automatic voters after a majority of them has crashed. Call it on one survivor, and
   * only when the missing voters are stopped. The survivor with the newest state continues; changes
   * that only the missing voters had are lost. Nothing is granted until all earlier leases have expired.
   * Before the first quorum, it confirms that nothing runs at unresponsive addresses of `join`.
   * @returns true when the quorum works again, or false if there was nothing to recover.
   * @throws GossipError `ERR_OPTION` without the confirmation, or with a fixed list of voters (see
   *   `recoverQuorum`). `ERR_REFUSED` on a leaf. Also `ERR_TIMEOUT` and `ERR_CLOSED`.
   */
  recover(options: RecoverOptions): Promise<boolean>;
  /** Returns all counters and gauges. */
  stats(): Record<string, number>;
  /**
   * Hands over leadership if this member is the leader, then stops. If the others cannot reach a
   * majority without this voter and a restarted voter is about to be added, it first waits for
   * that, for at most five times `leaseMs`. An automatic voter waits as long for its vote to be
   * handed over. `cluster.leave()` calls this automatically. Idempotent.
   */
  close(): Promise<void>;
}
