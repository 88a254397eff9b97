// @ts-check
// Paired ratios, and the rules by which their runs are published.
import { median } from './statistics.mjs';

/** Each run of a timed ratio starts new processes. None is retaken or left out. */
export const RUNS = 3;
/** Two instances of one build that differ by more than this share are reported. */
export const INSTANCES_SPREAD_MAX = 0.15;
/** A row that `mustAgree` is published only if its runs differ by at most this share. */
export const RUNS_SPREAD_MAX = 0.25;

/**
 * @typedef {{ what: string, unit: string, mustAgree?: boolean, isBeside?: boolean }} Measurement
 * @typedef {Measurement & { peer: string, ours: number, theirs: number, ratios: number[] }} Row
 */

/** @param {number[]} values */
const spread = (values) => Math.max(...values) / Math.min(...values) - 1;

/**
 * Makes a row for each of the `peers` that ran, and for each other build of `own`. It has the median ratio over the
 * rounds for each instance of `own`.
 * @param {Measurement} measurement
 * @param {{ name: string, beside?: string }[]} systems
 * @param {number[][]} values - for each system, its cost in each round.
 * @param {string} own @param {string[]} peers
 * @returns {Row[]}
 */
export function compare(measurement, systems, values, own, peers) {
  const instances = values.filter((_, i) => systems[i]?.name === own);
  return systems.flatMap(({ name, beside }, i) => {
    if (instances.length === 0 || !(peers.includes(name) || beside === own)) return [];
    const theirs = values[i] ?? [];
    return {
      ...measurement,
      ...(beside && { isBeside: true }),
      peer: name,
      ours: Number(median(instances.flat())),
      theirs: Number(median(theirs)),
      ratios: instances.map((ours) => Number(median(ours.map((value, round) => value / Number(theirs[round]))))),
    };
  });
}

/**
 * The row of one instance and one peer, which is published only if its runs agree.
 * @param {Measurement} measurement @param {string} peer
 * @param {number[][]} values - our cost in each round, and then the peer's.
 * @returns {Row[]}
 */
export const comparePair = (measurement, peer, values) =>
  compare({ ...measurement, mustAgree: true }, [{ name: 'ours' }, { name: peer }], values, 'ours', [peer]);

/** Whether all runs are there, and close enough to publish. @param {number[]} values */
export const agree = (values) => values.length === RUNS && spread(values) <= RUNS_SPREAD_MAX;

/** Applies the rules to the runs of one row. Neither depends on who wins. @param {Pick<Row, 'ratios' | 'mustAgree'>[]} runs */
export function judge(runs) {
  const means = runs.map(({ ratios }) => (Math.min(...ratios) + Math.max(...ratios)) / 2);
  return {
    isPublished: !runs[0]?.mustAgree || agree(means),
    isUneven: runs.some(({ ratios }) => spread(ratios) > INSTANCES_SPREAD_MAX),
  };
}
