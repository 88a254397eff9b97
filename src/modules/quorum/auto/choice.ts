/** Chooses the voters among the replicas. A new process may belong to a release that is about to crash. */
import { nameOf } from '../log.js';

/** Source: Chubby, etcd and Consul advise five. */
export const VOTERS_MAX = 5;
/** The fewest voters that survive a crash. */
const SAFE = 3;

/** A replica is new for this long. Source: guess, above the time in which a broken release usually crashes. */
export function startUpMs(leaseMs: number): number {
  return Math.min(5 * leaseMs, 10_000);
}

/** A replica that is running and does not leave. */
export interface Candidate {
  readonly id: string;
  readonly eligible: boolean;
  /** How long it has had the quorum open. */
  readonly ageMs: number;
}

export interface Choice {
  /** The present voters that can stay, the leader first. */
  readonly staying: readonly Candidate[];
  /** The replicas that do not vote. */
  readonly others: readonly Candidate[];
  /** The present voters that do not respond, and may return. */
  readonly silent: readonly string[];
  /** The number of present voters. */
  readonly seats: number;
  /** Right after the founding: the members that took part, which vote at once. */
  readonly founders: readonly string[];
  /** There were three voters within the start-up time. */
  readonly hadThree: boolean;
  /** A voter has recently crashed while it was new. */
  readonly isReleaseBad: boolean;
  readonly leaseMs: number;
}

/** Established replicas vote. New and silent ones only fill up to three voters, if all three seats can be filled. */
export function chooseVoters(choice: Choice): string[] {
  const { staying, silent, leaseMs } = choice;
  // Member ids begin with their start time, and deployments replace the oldest replicas first.
  const others = [...choice.others].sort((a, b) => Number(b.eligible) - Number(a.eligible) || (a.id < b.id ? 1 : -1));
  const all = [...staying, ...others];
  const isOld = ({ ageMs }: Candidate) => ageMs >= startUpMs(leaseMs);
  // Voters that started together count as equals.
  const oldestMs = Math.max(...staying.map(({ ageMs }) => ageMs));
  const trusted = all.filter(
    (one) =>
      isOld(one) ||
      choice.founders.includes(nameOf(one.id)) ||
      (staying.includes(one) && oldestMs - one.ageMs < leaseMs),
  );
  const byAge = (a: Candidate, b: Candidate) => b.ageMs - a.ageMs;
  const spare = [staying, others].flatMap((some) => some.filter((one) => !trusted.includes(one)).sort(byAge));
  const chosen = [...trusted, ...spare].slice(0, Math.min(VOTERS_MAX, Math.max(1, trusted.length)));
  const best = all.find(({ eligible }) => eligible);
  if (best && !chosen.some(({ eligible }) => eligible)) chosen[Math.min(chosen.length, VOTERS_MAX - 1)] = best;
  const ids = chosen.map(({ id }) => id);

  const running = spare.filter((one) => !chosen.includes(one)).map(({ id }) => id);
  const filled = [...ids, ...running, ...silent].slice(0, SAFE);
  // Two new voters outvote an established one. That is still safer than one voter while three replicas are replaced.
  const mayOutvote = choice.hadThree && running.length > 0 && !(choice.isReleaseBad && chosen.some(isOld));
  const fills = filled.length === SAFE && (ids.length === 2 || (ids.length === 1 && mayOutvote));
  const wanted = fills ? filled : ids;
  // While all voters are well, none is removed without a successor.
  const sitting = staying.map(({ id }) => id);
  return staying.length === choice.seats && wanted.every((id) => sitting.includes(id)) ? sitting : wanted;
}
