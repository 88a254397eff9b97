/**
 * How much the tests try, and with which seeds. With `CI=1` they try everything, and otherwise a
 * share. Seeds are fixed unless the environment says otherwise: `SEED=n` uses that seed alone,
 * `SEEDS=n` uses n seeds, and `FROM=n` starts at seed n instead of 1.
 */

const { CI, FROM, SEED, SEEDS } = process.env;
/** A failure is replayed with everything that CI tries. */
const ALL = Boolean(CI || FROM || SEED || SEEDS);

/** The seed of this run, or the first of its seeds. */
export const RUN_SEED = Number(SEED ?? FROM ?? 1);
if (!Number.isSafeInteger(RUN_SEED)) throw new Error(`SEED and FROM must be integers, not "${SEED ?? FROM}"`);

/** @returns a seed derived from that of the run: different for each name, and the same in each run. */
export function seedOf(name: string): number {
  let seed = RUN_SEED;
  for (const letter of name) seed = (Math.imul(seed, 31) + letter.charCodeAt(0)) >>> 0;
  return seed;
}

/** @returns `all` in CI, and `few` otherwise. */
export function tries(all: number, few = Math.ceil(all / 10)): number {
  return ALL ? all : Math.min(all, few);
}

/** @returns all of a list in CI, else its first few. */
export function some<T>(all: readonly T[], few = 1): readonly T[] {
  return all.slice(0, tries(all.length, few));
}
