// How many distinct functions one chat message runs. The servers' clocks are slowed, so this also holds on a busy machine.
import { join } from 'node:path';
import { root } from '../processes.mjs';
import { inScenes } from '../scene.mjs';
import { compare, functionsPerMessage } from './results.mjs';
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
  const scenario = { ...CHAT, clients, overloadMs: undefined, runtime: RUNTIME };
  const setUp = (system, scene) => {
    onProgress(`${part}: starting ${system.name}`);
    return startSystem(system, scene, scenario);
  };
  const count = async ({ name, servers, send }) => {
    const callAll = (...command) => Promise.all(servers.map((server) => server.call(...command)));
    const sendSlowly = (number) => send(RATE / slowdown, (number * slowdown) / RATE);
    await callAll('slowDown', slowdown);
    await sendSlowly(messages / 2);
    await callAll('takeCalls');
    const result = await sendSlowly(messages);
    return [name, functionsPerMessage((await callAll('takeCalls')).flat(), result)];
  };
  const systems = await findSystems([...Object.keys(LOADS), 'Socket.IO'], options);
  const figures = Object.fromEntries(await inScenes(systems, setUp, (running) => Promise.all(running.map(count))));
  return Object.entries(LOADS).flatMap(([own, load]) => {
    const measurement = { what: `${load}, ${RATE}/s: functions per message`, unit: 'functions' };
    const builds = systems.filter(({ beside }) => beside === own).map(({ name }) => name);
    return [
      ...compare(measurement, figures, own, own.endsWith('relay') ? [] : ['Socket.IO']),
      ...compare({ ...measurement, isBaseline: true }, figures, own, own.endsWith('relay') ? ['isogossip'] : []),
      ...compare({ ...measurement, isBeside: true }, figures, own, builds),
    ];
  });
}
