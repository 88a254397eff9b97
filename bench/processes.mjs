// Starts and ends what is measured: the peers' programs are built or installed here, each cluster gets a network namespace
// of its own, and each member is a process that speaks as contract.mjs says. Processes are ended by their id.
import { spawn, spawnSync } from 'node:child_process';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { goBuild, missingForGo } from '../tools/go.mjs';

export const root = resolve(fileURLToPath(import.meta.url), '../..');

/** The first member's port; nothing else is in its namespace. */
const PORT_FIRST = 20_000;
/** A cluster that is not whole by then has failed. */
const WHOLE_WITHIN_MS = 120_000;
const LOOK_MS = 20;

/** What every process of ours has been started as, so that all end with us. */
const running = new Set();
process.once('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

/**
 * Every kind of member that this machine can run, ours first.
 * @returns `{ name, version, command, isCompiled, meshed, slow }[]`. `meshed`
 *   members are told of all others at their start, the rest of one; `slow` ones cannot carry 400 broadcasts a second, or not
 *   on a busy machine; each library that is missing is added to `skipped`, with the reason.
 * @throws when a program does not compile.
 */
export function findKinds({ scratch, gossip, runtime, skipped, onProgress }) {
  const kinds = [];
  const add = (name, version, command, { isCompiled = false, meshed = false, slow = false } = {}) =>
    kinds.push({ name, version, command, isCompiled, meshed, slow });
  const isNode = runtime[0] === process.execPath;
  const ours = join(root, 'bench/member.mjs');
  if (existsSync(join(root, 'dist/index.js'))) {
    add('isogossip', readJson(join(root, 'package.json')).version, [
      ...runtime,
      ...(isNode ? ['--expose-gc'] : []),
      ours,
    ]);
  } else skipped.push('isogossip itself: run `npm run build` first');

  const go = (name, { built, ...options }) => {
    const folder = join(root, 'bench/peers', name);
    const reason = !built && missingForGo(folder);
    if (reason) {
      skipped.push(`${name}: ${reason}`);
      return;
    }
    const program = built ? resolve(built) : join(scratch, name);
    if (!built) goBuild(program, ['.'], folder);
    const [, version] = readFileSync(join(folder, 'go.mod'), 'utf8').match(new RegExp(`/${name} v(\\S+)`));
    add(name, version, [program], { ...options, isCompiled: true });
  };
  go('gossip', { built: gossip });
  go('memberlist', { slow: true });

  onProgress('installing the npm peers');
  const npm = installNpm();
  const installed = (name) => readJson(join(root, 'bench/peers/node_modules', name, 'package.json')).version;
  if (npm.reason) skipped.push(`moleculer and libp2p: ${npm.reason}`);
  else {
    add('moleculer', installed('moleculer'), [...runtime, join(root, 'bench/peers/moleculer.mjs')], {
      meshed: true,
    });
    const version = `${installed('@libp2p/gossipsub')} on libp2p ${installed('libp2p')}`;
    add('gossipsub', version, [...runtime, join(root, 'bench/peers/libp2p.mjs')], {
      meshed: true,
      slow: true,
    });
  }
  return kinds;
}

const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));

