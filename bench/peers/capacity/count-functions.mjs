// Preloaded into the servers of ../../capacity/functions.mjs. It counts the calls of every function. With slow
// clocks, other programs on the machine hardly change the order of the server's events.
import { Session } from 'node:inspector/promises';
import { preloadedCommands } from './slow-clock.mjs';

const UNCOUNTED = ['', import.meta.url, new URL('slow-clock.mjs', import.meta.url).href];

const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true });

/** @returns how often each function was called since the last time. */
preloadedCommands.takeCalls = async () => {
  const { result } = await session.post('Profiler.takePreciseCoverage');
  const scripts = result.filter(({ url }) => !UNCOUNTED.includes(url));
  return scripts.flatMap(({ functions }) => functions.map(({ ranges }) => ranges[0].count));
};
