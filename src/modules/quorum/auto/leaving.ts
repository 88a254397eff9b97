/** Decides when a leaving member may exit, where no leader's response can tell it. */
import type { Replica } from '../replica.js';
import { type PilotContext, SETTLE } from './context.js';

/** In leases: the longest leave. Platforms kill a process after 10 s or more, which is five default leases. */
const LEAVE_MAX = 5;

interface LeavingPilot extends PilotContext {
  readonly polledAtMs: number;
  readonly leaderTracker: { readonly followedAtMs: number };
  readonly hasLeft: boolean;
  readonly problem: string | undefined;
  end(): void;
  exit(recipients: readonly string[]): void;
}

/** @param forMs - how long this member has been leaving. */
export function tryToLeave(pilot: LeavingPilot, replica: Replica | undefined, forMs: number): void {
  const { leaseMs, tagged } = pilot.options;
  const { peers } = pilot;
  // An empty replica has confirmed nothing, so no leader can have made it a voter.
  if (!replica || replica.fresh) pilot.exit(replica && pilot.leader ? [pilot.leader] : []);
  else if (replica.leader?.needs?.length === 1) {
    // The last voter ends the quorum only if nobody can succeed it.
    const candidates = peers.candidates(pilot.nowMs);
    const unknown = tagged().filter((name) => !peers.isLeaving(name));
    if (pilot.nowMs >= pilot.polledAtMs + leaseMs / 16)
      for (const name of [...candidates, ...unknown]) pilot.requestStatus(name);
    const knowsAll = unknown.length === 0 && pilot.nowMs >= pilot.leaderTracker.followedAtMs + leaseMs;
    if (candidates.length === 0 && (knowsAll || forMs >= SETTLE * leaseMs)) {
      pilot.end();
      pilot.exit(peers.names);
    }
  }
  if (pilot.hasLeft || (forMs < LEAVE_MAX * leaseMs && pilot.problem === undefined)) return;
  pilot.log('warn', 'this member leaves although no leader has confirmed that the quorum can do without its vote');
  pilot.exit(pilot.voters);
}