/** By the lock file of peers/, into peers/node_modules, unless that is as new. */
export function installNpm() {
  const at = join(root, 'bench/peers');
  const done = join(at, 'node_modules/.package-lock.json');
  const fresh = existsSync(done) && statSync(done).mtimeMs >= statSync(join(at, 'package-lock.json')).mtimeMs;
  if (fresh) return {};
  const run = spawnSync('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd: at, encoding: 'utf8' });
  return run.status === 0 ? {} : { reason: `npm ci: ${run.error?.message ?? run.stderr.trim().slice(-300)}` };
}

/**
 * Opens a network namespace with `lo` up.
 * @returns `{ enter, pid, close() }`: `enter` goes before a command that is to run in it; or `{ reason }` when that is not ours to do.
 */
export async function openNamespace() {
  let reason = '';
  for (const user of [[], ['-r']]) {
    const args = [...user, '-n', 'sh', '-c', 'ip link set lo up && echo up && exec cat'];
    const holder = spawn('unshare', args, { stdio: ['pipe', 'pipe', 'pipe'] });
    running.add(holder);
    let complaint = '';
    holder.stderr.on('data', (chunk) => {
      complaint += chunk;
    });
    const open = await new Promise((done) => {
      holder.once('error', (error) => {
        complaint = error.message;
        done(false);
      });
      holder.once('close', () => done(false));
      holder.stdout.once('data', () => done(true));
    });
    if (open) {
      const own = user.length > 0 ? ['-U', '--preserve-credentials'] : [];
      const enter = ['nsenter', '-t', String(holder.pid), ...own, '-n', '--'];
      return { enter, pid: holder.pid, close: () => end(holder) };
    }
    running.delete(holder);
    reason = complaint.trim();
  }
  return { reason: `no right to make network namespaces here (${reason})` };
}

function end(child) {
  running.delete(child);
  child.kill('SIGKILL');
}

/** One process that prints lines of JSON and takes commands as such. */
export function startProgram(command) {
  const child = spawn(command[0], command.slice(1), { stdio: ['pipe', 'pipe', 'pipe'] });
  running.add(child);
  let complaint = '';
  child.stderr.on('data', (chunk) => {
    complaint = (complaint + chunk).slice(-2000);
  });
  child.stdin.on('error', () => {});
  const waiting = new Map();
  const program = {
    child,
    /** By id: whether it is taken for alive, and since when. */
    view: new Map(),
    /** How often it has given somebody up. */
    downs: 0,
    gone: new Promise((_, reject) => {
      child.once('error', reject);
      child.once('close', (code, signal) => {
        running.delete(child);
        reject(new Error(`ended with ${signal ?? code}: ${complaint.trim()}`));
      });
    }),
    /** The next line with that event. */
    line: (event) => Promise.race([new Promise((done) => waiting.set(event, done)), program.gone]),
    ask(command, event) {
      const answer = program.line(event);
      child.stdin.write(`${JSON.stringify(command)}\n`);
      return answer;
    },
    kill: (signal) => child.kill(signal),
  };
  program.gone.catch(() => {});
  createInterface({ input: child.stdout }).on('line', (text) => {
    const line = JSON.parse(text);
    if (line.event === 'up' || line.event === 'down') {
      if (line.event === 'down') program.downs++;
      program.view.set(line.id, { up: line.event === 'up', atMs: line.atMs });
    }
    waiting.get(line.event)?.(line);
    waiting.delete(line.event);
  });
  return program;
}

/**
 * Starts a cluster of one kind and waits until everybody sees everybody.
 * @returns `{ kind, members: programs with an `id`, namespace, close() }`.
 * @throws when it does not become whole.
 */
export async function startCluster(kind, size) {
  const namespace = await openNamespace();
  if (namespace.reason) throw new Error(namespace.reason);
  const members = [];
  const close = () => {
    for (const { child } of members) end(child);
    namespace.close();
  };
  const start = async (i) => {
    const join = kind.meshed ? Array.from({ length: i }, (_, j) => PORT_FIRST + j) : i > 0 ? [PORT_FIRST] : [];
    const member = startProgram([...namespace.enter, ...kind.command, ...[PORT_FIRST + i, ...join].map(String)]);
    members.push(member);
    member.id = (await member.line('started')).id;
  };
  try {
    await start(0);
    // With dozens of processes starting on two cores, a join can time out.
    const batch = kind.meshed ? 1 : 4;
    for (let first = 1; first < size; first += batch)
      await Promise.all(Array.from({ length: Math.min(batch, size - first) }, (_, i) => start(first + i)));
    const whole = () => members.every(({ view, id }) => members.every((o) => o.id === id || view.get(o.id)?.up));
    const startMs = performance.now();
    while (!whole()) {
      if (performance.now() - startMs > WHOLE_WITHIN_MS) {
        const seen = members.map(({ view }) => [...view.values()].filter((v) => v.up).length);
        throw new Error(`${size} members did not find each other: they see ${seen.join(', ')} others`);
      }
      await sleep(LOOK_MS);
    }
    return { kind, members, namespace, close };
  } catch (error) {
    close();
    throw new Error(`${kind.name}, ${size} members: ${error.message}`);
  }
}

/** Starts a cluster for each `[kind, size]`, and calls `use` while all run. */
export async function withClusters(wanted, use) {
  const starts = await Promise.allSettled(wanted.map(([kind, size]) => startCluster(kind, size)));
  try {
    const failed = starts.find(({ reason }) => reason);
    if (failed) throw failed.reason;
    return await use(starts.map(({ value }) => value));
  } finally {
    for (const { value } of starts) value?.close();
  }
}
