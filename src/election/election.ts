/**
 * Leader election. One of a known set of voters leads at a time. It has a lease from a majority of them, and a fencing
 * token that increases with each leader. The election is a quorum whose log has no commands.
 */

import type { ModuleEvents } from '../cluster/module-host.js';
import { GossipError } from '../errors.js';
import type { Clock, Cluster, Member } from '../index.js';
import type { QuorumHost } from '../quorum/host.js';
import type { Leadership, Quorum, QuorumStorage } from '../quorum/index.js';
import { findMember, membersNamed } from '../quorum/names.js';
import { startQuorum } from '../quorum/quorum.js';
import { type Kinds, readOptions } from '../read-options.js';

/** The options of {@link createElection}. */
export interface ElectionOptions {
  /** The name of the election, the same at all members. A cluster may have several. 1 to 64 characters. */
  name: string;
  /**
   * The first voters: 1 to 9 addresses or member ids, the same list at all members, in any order. Use the kind of name
   * that stays the same when a voter restarts. Voters vote and may lead. Other members only follow who leads, until
   * `changeVoters` makes them voters.
   */
  voters: readonly string[];
  /**
   * Whether this member may lead. It is called again and again with this member, for example `({ tags }) =>
   * tags.includes('db')` or `({ metadata }) => metadata.zone === 'eu'`. A leader that may no longer lead hands over.
   * Default: yes.
   */
  eligible?: (self: Member) => boolean;
  /**
   * How long a leader leads without an answer from a majority, in ms: 100 to 600,000, the same at all members. Default
   * 2000. After a leader has failed, a new one leads within 1.25 to 3 times this. The clocks of the voters may differ
   * in speed by 10 %.
   */
  leaseMs?: number;
  /** Saves the state of a voter. Use it at all voters or at none: see the guide. */
  storage?: QuorumStorage;
  /** Resigns and closes when it fires. */
  signal?: AbortSignal;
  /** Monotonic time, for tests and simulations. Default: the platform's clock. */
  clock?: Clock;
  /** Returns random numbers in [0, 1), for tests and simulations. Default: `Math.random`. */
  random?: () => number;
}

/** The leader, as one member knows it. */
export interface Leader {
  /** Its name among the voters: an address or a member id. */
  readonly name: string;
  /** The member itself; `undefined` when this member does not know it. */
  readonly member: Member | undefined;
  /** Its fencing token. */
  readonly token: number;
  /** This member is the leader. */
  readonly mine: boolean;
}

/** A leadership of this member. */
export interface Lease {
  /**
   * The fencing token. It is higher than that of every earlier leader. Send it with every change that the leader makes
   * to an outside system, and let that system refuse a token lower than the highest one it has seen. Nothing else stops
   * a change that was sent before and arrives late.
   */
  readonly token: number;
  /**
   * Fires when the leadership is over. A process that stood still notices that late, so call `isValid` before anything
   * that must not happen twice.
   */
  readonly signal: AbortSignal;
  /** Whether this member leads at this moment, by its clock. */
  isValid(): boolean;
}

/** The events of an election, by name. */
export interface ElectionEvents {
  /** This member leads. A new handler is also called for a leadership that has already begun. */
  elected: Lease;
  /** This member no longer leads: it has resigned, was replaced, or has lost contact with the majority. */
  lost: Lease;
  /**
   * This member knows of another leader than before; `undefined`: it knows of none. A new handler is also called for a
   * leader that was known before `createElection` resolved.
   */
  changed: { readonly leader: Leader | undefined; readonly before: Leader | undefined };
}

/** An election at one member. Made by {@link createElection}. */
export interface Election extends AsyncDisposable {
  /** The leader, as far as this member knows. News takes a moment to arrive, and the leader may have changed since. */
  readonly leader: Leader | undefined;
  /** The leadership of this member, while it leads. */
  readonly lease: Lease | undefined;
  /** The token of this member, while it leads. */
  readonly token: number | undefined;
  /** Whether this member leads at this moment. It reads the clock, and is false as soon as the lease has run out. */
  isLeader(): boolean;
  /** The names of the voters, as far as this member knows. */
  readonly voters: readonly string[];
  /**
   * Calls a handler for an event. A handler that fails is counted (`handlersFailed`) and logged. @returns a function
   * that removes the handler.
   */
  on<K extends keyof ElectionEvents>(event: K, handler: (event: ElectionEvents[K]) => unknown): () => void;
  /**
   * If this member leads, hands over to a voter that may lead. Resolves when it no longer leads, within half a lease.
   * It may be elected again later.
   */
  resign(): Promise<void>;
  /**
   * Replaces the set of voters by joint consensus. Any member may call this. Without `storage`, the new voters must be
   * among those of the option `voters`.
   * @throws GossipError `ERR_OPTION`: the list is not valid. `ERR_REFUSED`: this member is a leaf that does not vote.
   *   `ERR_UNREACHABLE`: there is no leader, or a new voter has not caught up; nothing was changed. `ERR_TIMEOUT`: the
   *   change may or may not have happened. `ERR_ABORTED`, `ERR_CLOSED`.
   */
  changeVoters(voters: readonly string[], options?: { timeoutMs?: number; signal?: AbortSignal }): Promise<void>;
  /** Every counter, and the present size of everything that can grow. */
  stats(): Record<string, number>;
  /**
   * Resigns, waits until the other voters can decide without this one (at most five `leaseMs`), and stops. Idempotent.
   */
  close(): Promise<void>;
}

