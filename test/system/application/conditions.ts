/**
 * The faults. A condition resolves when its fault is over. Conditions may overlap, and pick their
 * victims at random unless the scenario names them.
 */
import type { Cluster, ClusterOptions } from '../../../src/index.js';
import type { Firewall, NetworkOptions } from '../../../src/testing/index.js';
import { type Application, Process, type Server } from './application.js';
import { Broadcasts } from './workloads/broadcasts.js';
import { ChannelTraffic } from './workloads/channels.js';
import { Messages } from './workloads/messages.js';
import { Stores } from './workloads/stores.js';

// The event loop

/** The application runs synchronous tasks of up to `taskMs`, one in each turn of its event loop. */
export async function busyLoop(app: Application, victim: Process, ms: number, taskMs = 450): Promise<void> {
  app.log(`${victim.name} runs tasks of up to ${taskMs} ms for ${ms} ms`);
  const endMs = app.nowMs + ms;
  const task = () => {
    victim.work(Math.random() * taskMs);
    if (victim.nowMs < endMs) setImmediate(task);
  };
  victim.spawn(task);
  await app.sleep(ms + taskMs);
}

/** The sending calls that an application may await in a loop. */
export const CALLS = {
  send: (app: Application, from: Server, n: number) => {
    const others = app.servers.filter((other) => other !== from && other.isActive);
    return app.workload(Messages).send(from, others[n % others.length] as Server);
  },
  broadcast: (app: Application, from: Server) => app.workload(Broadcasts).broadcast(from),
  publish: (app: Application, from: Server) => app.workload(ChannelTraffic).publish(from),
  'store write': (app: Application, from: Server) => app.workload(Stores).increment(from),
};

/** A batch job does `workMs` of synchronous work for each row, and then awaits one call. */
export function awaitedLoop(app: Application, victim: Server, call: keyof typeof CALLS, rows: number, workMs: number) {
  app.log(`${victim.name} awaits ${call} for ${rows} rows of ${workMs} ms`);
  return victim.run(async () => {
    for (let n = 0; n < rows && victim.isActive; n++) {
      victim.work(workMs);
      await app.operations.attempt(victim, 'batch job', () => CALLS[call](app, victim, n));
    }
    app.operations.forget(victim, 'batch job');
  });
}

export function pause(app: Application, victim: Process, ms: number): Promise<void> {
  app.log(`${victim.name} pauses for ${ms} ms`);
  victim.work(ms);
  return victim.impaired(victim.nowMs - app.nowMs);
}

// Start and end

/** Starts a server, and waits until it has joined. */
export async function join(app: Application, handlerDelayMs = 0): Promise<Server> {
  const server = Object.assign(app.addServer(), { handlerDelayMs });
  while (server.joinedMs > app.nowMs) await app.sleep(50);
  return server;
}

/** `kill -9`, or with `powerOff` the loss of the whole host. */
export function crash(app: Application, victim: Process, how: 'kill' | 'powerOff' = 'kill'): void {
  app.log(`${victim.name} crashes (${how})`);
  victim.hasCrashed = true;
  victim[how]();
}

/** SIGTERM. The process exits when `leave()` settles, or is killed after `killAfterMs`. */
export async function leave(app: Application, victim: Server, killAfterMs = 30_000): Promise<void> {
  app.log(`${victim.name} leaves`);
  victim.isStopping = true;
  app.world.time.at(app.nowMs + killAfterMs, () => victim.isRunning && crash(app, victim));
  await victim.run(() =>
    victim.cluster.leave().catch((error) => {
      // During an outage of the backend, it reports the writes that were never confirmed.
      if (error?.code !== 'ERR_STORAGE' || !error.message.includes('cannot use the backend')) throw error;
    }),
  );
  victim.kill();
}

/** A process that starts a member, does one thing, leaves and exits. */
export async function script(
  app: Application,
  options: Partial<ClusterOptions>,
  body: (cluster: Cluster) => Promise<unknown>,
): Promise<Process> {
  const process = new Process(app, 'script');
  await process.run(async () => {
    const cluster = await app.createMember(process, { logger: process.logger, ...options });
    await body(cluster);
    await cluster.leave();
  });
  process.kill();
  return process;
}

