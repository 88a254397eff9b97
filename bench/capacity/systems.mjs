// The systems that serve rooms: what each needs, and how it starts. All its servers and its broker share one core,
// and its load generator has another.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { build } from 'esbuild';
import { goBuild, missingForGo } from '../../tools/go.mjs';
import { install } from '../../tools/packages.mjs';
import { BROKER_PORT, CLIENT_PORT, HOST, MEMBER_PORT } from '../peers/commands.mjs';
import { root } from '../processes.mjs';
import { cpuMeter, notInstalled, programVersion } from '../scene.mjs';
import { DATABASES } from './databases.mjs';

export const SERVER_CORE = 0;
export const LOAD_CORE = 1;
/** The time for NATS servers to listen and to find each other. */
const NATS_START_MS = 1500;

export const times = (count, start) => Promise.all(Array.from({ length: count }, (_, index) => start(index)));

/**
 * Returns a function that starts the servers of peers/capacity/server.mjs.
 * @param settings - `{ runtime, dist, backend, isSharded, adapter }`, each optional.
 */
export const scripts =
  (kind, { runtime, ...settings } = {}) =>
  ({ start }, { servers, ...scenario }) =>
    times(servers, (index) =>
      start('capacity/server.mjs', { kind, index, servers, ...settings }, runtime ?? scenario.runtime),
    );

/** Adds a database to a system. @param create - gets the database's URL, and returns the system. */
function withDatabase(name, create) {
  const { reason, version, url, start } = DATABASES[name]();
  if (reason) return { reason };
  const system = create(url);
  return { ...system, versions: { ...system.versions, [name]: version }, startDatabase: start };
}

const npmVersion = (name) =>
  JSON.parse(readFileSync(join(root, 'bench/peers/node_modules', name, 'package.json'))).version;

const gateway = (settings) => ({ protocol: 'isogossip', start: scripts('gateway', settings) });

function relay(database, dist) {
  if (!existsSync(join(dist, 'adapters/backend'))) return { reason: 'this build has no relay' };
  return withDatabase(database, (backend) => gateway({ dist, backend }));
}

const socketIo = (database, isSharded = false) =>
  withDatabase(database, (backend) => ({
    protocol: 'socket.io',
    versions: { 'Socket.IO': npmVersion('socket.io') },
    start: scripts(database.toLowerCase(), { backend, isSharded }),
    isSharded,
  }));