const KINDS: Kinds<ElectionOptions> = {
  name: 'text',
  voters: 'any',
  eligible: 'function',
  leaseMs: 'number',
  storage: 'object',
  signal: 'signal',
  clock: 'object',
  random: 'function',
};

/** The log of an election has no commands. */
const NOTHING = { apply: () => null, snapshot: () => null, restore: () => {} };

/**
 * Takes part in an election. At a voter this resolves when the next voter may be restarted. The first voters resolve at
 * once. A restarted one resolves when the others have added it again, after about two leases.
 * @throws GossipError `ERR_OPTION`, `ERR_STORAGE` (the saved state is damaged), and errors of `storage.load`.
 * @example
 * ```ts
 * import { createElection } from 'isogossip/election';
 *
 * const election = await createElection(cluster, { name: 'scheduler', voters: [cluster.address] });
 * election.on('elected', ({ token }) => console.log(`this member leads with token ${token}`));
 * ```
 */
export async function createElection(cluster: Cluster, options: ElectionOptions): Promise<Election> {
  const { name, eligible, ...others } = readOptions(options, KINDS);
  if (typeof name !== 'string' || name.length < 1 || name.length > 64) {
    throw new GossipError('ERR_OPTION', 'option name must be a string of 1 to 64 characters');
  }
  const quorum = await startQuorum<never, null>(cluster, {
    ...others,
    name: `election ${name}`,
    machine: NOTHING,
    // Otherwise any member could fill the voters' log.
    accepts: () => false,
    ...(eligible && { eligible: () => eligible(cluster.self) }),
  });
  await quorum.whenReady();
  return new ElectionMember(cluster, quorum, quorum.host);
}

class ElectionMember implements Election {
  readonly #events: ModuleEvents<ElectionEvents>;
  #lease: (Lease & { end(): void }) | undefined;
  #known: Leadership | undefined;
  /** The leader that was known before the application could add a handler. */
  readonly #first: Leadership | undefined;

  constructor(
    private readonly cluster: Cluster,
    private readonly quorum: Quorum<never, null>,
    host: QuorumHost,
  ) {
    this.#events = host.events({ elected: 1, lost: 1, changed: 1 });
    quorum.on('leadership', ({ now }) => this.#changed(now));
    // The quorum may know a leader already.
    this.#changed(quorum.leadership);
    this.#first = this.#known;
  }

  #changed(now: Leadership | undefined): void {
    const before = this.#known;
    if (now?.token === before?.token) return;
    this.#known = now;
    const ended = this.#lease;
    if (ended) {
      this.#lease = undefined;
      ended.end();
      this.#events.emit('lost', ended);
    }
    if (now?.mine) this.#events.emit('elected', this.#begin(now.token));
    this.#events.emit('changed', { leader: this.#leaderOf(now), before: this.#leaderOf(before) });
  }

  #begin(token: number): Lease {
    const over = new AbortController();
    const isValid = () => this.quorum.isLeader() && this.quorum.leadership?.token === token;
    const end = () => over.abort(new GossipError('ERR_ABORTED', 'the leadership is over'));
    this.#lease = { token, signal: over.signal, isValid, end };
    return this.#lease;
  }

  #leaderOf(leadership: Leadership | undefined): Leader | undefined {
    if (!leadership) return undefined;
    const { leader: name, token, mine } = leadership;
    const { cluster } = this;
    const member = mine ? cluster.self : (findMember(cluster, name) ?? membersNamed(cluster, name)[0]);
    return { name, token, mine, member };
  }

  get leader(): Leader | undefined {
    return this.#leaderOf(this.quorum.leadership);
  }

  get lease(): Lease | undefined {
    return this.#lease?.isValid() ? this.#lease : undefined;
  }

  get token(): number | undefined {
    return this.lease?.token;
  }

  isLeader(): boolean {
    return this.quorum.isLeader();
  }

  get voters(): readonly string[] {
    return this.quorum.voters;
  }

  on<K extends keyof ElectionEvents>(event: K, handler: (event: ElectionEvents[K]) => unknown): () => void {
    const remove = this.#events.on(event, handler);
    let isRemoved = false;
    const lease = this.#lease;
    const known = this.#known;
    const late = (value: unknown, isSo: () => boolean) =>
      queueMicrotask(() => !isRemoved && isSo() && this.#events.call(event, () => handler(value as never)));
    // The leadership may have begun before the application could add a handler.
    if (event === 'elected' && lease) late(lease, () => lease === this.#lease);
    if (event === 'changed' && known && known === this.#first)
      late({ leader: this.#leaderOf(known), before: undefined }, () => known === this.#known);
    return () => {
      isRemoved = true;
      remove();
    };
  }

  resign(): Promise<void> {
    return this.quorum.resign();
  }

  changeVoters(voters: readonly string[], options?: { timeoutMs?: number; signal?: AbortSignal }): Promise<void> {
    return this.quorum.changeVoters(voters, options);
  }

  stats(): Record<string, number> {
    return { handlersFailed: 0, ...this.quorum.stats() };
  }

  /** The quorum emits `leadership` when it closes, which ends the lease. */
  close(): Promise<void> {
    return this.quorum.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
