// How many distinct functions one chat message runs. The servers' clocks are slowed, so this also holds on a busy machine.
import { join } from 'node:path';
import { root } from '../processes.mjs';
import { compare } from '../ratios.mjs';
import { inScenes } from '../scene.mjs';
import { sum } from '../statistics.mjs';
import { CHAT } from './rooms.mjs';
import { findSystems, startSystem } from './systems.mjs';

const RATE = 200;
const RUNTIME = [process.execPath, '--import', join(root, 'bench/peers/capacity/count-functions.mjs')];
const LOADS = {
  isogossip: 'chat',
  adapter: 'Socket.IO adapter',
  'Redis relay': 'chat through Redis',
  'Postgres relay': 'chat through Postgres',
};

/** @returns rows as `compare` makes them. */
export async function measureFunctions(options) {
  const { part, clients, slowdown, messages, onProgress } = options;
  const scenario = { ...CHAT, clients, runtime: RUNTIME };
  const setUp = (system, scene) => {
    onProgress(`${part}: starting ${system.name}`);
    return startSystem(system, scene, scenario);
  };
  const count = async ({ servers, send }) => {
    const callAll = (...command) => Promise.all(servers.map((server) => server.call(...command)));
    const sendSlowly = (number) => send({ count: number, atOnce: number, gapMs: (1000 * slowdown) / RATE });
    await callAll('slowDown', slowdown);
    await sendSlowly(messages / 2);
    await callAll('takeCalls');
    await sendSlowly(messages);
    // A function counts at most once for each message, because it is loaded into the CPU's caches about that often.
    return [sum((await callAll('takeCalls')).flat().map((calls) => Math.min(calls, messages))) / messages];
  };
  const systems = await findSystems([...Object.keys(LOADS), 'Socket.IO'], options);
  const values = await inScenes(systems, setUp, (running) => Promise.all(running.map(count)));
  return Object.entries(LOADS).flatMap(([own, what]) =>
    compare({ what, unit: 'functions' }, systems, values, own, ['Socket.IO']),
  );
}
