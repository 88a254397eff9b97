// CPU time of a large store beside Redis, and of its shared state beside what an application writes on Socket.IO.
import { number } from './page-format.mjs';
import { comparePair } from './ratios.mjs';
import { cpuMeter, inScenes, inTurns, notInstalled, programVersion } from './scene.mjs';

const CALLS = { list: 'list ten keys by prefix', size: "a map's size", sync: 'first sync' };

/** @returns rows as `compare` makes them. A result with the wrong number of entries fails the run. */
export async function measureStores({ sizes, sharedKeys, turns, turnMs, skipped, onProgress }) {
  /** @param run - returns the µs of one call. Its first turn is the warm-up. */
  async function rowsOf(what, peer, systems, run) {
    onProgress(`stores: ${what}`);
    await inTurns(systems, 1, run);
    return comparePair({ what, unit: 'µs' }, peer, await inTurns(systems, turns, run));
  }

  const rows = [];
  const hasRedis = programVersion('redis-server');
  if (!hasRedis) skipped.push(`stores beside Redis: ${notInstalled('redis-server')}`);
  for (const keys of hasRedis ? sizes : []) {
    const setUp = (kind, scene) => startStore(kind, scene, { keys, turnMs });
    await inScenes(['isogossip', 'redis'], setUp, async (systems) => {
      for (const [call, what] of Object.entries(CALLS))
        rows.push(...(await rowsOf(`${what}, ${number(keys)} keys`, 'Redis', systems, (run) => run(call))));
    });
  }
  const what = `shared state for one browser, ${number(sharedKeys)} keys`;
  const setUp = (kind, scene) => startSharedState(kind, scene, sharedKeys);
  const compared = (systems) => rowsOf(what, 'Socket.IO', systems, (run) => run());
  return [...rows, ...(await inScenes(['isogossip', 'socket.io'], setUp, compared))];
}

/** @returns a function that repeats a call for one turn, and returns its µs in all processes. */
async function startStore(kind, { start, broker }, { keys, turnMs }) {
  const brokers = kind === 'redis' ? [await broker(kind)] : [];
  const [holder, newcomer] = await Promise.all([0, 1].map((index) => start('stores.mjs', { kind, index, keys })));
  await holder.call('fill');
  return async (call) => {
    const usedUs = cpuMeter([holder, newcomer, ...brokers]);
    const times = await (call === 'sync' ? newcomer : holder).call('repeat', call, turnMs);
    return usedUs() / times;
  };
}

/** @returns a function that lets some browsers load the state, and returns the server's µs for each. */
async function startSharedState(kind, { start }, keys) {
  const server = await start('shared-state.mjs', { kind, keys, isServer: true });
  const browsers = await start('shared-state.mjs', { kind, keys });
  return async () => {
    const usedUs = cpuMeter([server]);
    const count = await browsers.call('load');
    return usedUs() / count;
  };
}
