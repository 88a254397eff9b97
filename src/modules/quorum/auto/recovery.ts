/** Pure decisions about a lost majority: where the quorum is recovered, and when that needs no operator. */

import { isQuorum, nameOf } from '../log.js';
import { type FoundingOptions, UNLISTED_FIX } from './founding.js';
import { DNS_LAG_MS, type Proofs } from './proofs.js';
import type { Purpose } from './roll-call.js';
import { bootOf, isLater, type Origin, outranks, replicaId, type Status, socketOf, type View } from './status.js';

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
 * @param isAble - whether a candidate can carry out the recovery.
 * @returns `needless` if there is no quorum, or it can elect a leader. `led` if a survivor still
 *   leads, which it may do for one lease after the crash.
 */
export function planRecovery(
  statuses: ReadonlyMap<string, Status>,
  isAble = (_: Status) => true,
): { readonly at: string; readonly recovery: Recovery } | 'needless' | 'led' {
  let origin: Origin | undefined;
  for (const one of statuses.values()) if (one.origin && (!origin || outranks(one.origin, origin))) ({ origin } = one);
  if (!origin) return 'needless';
  const known = origin;
  const all = [...statuses].sort(([a], [b]) => (a < b ? -1 : 1));
  const members = all.filter(([, status]) => status.origin?.id === known.id);
  const logs = new Map(members.map(([name, { boot, own }]) => [replicaId(name, boot, known), own]));
  const isElectable = (own: View | undefined) =>
    own && isQuorum(own.configuration, (id) => logs.has(id) && !isLater(logs.get(id), own));
  if ([...logs.values()].some(isElectable)) return 'needless';
  if (all.some(([name, { leader }]) => leader === name)) return 'led';
  const isCandidate = ([, status]: (typeof all)[number]) => status.role === 'candidate' && isAble(status);
  const able = members.some(isCandidate) ? members.filter(isCandidate) : all.filter(isCandidate);
  if (able.length === 0) return 'needless';
  const term = Math.max(...all.map(([, status]) => Math.max(status.term, status.floor, status.view?.term ?? 0)));
  const longestMs = Math.max(...all.map(([, status]) => status.longestMs));
  const [at] = able.reduce((a, b) => (isLater(b[1].own, a[1].own) ? b : a));
  return { at, recovery: { origin, term, longestMs } };
}

export interface Recover {
  readonly type: 'recover';
  readonly recovery: Recovery;
  /** The proof, for the log. */
  readonly because: string;
}

/** A member whose quorum has lost its majority. */
interface Survivor {
  readonly origin: Origin;
  readonly proofs: Proofs;
  /** The ids of the voters that have not responded lately. */
  missing(): readonly string[];
  status(): Status;
  now(): number;
}

interface RecoveryOptions extends FoundingOptions {
  readonly autoRecover?: boolean | undefined;
  readonly hasOnlyLeases?: boolean | undefined;
}

const NO_SOCKET =
  ', and restarting it proves nothing without the socket transport on an address of its own host (on Deno, with --allow-all)';

/** Recovery without an operator. It needs proof for every missing voter, and a response from everybody else. */
export function recovering(
  { name, tagged, hasSeeds, leaseMs, autoRecover, hasOnlyLeases }: RecoveryOptions,
  { origin, proofs, missing, status, now }: Survivor,
): Purpose<Recover> {
  const usesJoin = autoRecover === true && hasSeeds();
  const unproven = (ids: readonly string[]) => {
    const open = ids.filter((id) => !proofs.isGone(id) && !(usesJoin && proofs.wouldBeListed(id, now())));
    if (!open[0]) return undefined;
    if (usesJoin) return `${nameOf(open[0])} may be running without being listed in join`;
    const hasSocket = socketOf(bootOf(open[0])) !== undefined;
    return `${nameOf(open[0])} may still be running${hasSocket ? '' : NO_SOCKET}`;
  };
  return {
    // Every survivor makes a first pass, to find out which of them recovers.
    isExclusive: false,
    retryMs: leaseMs / 2,
    obstacle: () => unproven(missing()),
    whom({ members, silent }) {
      // A fixed list in `join` keeps the addresses of voters that have left.
      const left = missing().map((id) => proofs.leftAt(id));
      const [open] = silent.filter((address) => left.includes(undefined) || !left.includes(address));
      return open ? `${open}, to which join resolves, has not responded` : [...members, ...tagged()];
    },
    objection: (from, { origin: theirs, role }) =>
      theirs && theirs.id !== origin.id && role !== 'client' ? `member ${from} belongs to another quorum` : undefined,
    decide(others, { members }) {
      const all = [...others, [name, status()] as const];
      const statuses = new Map(all.filter(([, one]) => (one.origin ?? origin).id === origin.id));
      const plan = planRecovery(statuses, (one) => one.recovers === true);
      if (typeof plan === 'string') return 'the voters that respond can have a leader';
      if (plan.at !== name) return `member ${plan.at} would do it`;
      const [newer] = [...statuses].find(([, { own }]) => isLater(own, status().own)) ?? [];
      if (newer && !hasOnlyLeases) return `member ${newer} has newer state, but leaves or does not use autoRecover`;
      const sets = latestVoters([...statuses.values()]);
      const voters = [...new Set(sets.flat())];
      const present = [...statuses].map(([other, { boot }]) => replicaId(other, boot, origin));
      const absent = voters.filter((id) => !present.includes(id));
      // Two groups cannot both contain the surviving voters. If there are none, only `join` keeps them apart.
      const isProvenByJoin = usesJoin && absent.some((id) => !proofs.isGone(id));
      const needsJoin = absent.length === voters.length || isProvenByJoin;
      const omitted = all.find(([other, { role }]) => role === 'candidate' && !members.includes(other));
      if (needsJoin && omitted) return `join does not resolve to ${omitted[0]}; ${UNLISTED_FIX}`;
      // A majority may have passed the quorum on. An old lookup hides that if new members have inherited its addresses.
      const mayHaveMoved = sets.some((set) => 2 * set.filter((id) => absent.includes(id)).length > set.length);
      const young = members.find((other) => other !== name && (others.get(other)?.ageMs ?? 0) < DNS_LAG_MS);
      if (isProvenByJoin && mayHaveMoved && young)
        return `member ${young} opened the quorum less than ${DNS_LAG_MS} ms ago or not at all, so DNS may be outdated`;
      const proofOf = (id: string) =>
        `${nameOf(id)} ${proofs.leftAt(id) ? 'has left' : proofs.isGone(id) ? 'has stopped' : 'is no longer behind join'}`;
      if (absent.length === 0) return 'all voters respond';
      return unproven(absent) ?? { type: 'recover', recovery: plan.recovery, because: absent.map(proofOf).join(', ') };
    },
  };
}

/** The sets of voters of the latest log that a responder has, and of the latest that one has heard of. */
function latestVoters(statuses: readonly Status[]): (readonly string[])[] {
  const latest = (key: 'own' | 'view') => statuses.map((one) => one[key]).reduce((a, b) => (isLater(b, a) ? b : a));
  const known = [latest('own'), latest('view')].flatMap((view) => view?.configuration ?? []);
  return known.flatMap(({ voters, next = [], all = [] }) => [voters, next, all]);
}
