/**
 * A logarithm, rounded so that every runtime gets the same result. Engines differ in the last bit, and a timer that
 * fires slightly earlier changes a seeded run. No rule needs more than six decimals.
 */
export function log(n: number, base = 10): number {
  return Math.round((Math.log(n) / Math.log(base)) * 1e6) / 1e6;
}
