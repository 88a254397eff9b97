/** Closes a voter in a simulated history, in virtual time and with the production rules. */
import type { ReplicaInput } from '../../../src/modules/quorum/input.js';
import { nameOf } from '../../../src/modules/quorum/log.js';
import type { Replica } from '../../../src/modules/quorum/replica.js';
import { type RestartingVoter, untilDispensable } from '../../../src/modules/quorum/rolling-restart.js';

/** A voter that ends, and what it has of its history. */
export interface Closing {
  readonly replica: Replica;
  readonly names: readonly string[];
  readonly leaseMs: number;
  now(): number;
  /** Another voter's response at this moment, if any. */
  standing(name: string): Replica['standing'] | 'ends' | undefined;
  /** Lets virtual time pass, and all that waits for it go on. */
  after(ms: number, then: () => void): void;
  input(input: ReplicaInput): void;
}

/** Lets everything go on that waits for a promise. */
export function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Has a voter end as `close()` does: hands over, and waits until the others can decide without it. */
export async function close(voter: Closing): Promise<void> {
  const { replica, names, leaseMs } = voter;
  const { configuration } = replica.log;
  const voters = replica.fresh ? names : (configuration.next ?? configuration.voters).map(nameOf);
  const pass = (ms: number) => new Promise<void>((resolve) => voter.after(ms, resolve));
  const replaced: RestartingVoter = {
    leaseMs,
    now: () => voter.now(),
    joining: false,
    standing: () => replica.standing,
    own: replica.name,
    voters,
    others: async () => {
      await pass(5);
      const others = voters.filter((name) => name !== replica.name);
      return others.map((name) => {
        const standing = voter.standing(name);
        return standing && { token: 0, voters, standing };
      });
    },
    pause: async (ms) => {
      await pass(ms);
      return false;
    },
  };
  const handOver = async () => {
    const { leader } = replica;
    if (!leader) return;
    voter.input({ type: 'resign' });
    const untilMs = voter.now() + leaseMs;
    while (replica.leader === leader && voter.now() < untilMs) await pass(leaseMs / 8);
  };
  voter.input({ type: 'eligible', eligible: false });
  const { leader } = replica;
  await handOver();
  await untilDispensable(replaced);
  if (replica.leader !== leader) await handOver();
}
