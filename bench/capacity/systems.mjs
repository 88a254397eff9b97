// The systems that serve rooms: what each needs, and how it starts.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { build } from 'esbuild';
import { goBuild, missingForGo } from '../../tools/go.mjs';
import { BROKER_PORT, CLIENT_PORT, HOST, MEMBER_PORT } from '../peers/commands.mjs';
import { root } from '../processes.mjs';
import { findRuntime } from '../runtimes.mjs';
import { cpuMeter, notInstalled, programVersion } from '../scene.mjs';
import { DATABASES } from './databases.mjs';

/** The core that all systems and their load generators share while they are timed. */
const CORE = 1;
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

async function otherRuntime(name, dist) {
  try {
    const { runtime, version } = await findRuntime(name.toLowerCase());
    return { ...gateway({ dist, runtime }), versions: { [name]: version } };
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
  if (!existsSync(file)) goBuild(file, ['.'], folder);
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
 * Each gets the folder of a build, and returns `{ protocol, start, startDatabase?, versions?, isCompiled? }`,
 * or `{ reason }` if it cannot run here.
 */
const OURS = {
  isogossip: (dist) => gateway({ dist }),
  'Redis relay': (dist) => relay('Redis', dist),
  'Postgres relay': (dist) => relay('Postgres', dist),
  adapter,
  Bun: (dist) => otherRuntime('Bun', dist),
  Deno: (dist) => otherRuntime('Deno', dist),
};
/** The same, but each gets a scratch folder. */
const OTHERS = {
  'Socket.IO': () => socketIo('Redis'),
  'sharded Socket.IO': () => socketIo('Redis', true),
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

/** Moves running programs to the shared core, as `onCore` starts them. */
export function pin(programs) {
  for (const { child } of programs) {
    execFileSync('taskset', ['-apc', String(CORE), String(child.pid)]);
    execFileSync('chrt', ['-abp', '0', String(child.pid)]);
  }
}

/**
 * Starts a system and connects its clients. `send` runs a load of peers/capacity/traffic.mjs, and returns the
 * microseconds of CPU time that the servers and the database used for each message.
 */
export async function startSystem(system, scene, scenario) {
  const { protocol, startDatabase, isCompiled } = system;
  const databases = startDatabase ? [await startDatabase(scene.onCore(CORE))] : [];
  // JavaScript warms up on all cores. Go would adapt its scheduler to them.
  const servers = await system.start(isCompiled ? scene.onCore(CORE) : scene, scenario);
  const programs = [...databases, ...servers];
  const load = await scene.start('capacity/load.mjs', { protocol, scenario });
  const send = async (batches) => {
    const usedUs = cpuMeter(programs);
    await Promise.race([load.call('send', batches), ...programs.map(({ gone }) => gone)]);
    return usedUs() / batches.count;
  };
  return { ...system, servers, programs, load, send };
}
