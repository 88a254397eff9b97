// @ts-check
// The highest chat rate of a cluster, from one real server that has a core to itself. The load generator plays its
// clients and the other servers. That is more work than the server's, so the server runs in slow motion: busy loops
// leave it one part in `slowdown` of its core, and the clocks of both processes slow down to match.
import { join } from 'node:path';
import { root } from '../processes.mjs';
import { cpuMeter, inScene, inScenes, inTurns } from '../scene.mjs';
import { disturbance, highestRate, P50_MAX_MS } from './results.mjs';
import { CHAT } from './rooms.mjs';
import { findSystems, LOAD_CORE, SERVER_CORE } from './systems.mjs';
import { foreignMeter } from './turns.mjs';

const SYSTEMS = ['isogossip', 'Socket.IO', 'Socket.IO sharded'];
const SERVER_RUNTIME = [process.execPath, '--import', join(root, 'bench/peers/capacity/slow-clock.mjs')];
const LOAD_RUNTIME = [process.execPath, '--max-semi-space-size=64'];
const BUSY_LOOP = ['sh', '-c', 'while kill -0 $PPID; do :; done'];
/** Each search starts at the last result, so its steps are small. */
const SEARCH = { step: 100, factor: 1.2, max: 200_000 };
const WARM_TURN_SECONDS = 0.4;
const WARM_RATE = 1500;
/** Short turns overestimate the limit, and a search is faster from below. */
const START_SHARE = 0.7;

/**
 * @typedef {{ size: number, slowdown: number }} Cluster
 * @typedef {{ clients: number, warmMs: number, searches: number, seconds: number, rateMax?: number }} Settings
 * @typedef {{ part: string, scratch: string, skipped: string[], versions: object }} Run
 * @typedef {Awaited<ReturnType<typeof start>>} Running
 */

/** @param {any} system @param {any} scene @param {Cluster} scenario */
async function start(system, scene, scenario) {
  const { name, protocol, isSharded, startDatabase } = system;
  const [serverCore, loadCore] = [scene.onCore(SERVER_CORE), scene.onCore(LOAD_CORE)];
  const databases = startDatabase ? [await startDatabase(loadCore)] : [];
  const [server] = await system.start(serverCore, { servers: 1, runtime: SERVER_RUNTIME });
  await server.call('slowDown', scenario.slowdown);
  const load = await loadCore.start('capacity/cluster-load.mjs', { protocol, isSharded, scenario }, LOAD_RUNTIME);
  /** @param {number} rate @param {number} seconds */
  const send = async (rate, seconds) => {
    const [serverUs, loadUs, startMs] = [cpuMeter([server]), cpuMeter([load, ...databases]), performance.now()];
    const result = await Promise.race([load.call('send', rate, seconds), server.gone]);
    const elapsedUs = 1000 * (performance.now() - startMs);
    return { ...result, serverCores: (scenario.slowdown * serverUs()) / elapsedUs, loadCores: loadUs() / elapsedUs };
  };
  return { name, programs: [server, ...databases], load, send, rate: WARM_RATE * Math.sqrt(scenario.size) };
}

/** Keeps a system near its limit, and so estimates that. @param {Running} system @param {Cluster & Settings} settings */
async function warmUp(system, { warmMs, slowdown }) {
  for (const endMs = performance.now() + warmMs; performance.now() < endMs; ) {
    // The busy loops do not run yet.
    const { p50Ms } = await system.send(system.rate * slowdown, WARM_TURN_SECONDS / slowdown);
    system.rate *= p50Ms < P50_MAX_MS ? 1.25 : 0.85;
  }
  system.rate *= START_SHARE;
}

/** @param {Running[]} systems @param {Cluster & Settings} settings */
function searchInTurns(systems, { size, slowdown, searches, seconds, rateMax: max = SEARCH.max }) {
  return inScene(async (/** @type {any} */ scene) => {
    const loops = Array.from({ length: slowdown - 1 }, () => scene.onCore(SERVER_CORE).run(...BUSY_LOOP));
    const results = await inTurns(systems, searches, async (/** @type {Running} */ system) => {
      const from = Math.min(max, SEARCH.step * Math.max(1, Math.round(system.rate / SEARCH.step)));
      const foreignCores = foreignMeter(systems, loops);
      const found = await highestRate((/** @type {number} */ rate) => system.send(rate, seconds), {
        ...SEARCH,
        from,
        max,
      });
      system.rate = found.value;
      return {
        ...found,
        flag: [found.flag, disturbance([{ foreignCores: foreignCores() }])].filter(Boolean).join(', '),
      };
    });
    return systems.map(({ name }, i) => ({ system: name, servers: size, searches: results[i] }));
  });
}

/**
 * @param {Settings & { clusters: Cluster[], onProgress(text: string): void } & Run} options
 * @returns rows of `{ system, servers, searches }`, with the `{ value, flag }` of each search.
 */
export async function measureSizing(options) {
  const { part, clusters, clients, onProgress } = options;
  const found = await findSystems(SYSTEMS, { ...options, beside: [] });
  const rows = [];
  for (const cluster of clusters) {
    const scenario = { ...CHAT, ...cluster, clients, overloadMs: 250 };
    const settings = { ...options, ...cluster };
    /** @param {{ name: string }} system @param {unknown} scene */
    const setUp = async (system, scene) => {
      onProgress(`${part}: starting ${system.name} among ${cluster.size}`);
      const running = await start(system, scene, scenario);
      await warmUp(running, settings);
      return running;
    };
    rows.push(
      ...(await inScenes(found, setUp, (/** @type {Running[]} */ systems) => searchInTurns(systems, settings))),
    );
  }
  return rows;
}
