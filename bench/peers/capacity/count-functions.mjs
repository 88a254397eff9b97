// Preloaded into the servers of ../../capacity/functions.mjs. It counts the calls of every function. It also slows
// the server's clocks and timers, so that other programs on the machine hardly change the order of its events.
import { Session } from 'node:inspector/promises';

const TIMER_MS_MAX = 2 ** 31 - 1;
const realNow = performance.now.bind(performance);
const epochMs = Date.now() - realNow();
let slowdown = 1;
let slowSinceMs = 0;

performance.now = () => slowSinceMs + (realNow() - slowSinceMs) / slowdown;
Date.now = () => Math.floor(epochMs + performance.now());
for (const name of ['setTimeout', 'setInterval']) {
  const start = globalThis[name];
  globalThis[name] = (run, ms = 0, ...rest) => start(run, Math.min(TIMER_MS_MAX, ms * slowdown), ...rest);
}

const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true });

/** server.mjs serves these. */
globalThis.countingCommands = {
  slowDown(factor) {
    slowSinceMs = realNow();
    slowdown = factor;
  },
  /** @returns how often each function was called since the last time. */
  async takeCalls() {
    const { result } = await session.post('Profiler.takePreciseCoverage');
    const scripts = result.filter(({ url }) => url && url !== import.meta.url);
    return scripts.flatMap(({ functions }) => functions.map(({ ranges }) => ranges[0].count));
  },
};
