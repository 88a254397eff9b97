/**
 * Follows the leader at a member that no leader contacts. It asks one voter, which responds when the leader has
 * changed.
 */
import type { GossipError } from '../../base/errors.js';
import type { Clock, Cluster, Member } from '../../index.js';
import type { Leadership } from './machine.js';
import { findMember } from './names.js';
import type { VoterRequest, VoterResponse } from './requests.js';
import type { Voter } from './voter.js';

/** The quorum at this member. */
interface Owner {
  readonly cluster: Cluster;
  readonly clock: Clock;
  readonly voter: Voter | undefined;
  readonly voters: readonly string[];
  readonly leadership: Leadership | undefined;
  sendRequest(target: Member, request: VoterRequest, timeoutMs: number): Promise<VoterResponse | undefined>;
  /** Resolves when the leader has changed, or after a time. */
  changed(ms: number, signal: AbortSignal): Promise<void>;
  /** The leader may have changed. */
  handled(): void;
}

export class LeaderWatch {
  /** The voters in the latest response. */
  voters: readonly string[] | undefined;
  #reported: { leadership: Leadership; untilMs: number } | undefined;

  constructor(
    private readonly owner: Owner,
    private readonly leaseMs: number,
  ) {}

  /** The leader in the latest response, unless that is too old. */
  leadershipAt(nowMs: number): Leadership | undefined {
    return this.#reported && nowMs < this.#reported.untilMs ? this.#reported.leadership : undefined;
  }

  /** Forgets the leader of a quorum that has stopped. */
  reset(): void {
    this.#reported = undefined;
  }

  /** Asks one voter at a time, until the signal aborts. A voter that knows the leader is asked again. */
  async run(signal: AbortSignal): Promise<void> {
    const { owner, leaseMs } = this;
    for (let at = 0; !signal.aborted;) {
      const { voters, cluster } = owner;
      const follows = owner.voter?.leadershipAt(owner.clock.now()) !== undefined;
      const name = voters[at % voters.length];
      const target = follows || name === undefined ? undefined : findMember(cluster, name);
      let response: VoterResponse | undefined;
      let pauseMs = leaseMs / 4;
      if (target && target.id !== cluster.id) {
        const { token = 0 } = owner.leadership ?? {};
        response = await owner.sendRequest(target, { do: 'watch', token }, 4 * leaseMs).catch((error) => {
          // A gateway expels a leaf that repeats requests which it may not send.
          if ((error as GossipError).code === 'ERR_REFUSED') pauseMs = 10 * leaseMs;
          return undefined;
        });
      }
      const received = response && this.#onResponse(response);
      owner.handled();
      if (received) continue;
      at++;
      await owner.changed(follows ? 4 * leaseMs : pauseMs, signal);
    }
  }

  /** @returns whether to ask the same voter again. */
  #onResponse({ leader, token, voters }: VoterResponse): boolean {
    const { owner } = this;
    this.voters = voters;
    const known = this.#reported?.leadership;
    // The local replica is the authority on whether this member leads.
    if (leader === undefined || leader === owner.voter?.name || token < (known?.token ?? 0)) return false;
    const leadership = known?.token === token ? known : { leader, token, mine: false };
    this.#reported = { leadership, untilMs: owner.clock.now() + 4 * this.leaseMs };
    // If this member knows a higher term, the voter would respond immediately, causing a busy loop.
    return owner.leadership?.token === token;
  }
}
