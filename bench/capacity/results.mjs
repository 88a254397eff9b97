// Turns the results of peers/capacity/traffic.mjs into figures and rows, and flags those that cannot be trusted.
import { median, quantile, sum } from '../statistics.mjs';

/** The load generator sends once per millisecond, so this is several missed ticks. */
const LATE_MS = 5;
/** The median latency up to which a system keeps up with a rate. */
export const P50_MAX_MS = 25;
/** The search for the highest rate ends when its bounds are this close. */
const PRECISION = 1.1;
/** Above this load, queues batch the work, and CPU ratios tend toward 1. */
const CORES_MAX = 0.6;
const FOREIGN_CORES_MAX = 0.2;
/** Above this load, the load generator's own queues add to the latency. */
const LOAD_CORES_MAX = 0.9;
const RESAMPLES = 2000;
export const LOWER_BOUND = 'limited by the load generator, so a lower bound';

/** Whether the load generator missed its schedule by enough to change the result. */
const isLate = ({ lateMs, p50Ms }) => lateMs > Math.max(LATE_MS, p50Ms / 4);

const lossOf = (results) => results.some(({ missing }) => missing !== 0) && 'deliveries were lost or repeated';
const mostly = (results, test) => 2 * results.filter(test).length >= results.length;
const lateness = (results) => mostly(results, isLate) && 'the load generator was late';
export const disturbance = (results) =>
  results.some(({ foreignCores }) => foreignCores > FOREIGN_CORES_MAX) && 'the machine was busy';
const figure = (value, ...flags) => ({ value, flag: flags.filter(Boolean).join(', ') });
const timed = (value, results, ...flags) =>
  figure(value, lossOf(results), lateness(results), disturbance(results), ...flags);

/** A mean, because garbage collection and pings fall into only some of the turns. */
export function cpuPerMessage(results) {
  const total = (name) => sum(results.map((result) => result[name]));
  const cores = total('cpuUs') / total('elapsedUs');
  const overload = mostly(results, ({ isOverloaded }) => isOverloaded) && 'overloaded';
  return {
    ...timed(total('cpuUs') / total('sent'), results, overload, cores > CORES_MAX && `above ${CORES_MAX} cores`),
    cores,
  };
}

/** The database's part of {@link cpuPerMessage}. */
export const databasePerMessage = (results) => cpuPerMessage(results.map((one) => ({ ...one, cpuUs: one.databaseUs })));

export const medianLatency = (results) => timed(median(results.map(({ p50Ms }) => p50Ms)), results);

/** The median time until a sender has its confirmation. Only isogossip's clients measure it. */
export const confirmation = (results) => timed(median(results.flatMap(({ confirmMs }) => confirmMs ?? [])), results);

/**
 * Counts each function at most once for each message, because it is loaded into the CPU's caches about that often.
 * @param calls - the number of calls of each function on each server.
 */
export const functionsPerMessage = (calls, result) =>
  figure(sum(calls.map((count) => Math.min(count, result.sent))) / result.sent, lossOf([result]));

/** The 95 % interval of the ratio of two systems' figures, by resampling the rounds in which both took a turn. */
function ratioInterval(ours, theirs, summarize, random = Math.random) {
  const ratios = Array.from({ length: RESAMPLES }, () => {
    const rounds = ours.map(() => Math.floor(random() * ours.length));
    const of = (results) => summarize(rounds.map((round) => results[round])).value;
    return of(ours) / of(theirs);
  });
  return [quantile(ratios, 0.025), quantile(ratios, 0.975)];
}

/**
 * Finds the highest rate that a system keeps up with, in steps of a `factor` and then by bisecting.
 * A narrow failure is tried again.
 * @param send - sends at a rate, and returns the result.
 * @param range - `{ from, step, max, factor? }`. Every tried rate is a multiple of `step`.
 */
export async function highestRate(send, { from, step, max, factor = 2 }) {
  const results = [];
  const keepsUp = async (rate) => {
    results.push(await send(rate));
    const { p50Ms, missing, isOverloaded } = results.at(-1);
    return p50Ms < P50_MAX_MS && missing === 0 && !isOverloaded;
  };
  let [good, bad, failure] = [0, Infinity];
  for (let rate = from; rate > good && rate < bad && bad > good * PRECISION; ) {
    // The first failure may also come from code that is not compiled for this load yet.
    const mayRetry = () => results.length === 1 || results.at(-1).p50Ms < 4 * P50_MAX_MS;
    if ((await keepsUp(rate)) || (mayRetry() && (await keepsUp(rate)))) good = rate;
    else [bad, failure] = [rate, results.at(-1)];
    if (bad === Infinity) rate = Math.min(max, step * Math.ceil((good * factor) / step));
    else rate = step * Math.floor((good === 0 ? bad / factor : (good + bad) / 2) / step);
  }
  const isLowerBound = !failure || isLate(failure) || failure.loadCores > LOAD_CORES_MAX;
  return figure(good, lossOf(results), isLowerBound && LOWER_BOUND);
}

/**
 * Makes a row for each of the `peers` that has a figure.
 * @param measurement - `{ what, unit }`, and any further fields of the rows.
 * @param figures - `{ value, flag }` by the name of the system.
 * @returns rows of `{ what, unit, ours, theirs, peer, flag? }`.
 */
export function compare(measurement, figures, own, peers) {
  return peers
    .filter((peer) => figures[own] && figures[peer])
    .map((peer) => {
      const flags = [own, peer].filter((name) => figures[name].flag).map((name) => `${name}: ${figures[name].flag}`);
      const row = { ...measurement, ours: figures[own].value, theirs: figures[peer].value, peer };
      return flags.length > 0 ? { ...row, flag: flags.join('; ') } : row;
    });
}

/**
 * Like {@link compare}, for systems that took turns. Rows also have the ratio's `interval`, and for CPU time the
 * `cores` that each side used.
 * @param results - the results of each turn, by the name of the system.
 */
export function compareTurns(measurement, results, summarize, own, peers) {
  const figures = Object.fromEntries(Object.entries(results).map(([name, turns]) => [name, summarize(turns)]));
  return compare(measurement, figures, own, peers).map((row) => ({
    ...row,
    interval: ratioInterval(results[own], results[row.peer], summarize),
    ...(figures[own].cores && { cores: [figures[own].cores, figures[row.peer].cores] }),
  }));
}
