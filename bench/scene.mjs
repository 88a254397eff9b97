// Processes of one comparison in a network namespace of their own, with or without a broker.
import { execFileSync, spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BROKER_PORT, HOST } from './peers/commands.mjs';
import { openNamespace, root, startProgram } from './processes.mjs';
import { sum } from './statistics.mjs';

const BROKER_START_MS = 700;

/** @returns the version of a program, or `undefined` if it is not installed. */
export function programVersion(program) {
  return /\d+\.\d+\.\d+/.exec(spawnSync(program, ['--version'], { encoding: 'utf8' }).stdout ?? '')?.[0];
}

export const notInstalled = (program, debian = program) => `${program} is not installed (apt-get install ${debian})`;

/** Creates a self-signed certificate for the brokers. */
export function createCertificate(folder) {
  const tls = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') };
  const subject = ['-subj', '/CN=localhost', '-addext', `subjectAltName=IP:${HOST},DNS:localhost`];
  const request = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-out', tls.cert, '-keyout', tls.key];
  execFileSync('openssl', [...request, ...subject], { stdio: 'ignore' });
  return tls;
}

function brokerArguments(kind, tls) {
  if (kind === 'nats')
    return ['-a', HOST, '-p', BROKER_PORT, ...(tls ? ['--tls', '--tlscert', tls.cert, '--tlskey', tls.key] : [])];
  const common = ['--bind', HOST, '--save', '', '--logfile', '/dev/null'];
  if (!tls) return [...common, '--port', BROKER_PORT];
  const files = ['--tls-cert-file', tls.cert, '--tls-key-file', tls.key];
  return [...common, '--port', 0, '--tls-port', BROKER_PORT, '--tls-auth-clients', 'no', ...files];
}

/** Functions that start processes with `run`. */
function starters(run) {
  return {
    run,
    /** Starts a program of `peers/` that calls `serve`. */
    async start(file, options, runtime = [process.execPath]) {
      const program = run(...runtime, join(root, 'bench/peers', file), JSON.stringify(options));
      await program.line('started');
      const call = async (name, ...args) => (await program.ask({ name, args }, name)).result;
      return Object.assign(program, { call });
    },
    async broker(kind, tls) {
      const program = run(`${kind}-server`, ...brokerArguments(kind, tls));
      await Promise.race([sleep(BROKER_START_MS), program.gone]);
      return program;
    },
    /** The same functions, for processes that may use only one core. A process that wakes there does not interrupt another. */
    onCore: (core) => starters((...command) => run('taskset', '-c', core, 'chrt', '-b', 0, ...command)),
  };
}

/** Runs `play` with functions that start processes, and ends all of them afterwards. */
export async function inScene(play) {
  const namespace = await openNamespace();
  const programs = [];
  const run = (...command) => {
    programs.push(startProgram([...namespace.enter, ...command.map(String)]));
    return programs.at(-1);
  };
  try {
    return await play({ ...starters(run), pid: namespace.pid });
  } finally {
    for (const program of programs) program.kill('SIGKILL');
    namespace.close();
  }
}

/** Calls `setUp(item, scene)` with a scene for each item, and then `use` with the results while all scenes run. */
export function inScenes(items, setUp, use, results = []) {
  const [item, ...rest] = items;
  if (item === undefined) return use(results);
  return inScene(async (scene) => inScenes(rest, setUp, use, [...results, await setUp(item, scene)]));
}

/**
 * Measures the systems in turns, so that a change in the host's speed affects all. Each round has a random order, so
 * that no system always follows the same one.
 * @returns the results of each.
 */
export async function inTurns(systems, turns, measure) {
  const results = systems.map(() => []);
  for (let turn = 0; turn < turns; turn++) {
    const waiting = [...systems.keys()];
    while (waiting.length > 0) {
      const [i] = waiting.splice(randomInt(waiting.length), 1);
      results[i].push(await measure(systems[i]));
    }
  }
  return results;
}

/** A process and its children, of which Postgres has one for each connection. */
const family = (pid) => [pid, ...(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [])];

function threadsOf(pid) {
  try {
    return readdirSync(`/proc/${pid}/task`).map((task) => `/proc/${pid}/task/${task}/schedstat`);
  } catch {
    // A worker of Postgres has just ended.
    return [];
  }
}

/** The nanoseconds of CPU time of each thread of these programs. */
function threadTimes(programs) {
  const threads = programs.flatMap(({ child }) => family(child.pid)).flatMap(threadsOf);
  const times = new Map();
  for (const path of threads) {
    try {
      times.set(path, Number.parseInt(readFileSync(path, 'utf8'), 10));
    } catch {
      // Bun and Deno end their idle threads.
    }
  }
  return times;
}

/** @returns a function that returns the microseconds of CPU time that these processes have used since this call. */
export function cpuMeter(programs) {
  const before = threadTimes(programs);
  return () => sum([...threadTimes(programs)].map(([thread, ns]) => ns - (before.get(thread) ?? 0))) / 1000;
}
