// Requests of one process to another, beside plain `net` with msgpack, moleculer, NATS and `fetch`. The libraries take short turns.
import { join, resolve } from 'node:path';
import { BROKER_PORT } from './peers/commands.mjs';
import { root } from './processes.mjs';
import { compare } from './ratios.mjs';
import { cpuMeter, inScenes, inTurns, notInstalled, programVersion } from './scene.mjs';

const PROGRAM = join(root, 'bench/peers/requests.mjs');
const OWN = 'isogossip';
const ENCRYPTED = 'isogossip aes-gcm';
const AT_ONCE = 64;
/** In one long warm-up, the fast libraries would then idle for minutes, until the slowest is done. */
const WARM_STEPS = 40;

/** @returns a function that sends requests, and returns their `p50Ms` and the `cpuUs` of one in all processes. */
async function start({ name, beside, dist = join(root, 'dist') }, { run, broker }, runtime) {
  const programs = name === 'NATS' ? [await broker('nats')] : [];
  for (const args of [
    [BROKER_PORT, dist],
    [BROKER_PORT + 1, dist, BROKER_PORT],
  ]) {
    programs.push(run(...runtime, PROGRAM, (beside ?? name).toLowerCase(), ...args));
    await programs.at(-1).line('started');
  }
  return async (atOnce, count) => {
    const usedUs = cpuMeter(programs);
    const { p50Ms } = await programs.at(-1).ask({ atOnce, count }, 'asked');
    return { p50Ms, cpuUs: usedUs() / count };
  };
}

/** @returns rows as `compare` makes them. */
export function measureRequests({ turns, warmSingle, warmMany, runtime, beside, skipped, versions }) {
  const version = programVersion('nats-server');
  if (version) versions['nats-server'] = version;
  else skipped.push(`requests, NATS: ${notInstalled('nats-server')}`);
  const peers = ['net', 'moleculer', ...(version ? ['NATS'] : []), 'fetch'];
  const systems = [
    ...[OWN, OWN, ENCRYPTED, ...peers].map((name) => ({ name })),
    ...beside.map((dist) => ({ name: `${OWN}, ${dist}`, beside: OWN, dist: resolve(dist) })),
  ];
  const setUp = (system, scene) => start(system, scene, runtime);
  return inScenes(systems, setUp, async (askers) => {
    await Promise.all(askers.map((ask) => ask(1, warmSingle)));
    const single = await inTurns(askers, turns, (ask) => ask(1, 50));
    // Many requests at once take other paths through the code, which V8 has not compiled yet.
    for (let step = 0; step < WARM_STEPS; step++)
      await Promise.all(askers.map((ask) => ask(AT_ONCE, warmMany / WARM_STEPS)));
    const many = await inTurns(askers, turns, (ask) => ask(AT_ONCE, 5 * AT_ONCE));
    const rows = (what, unit, results, key) => {
      const values = results.map((list) => list.map((result) => result[key]));
      return [
        ...compare({ what, unit }, systems, values, OWN, peers),
        ...compare({ what: `${what}, with AES-GCM`, unit }, systems, values, ENCRYPTED, peers),
      ];
    };
    return [
      ...rows('latency, one at a time', 'ms', single, 'p50Ms'),
      ...rows(`CPU time, ${AT_ONCE} at once`, 'µs', many, 'cpuUs'),
    ];
  });
}
