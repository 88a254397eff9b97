/** `createQuorum`, and the application's calls, which go to the leader from any member. */

import { within } from '../../base/deadline.js';
import { GossipError } from '../../base/errors.js';
import { checkKind } from '../../base/read-options.js';
import { BRIEF_MS, checkCluster } from '../../cluster/module-host.js';
import type { Cluster } from '../../index.js';
import { checkNoScope } from '../scoped-leaf.js';
import type { ProposeOptions, Quorum } from './api.js';
import type { QuorumHost } from './host.js';
import { LeaderClient } from './leader-client.js';
import { type AnyOptions, type QuorumEvent, QuorumMember } from './member.js';
import { readSavedState } from './messages.js';
import { findMember } from './names.js';
import type { Use } from './operate.js';
import { type QuorumOptions, readQuorumOptions, readVoters } from './options.js';
import { type LeaderRequest, refusal, type VoterResponse } from './requests.js';
import { readCommand } from './size.js';

/**
 * Starts a quorum on this member. Call it on every member that votes, proposes commands or runs
 * queries. `cluster.leave()` closes the quorum gracefully.
 * @throws GossipError `ERR_OPTION`, `ERR_STORAGE` if the saved state is corrupt, and any error from
 *   `storage.load` or `machine.restore`.
 * @example
 * ```ts
 * import { createQuorum } from 'isogossip/quorum';
 *
 * let total = 0;
 * const quorum = await createQuorum<number, number>(cluster, {
 *   name: 'total',
 *   voters: [cluster.address],
 *   machine: {
 *     apply: (by) => (total += by),
 *     snapshot: () => total,
 *     restore: (saved) => {
 *       total = saved as number;
 *     },
 *   },
 * });
 * console.log(await quorum.propose(5)); // 5
 * ```
 */
export async function createQuorum<C, R, Q = never, A = never>(
  cluster: Cluster,
  given: QuorumOptions<C, R, Q, A>,
): Promise<Quorum<C, R, Q, A>> {
  checkCluster('createQuorum', cluster);
  const quorum = await startQuorum(cluster, given);
  quorum.host.duringLeave({ resign: () => quorum.host.within(quorum.close(), BRIEF_MS) });
  return quorum;
}

/** @internal */
export type HostedQuorum<C, R, Q, A> = Quorum<C, R, Q, A> & {
  readonly host: QuorumHost;
  /** For errors: why there may be no leader. Empty, or it starts with a semicolon. */
  readonly absence: string;
};

/** @internal `createQuorum` for modules that share the quorum's host. */
export async function startQuorum<C, R, Q = never, A = never>(
  cluster: Cluster,
  given: QuorumOptions<C, R, Q, A>,
  use: Use = {},
): Promise<HostedQuorum<C, R, Q, A>> {
  const options = readQuorumOptions(given as unknown as AnyOptions);
  // A replica that has lost the backend cannot be told from a stopped one, so two quorums could form.
  if (!Array.isArray(options.voters) && cluster.address.startsWith('relay://')) {
    const fix = 'use whileLeader, or createLocks without voters, which rest on the backend';
    throw new GossipError('ERR_OPTION', `automatic voters are not safe over the relay of a backend; ${fix}`);
  }
  const value = (await options.storage?.load()) ?? undefined;
  const saved = readSavedState(value);
  // A voter that ignored damaged state would forget its promises.
  if (value !== undefined && !saved)
    throw new GossipError('ERR_STORAGE', 'storage.load returned a value that is not a saved voter state');
  checkNoScope(cluster);
  const quorum = new QuorumApi(cluster, options, use);
  try {
    quorum.start(saved);
  } catch (error) {
    await quorum.close();
    throw error;
  }
  return quorum as unknown as HostedQuorum<C, R, Q, A>;
}

class QuorumApi extends QuorumMember implements Quorum<unknown, unknown, unknown, unknown> {
  readonly #client: LeaderClient = new LeaderClient(this, this.leaseMs, this.closing.signal);

  async propose(command: unknown, options: ProposeOptions = {}): Promise<unknown> {
    const read = readCommand(command);
    if ('refused' in read) throw refusal(read);
    return this.#client.send({ do: 'propose', value: read.command }, options);
  }

  query(question: unknown, options: ProposeOptions = {}): Promise<unknown> {
    return this.#client.send({ do: 'query', value: question }, { ...options, idempotent: true });
  }

  async changeVoters(voters: readonly string[], options: ProposeOptions = {}): Promise<void> {
    if (this.pilot) throw new GossipError('ERR_OPTION', 'changeVoters needs a fixed list in option voters');
    await this.#client.send({ do: 'change', value: readVoters(voters) }, options);
  }

  async bring(
    name: string,
    request: LeaderRequest,
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<VoterResponse | undefined> {
    const { voter } = this;
    const signals = signal ? [signal, this.closing.signal] : [this.closing.signal];
    if (voter?.name === name)
      return this.response(await within(this.clock, timeoutMs, { work: voter.carryOut(request), signals }));
    const target = findMember(this.cluster, name);
    if (!target || target.id === this.cluster.id) return undefined;
    return within(this.clock, timeoutMs, { work: this.sendRequest(target, request, timeoutMs, signal), signals });
  }

  on(event: QuorumEvent, handler: (event: never) => unknown): () => void {
    checkKind('handler', handler, 'function');
    // In a microtask, so that a handler never runs in the middle of a voter's turn.
    return this.events.on(event, (value) => Promise.resolve().then(() => handler(value as never)));
  }

  stats(): Record<string, number> {
    const replica = this.voter?.replica;
    return { ...this.host.stats(), ...(replica && { term: replica.term, committed: replica.committed }) };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @internal Vue puts no proxy around an object with a tag. A proxy cannot read private fields. */
  get [Symbol.toStringTag](): string {
    return 'Quorum';
  }
}
