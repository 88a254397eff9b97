// @ts-check
// Preloaded into a process, to slow its clocks and its global timers.
const TIMER_MS_MAX = 2 ** 31 - 1;
const realNow = performance.now.bind(performance);
const epochMs = Date.now() - realNow();
let slowdown = 1;
let slowSinceMs = 0;

/** @typedef {(run: () => void, ms: number, ...rest: unknown[]) => unknown} StartTimer */

/** @param {StartTimer} start @returns {StartTimer} */
function slowed(start) {
  return (run, ms = 0, ...rest) => start(run, Math.min(TIMER_MS_MAX, ms * slowdown), ...rest);
}

/** The process serves these. */
export const preloadedCommands = {
  /** May be called once. @param {number} factor */
  slowDown(factor) {
    slowSinceMs = realNow();
    slowdown = factor;
  },
};

performance.now = () => slowSinceMs + (realNow() - slowSinceMs) / slowdown;
Date.now = () => Math.floor(epochMs + performance.now());
Object.assign(globalThis, { setTimeout: slowed(setTimeout), setInterval: slowed(setInterval), preloadedCommands });
