/** The result of `cluster.stats()`. `metrics.ts` explains each name, so that a page need not load the explanations. */
import type { metrics } from './metrics.js';

/**
 * The current value of every name in `isogossip/metrics`. In a browser, only the counters that have
 * increased are own properties; all other names read as 0.
 */
export type Stats = { [Name in keyof typeof metrics]: number } & Record<string, number>;

/**
 * @returns an object in which the given names are 0. Without names, every name reads as 0, so that a page need not load
 *   the list.
 */
export function noStats(names: readonly string[]): Stats {
  if (names.length > 0) return Object.fromEntries(names.map((name) => [name, 0])) as Stats;
  const zeros = new Proxy<Record<string | symbol, unknown>>(
    {},
    { get: (own, name) => own[name] ?? (typeof name === 'string' ? 0 : undefined) },
  );
  return Object.create(zeros);
}
