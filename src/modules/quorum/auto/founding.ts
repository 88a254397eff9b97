/** When a member may found the first quorum. */
import { recoverCommand } from '../../recover-command.js';
import type { Purpose } from './roll-call.js';

export interface FoundingOptions {
  /** This member's id. */
  readonly name: string;
  /** The name by which an operator knows the quorum. */
  readonly quorumName: string;
  readonly tag: string;
  readonly expect: number;
  readonly leaseMs: number;
  /** The ids of the other live members with the tag. */
  tagged(): readonly string[];
  /** Whether `join` has any address. */
  hasSeeds(): boolean;
}

export interface Found {
  readonly type: 'found';
  /** The replicas that took part. */
  readonly founders: readonly string[];
}

export const UNLISTED_FIX =
  'it must resolve to every running replica, ready or not (Kubernetes: publishNotReadyAddresses)';
const ONE_SEED_FIX = 'One seed is not enough: list every voter in join or, for locks and jobs, use a backend';

/** @param isConfirmed - whether an operator has confirmed that nothing runs at the addresses that do not respond. */
export function founding(options: FoundingOptions, isConfirmed: () => boolean): Purpose<Found> {
  const { name, tag, expect, tagged } = options;
  const tooFew = (count: number, what: string) =>
    count < expect
      ? `only ${count} of the ${expect} expected members with the tag "${tag}" ${what}; start more, or lower voters.expect (replicas in startServer)`
      : undefined;
  return {
    isExclusive: true,
    retryMs: options.leaseMs / 4,
    obstacle: () => tooFew(tagged().length + 1, 'are present'),
    whom({ members, silent }) {
      if (silent.length > 0 && !isConfirmed())
        return `${silent[0]}, to which join resolves, has not responded. If nothing runs there, run "${recoverCommand(options.quorumName)}"`;
      return members.includes(name)
        ? [...members, ...tagged()]
        : `join does not resolve to this member; ${UNLISTED_FIX}. ${ONE_SEED_FIX}`;
    },
    objection(from, { origin, holdMs }) {
      if (origin) return `member ${from} knows an existing quorum`;
      return holdMs > 0 ? 'leases of an earlier quorum may still be running' : undefined;
    },
    decide(statuses) {
      const founders = [name, ...[...statuses].flatMap(([other, { role }]) => (role === 'candidate' ? other : []))];
      return tooFew(founders.length, 'have opened it') ?? { type: 'found', founders };
    },
  };
}
