/** Pure decisions about automatic voters: who votes, and where a lost quorum is recovered. */
import { isLater, type Origin, outranks, replicaId, type Status } from './auto-status.js';
import { isQuorum } from './log.js';

/** Source: Chubby, etcd and Consul advise five. */
export const VOTERS_MAX = 5;

/** A replica that is running and does not leave. */
export interface Candidate {
  readonly id: string;
  readonly eligible: boolean;
}

/**
 * Chooses the voters.
 * @param staying - the present voters that can stay, the leader first.
 * @param others - the replicas that do not vote.
 */
export function chooseVoters(staying: readonly Candidate[], others: readonly Candidate[]): string[] {
  // Member ids begin with their start time, and deployments replace the oldest replicas first.
  const waiting = [...others].sort((a, b) => Number(b.eligible) - Number(a.eligible) || (a.id < b.id ? 1 : -1));
  const chosen = [...staying, ...waiting].slice(0, VOTERS_MAX);
  const [best] = waiting;
  if (best?.eligible && !chosen.some(({ eligible }) => eligible)) chosen[VOTERS_MAX - 1] = best;
  return chosen.map(({ id }) => id);
}

/** The order to replace a quorum that has lost its majority. */
export interface Recovery {
  readonly origin: Origin;
  /** The highest term and the longest lease that any survivor knows. */
  readonly term: number;
  readonly longestMs: number;
}

/**
 * Finds the survivor with the most up-to-date log.
 * @param statuses - by member id: all replicas that respond.
 * @returns `needless` if there is no quorum, or it can elect a leader. `led` if a survivor still
 *   leads, which it may do for one lease after the crash.
 */
export function planRecovery(
  statuses: ReadonlyMap<string, Status>,
): { readonly at: string; readonly recovery: Recovery } | 'needless' | 'led' {
  let origin: Origin | undefined;
  for (const one of statuses.values()) if (one.origin && (!origin || outranks(one.origin, origin))) ({ origin } = one);
  if (!origin) return 'needless';
  const known = origin;
  const all = [...statuses].sort(([a], [b]) => (a < b ? -1 : 1));
  const members = all.filter(([, status]) => status.origin?.id === known.id);
  const latest = (some: typeof all) => some.reduce((a, b) => (isLater(b[1].own, a[1].own) ? b : a));
  const ids = members.map(([name, { boot }]) => replicaId(name, boot, known));
  const { own } = latest(members)[1];
  if (own && isQuorum(own.configuration, (id) => ids.includes(id))) return 'needless';
  if (members.some(([name, { leader }]) => leader === name)) return 'led';
  const isCandidate = ([, { role }]: (typeof all)[number]) => role === 'candidate';
  const able = members.some(isCandidate) ? members.filter(isCandidate) : all.filter(isCandidate);
  if (able.length === 0) return 'needless';
  const term = Math.max(...all.map(([, status]) => Math.max(status.term, status.floor, status.view?.term ?? 0)));
  const longestMs = Math.max(...all.map(([, status]) => status.longestMs));
  return { at: latest(able)[0], recovery: { origin, term, longestMs } };
}