// The network

/** Cuts processes off from all others. */
export async function partition(app: Application, victims: readonly Process[], ms: number): Promise<void> {
  app.log(`${victims.map(({ name }) => name).join(', ')} cut off for ${ms} ms`);
  const cut = new Set(victims);
  app.world.partitions.add(cut);
  await Promise.all(victims.map((victim) => victim.impaired(ms)));
  app.world.partitions.delete(cut);
}

/** Changes the links between one process and all others. */
async function changeLinks(app: Application, victim: Process, ms: number, options: NetworkOptions): Promise<void> {
  const { network, hosts } = app.world;
  const set = (to: NetworkOptions | undefined) => {
    for (const { index } of hosts) {
      network.link(victim.index, index, to);
      network.link(index, victim.index, to);
    }
  };
  set(options);
  await app.sleep(ms);
  set(undefined);
}

/** A round trip of 100 ms, with 2 % loss. */
export function lossyLink(app: Application, victim: Process, ms: number): Promise<void> {
  app.log(`${victim.name} has a lossy link for ${ms} ms`);
  return changeLinks(app, victim, ms, { delayMs: 50, loss: 0.02 });
}

/** Round trips of 0 to 300 ms. */
export function jitter(app: Application, victim: Process, ms: number): Promise<void> {
  app.log(`${victim.name} has jitter for ${ms} ms`);
  return changeLinks(app, victim, ms, { delayMs: (random) => random.unit() * 150 });
}

export async function slowLink(app: Application, victim: Process, ms: number, bitsPerS = 128_000): Promise<void> {
  app.log(`${victim.name} has ${bitsPerS} bit/s for ${ms} ms`);
  victim.throttle(bitsPerS / 8);
  await app.sleep(ms);
  victim.throttle(undefined);
}

/** The faults of each run that block one transport, including those that have ended. */
const blocks = new WeakMap<Application, { victim: Server; what: 'UDP' | 'connections'; endMs: number }[]>();

/**
 * Records that a fault blocks one transport. Faults of both kinds leave none between their victims, because a busy connection is
 * replaced only while UDP works. With three servers, neither victim then reaches most of the others, so both count as impaired.
 */
function block(app: Application, victim: Server, what: 'UDP' | 'connections', ms: number): void {
  const earlier = blocks.get(app) ?? [];
  blocks.set(app, [...earlier, { victim, what, endMs: app.nowMs + ms }]);
  for (const other of earlier) {
    const bothMs = Math.min(ms, other.endMs - app.nowMs);
    if (other.what !== what && bothMs > 0) for (const one of [victim, other.victim]) void one.impaired(bothMs);
  }
}

/** A server replaces a silent connection within this time, or declares its peer dead. */
const REPLACED_MS = 4000;

/** The open connections of a process drop everything from now on, without closing. New ones work. */
export async function silentConnections(app: Application, victim: Process): Promise<void> {
  app.log(`the connections of ${victim.name} go silent`);
  for (const socket of victim.sockets) socket.isSilent = true;
  if (app.servers.includes(victim as Server)) block(app, victim as Server, 'connections', REPLACED_MS);
  // A browser has no other path, and is cut off until it notices.
  else await victim.impaired(20_000);
}

export const FIREWALLS = {
  UDP: { datagrams: 'drop' },
  'large packets': { datagrams: 600, connections: 600 },
} satisfies Record<string, Firewall>;

export async function drop(app: Application, victim: Server, what: keyof typeof FIREWALLS, ms: number): Promise<void> {
  app.log(`the path to ${victim.name} drops ${what} for ${ms} ms`);
  app.world.network.firewall(victim.index, FIREWALLS[what]);
  // A lost large packet blocks its connection.
  block(app, victim, what === 'UDP' ? what : 'connections', ms);
  await app.sleep(ms);
  app.world.network.firewall(victim.index, undefined);
}
