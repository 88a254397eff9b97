// Runs several systems at once, and lets them take short turns. A change in the host's speed then affects all alike.
import { cpus } from 'node:os';
import { cpuMeter, inScenes, inTurns } from '../scene.mjs';
import { sum } from '../statistics.mjs';
import { highestRate } from './results.mjs';
import { findSystems, onBothCores, startSystem } from './systems.mjs';

/** Compiled programs need only a warm-up of their buffers and heaps. */
const COMPILED_WARM_SHARE = 0.1;
/** The time that one rate is tried for, in the search for the highest. */
const TRY_SECONDS = 1;

/**
 * Every JavaScript system gets the same number of messages, however long it takes for them. Two are warmed up at a
 * time, in turns, because a system that has been idle for a minute is slower afterwards.
 */
async function warmUp(systems, { warmRate, warmMessages }) {
  const queue = systems.map(({ send, isCompiled }) => ({
    send,
    left: Math.ceil(warmMessages * (isCompiled ? COMPILED_WARM_SHARE : 1)),
  }));
  const work = async () => {
    for (let next = queue.shift(); next; next = queue.shift()) {
      next.left -= (await next.send(warmRate, Math.min(1, next.left / warmRate))).sent;
      if (next.left > 0) queue.push(next);
    }
  };
  // Go would adapt its scheduler to a second core.
  const servers = systems.flatMap(({ isCompiled, servers }) => (isCompiled ? [] : servers));
  await onBothCores(servers, () => Promise.all([work(), work()]));
  await Promise.all(systems.map(({ load }) => load.call('useAllClients')));
}

/** @returns a function that returns how many cores other programs have used since this call. */
export function foreignMeter(systems, helpers = []) {
  const busyMs = () => sum(cpus().map(({ times }) => times.user + times.nice + times.sys + times.irq));
  const ownUs = cpuMeter(systems.flatMap(({ programs, load }) => [...programs, load]).concat(helpers));
  const [startMs, beforeMs] = [performance.now(), busyMs()];
  return () => (busyMs() - beforeMs - ownUs() / 1000) / (performance.now() - startMs);
}

/**
 * Starts and warms up the systems that can run here, and calls `use` while all of them run.
 * @param use - gets `{ systems, measure, findRates }`. Both functions return an object by the names of the systems.
 */
export async function withSystems(names, base, options, use) {
  const { part, clients, spreadMs, warmMessages, turns, seconds, onProgress } = options;
  const scenario = { roomSize: clients, ...base, clients, spreadMs, warmMessages };
  const setUp = (system, scene) => {
    onProgress(`${part}: starting ${system.name}`);
    return startSystem(system, scene, scenario);
  };
  return inScenes(await findSystems(names, options), setUp, async (systems) => {
    onProgress(`${part}: warming up`);
    await warmUp(systems, scenario);

    /** @returns the results of each turn. Other builds of the named systems take part too. */
    const measure = async (rate, only = names) => {
      onProgress(`${part}: ${rate} messages per second`);
      const some = systems.filter(({ name, beside }) => only.includes(beside ?? name));
      const turn = (system) => system.send(rate, seconds);
      // Another rate takes other paths through the code, so its first turn is not counted.
      await inTurns(some, 1, turn);
      const foreignCores = foreignMeter(systems);
      const results = await inTurns(some, turns, turn);
      const shared = { foreignCores: foreignCores() };
      return Object.fromEntries(some.map(({ name }, i) => [name, results[i].map((one) => ({ ...one, ...shared }))]));
    };
    /** @param range - as for `highestRate`. */
    const findRates = async (range, only = names) => {
      const rates = {};
      for (const { name, send } of systems.filter(({ name }) => only.includes(name))) {
        onProgress(`${part}: the highest rate of ${name}`);
        const max = Math.min(range.max, options.rateMax ?? Infinity);
        const bounded = { ...range, from: Math.min(range.from, max), max };
        rates[name] = await highestRate((tried) => send(tried, TRY_SECONDS), bounded);
      }
      return rates;
    };
    return use({ systems, measure, findRates });
  });
}