/** Puts the built adapter beside the packages of `peers/`, where it finds its peer dependency. */
async function adapter(dist) {
  const folder = join(dist, 'adapters/socket.io');
  const keep = ({ path }) => ({ path: join(folder, path), external: true });
  const outfile = join(root, 'bench/peers/dist.adapter', `${createHash('sha256').update(dist).digest('hex')}.mjs`);
  await build({
    entryPoints: [join(folder, 'adapter.node.js')],
    outfile,
    bundle: true,
    format: 'esm',
    external: ['node:*', 'socket.io-adapter'],
    plugins: [{ name: 'keep the rest of dist', setup: ({ onResolve }) => onResolve({ filter: /^\.\.\// }, keep) }],
  });
  return { protocol: 'socket.io', start: scripts('adapter', { dist, adapter: outfile }) };
}

async function otherRuntime(name, dist, ...flags) {
  try {
    const program = join(await install('bun-deno'), '.bin', name.toLowerCase());
    const version = programVersion(program);
    if (!version) return { reason: `${program} does not run` };
    return { ...gateway({ dist, runtime: [program, ...flags] }), versions: { [name]: version } };
  } catch (error) {
    return { reason: error.message };
  }
}

function nats(scratch) {
  const version = programVersion('nats-server');
  if (!version) return { reason: notInstalled('nats-server') };
  const configuration = (index) => `listen: "${HOST}:${BROKER_PORT + index}"
    cluster { name: bench, listen: "${HOST}:${MEMBER_PORT + index}", routes: ["nats://${HOST}:${MEMBER_PORT}"] }
    websocket { listen: "${HOST}:${CLIENT_PORT + index}", no_tls: true }`;
  const start = ({ run }, { servers }) =>
    times(servers, (index) => {
      const file = join(scratch, `nats-${index}.conf`);
      writeFileSync(file, configuration(index));
      const program = run('nats-server', '-c', file);
      return Promise.race([sleep(NATS_START_MS, program), program.gone]);
    });
  return { protocol: 'nats', versions: { 'nats-server': version }, isCompiled: true, start };
}

function centrifuge(scratch) {
  const folder = join(root, 'bench/peers/centrifuge');
  const reason = missingForGo(folder);
  if (reason) return { reason };
  const file = join(scratch, 'centrifuge');
  goBuild(file, ['.'], folder);
  const [, version] = readFileSync(join(folder, 'go.mod'), 'utf8').match(/centrifuge v(\S+)/);
  const start = ({ run }, { servers, isDense }) =>
    times(servers, async (index) => {
      const addresses = [`-listen=${HOST}:${CLIENT_PORT + index}`, `-redis=${HOST}:${BROKER_PORT}`];
      // Centrifuge batches writes only if it is configured to, which is its best setting for dense traffic.
      const program = run(file, ...addresses, `-delay=${isDense ? 10 : 0}ms`);
      await program.line('started');
      return program;
    });
  return withDatabase('Redis', () => ({
    protocol: 'centrifuge',
    versions: { Centrifuge: version },
    isCompiled: true,
    start,
  }));
}

/**
 * Each gets the folder of a build, and returns `{ protocol, start, startDatabase?, versions?, isCompiled?, isSharded? }`,
 * or `{ reason }` if it cannot run here.
 */
const OURS = {
  isogossip: (dist) => gateway({ dist }),
  'Redis relay': (dist) => relay('Redis', dist),
  'Postgres relay': (dist) => relay('Postgres', dist),
  adapter,
  Bun: (dist) => otherRuntime('Bun', dist),
  Deno: (dist) => otherRuntime('Deno', dist, 'run', '-A'),
};
/** The same, but each gets a scratch folder. */
const OTHERS = {
  'Socket.IO': () => socketIo('Redis'),
  'Socket.IO sharded': () => socketIo('Redis', true),
  'Socket.IO on Postgres': () => socketIo('Postgres'),
  NATS: nats,
  Centrifuge: centrifuge,
};

/**
 * Builds or installs systems, and notes their versions. Those that cannot run are left out, and added to `skipped`.
 * Each of ours also runs from every folder of `beside`. Such a system has the name of the original as `beside`.
 */
export async function findSystems(names, { part, scratch, beside, skipped, versions }) {
  const found = [];
  const add = (system) => {
    if (system.reason) skipped.push(`${part}, ${system.name}: ${system.reason}`);
    else found.push(system);
    Object.assign(versions, system.versions);
  };
  for (const name of names) {
    add({ name, ...(name in OURS ? await OURS[name](join(root, 'dist')) : OTHERS[name](scratch)) });
    for (const dist of name in OURS ? beside : [])
      add({ name: `${name}, ${dist}`, beside: name, ...(await OURS[name](resolve(dist))) });
  }
  return found;
}

/** Lets running programs use both cores during `work`. */
export async function onBothCores(programs, work) {
  const pin = (...cores) => {
    for (const { child } of programs) execFileSync('taskset', ['-a', '-p', '-c', cores.join(), String(child.pid)]);
  };
  pin(SERVER_CORE, LOAD_CORE);
  await work();
  pin(SERVER_CORE);
}

/**
 * Starts a system and connects its clients. `send` runs peers/capacity/traffic.mjs, and adds `elapsedUs`, `cpuUs`
 * and the part of it that the database used, `databaseUs`.
 */
export async function startSystem(system, scene, scenario) {
  const { protocol, startDatabase } = system;
  const databases = startDatabase ? [await startDatabase(scene.onCore(SERVER_CORE))] : [];
  const servers = await system.start(scene.onCore(SERVER_CORE), scenario);
  const programs = [...databases, ...servers];
  const load = await scene.onCore(LOAD_CORE).start('capacity/load.mjs', { protocol, scenario });
  const send = async (rate, seconds) => {
    const [serversUs, usedByDatabaseUs, startMs] = [cpuMeter(servers), cpuMeter(databases), performance.now()];
    const result = await Promise.race([load.call('send', rate, seconds), ...programs.map(({ gone }) => gone)]);
    const [elapsedUs, databaseUs] = [1000 * (performance.now() - startMs), usedByDatabaseUs()];
    return { ...result, elapsedUs, databaseUs, cpuUs: serversUs() + databaseUs };
  };
  return { ...system, servers, programs, load, send };
}
