/** What happens to a fleet. Each situation resolves when it is over, and leaves at least two replicas running. */
import type { Process } from '../application.js';
import * as conditions from '../conditions.js';
import type { Fleet, Replica } from './fleet.js';
import { Traffic } from './traffic.js';

export type Situation = (fleet: Fleet) => Promise<unknown>;
type Ending = Parameters<Fleet['end']>[1];

const victimOf = (fleet: Fleet) => fleet.oneOf(...fleet.running);
/** Shorter than a suspicion, shorter than the caches, or longer than both. */
const duration = (fleet: Fleet) =>
  fleet.oneOf(fleet.between(1000, 8000), fleet.between(8000, 50_000), fleet.between(50_000, 100_000));
const aWhile = (fleet: Fleet) => fleet.app.sleep(duration(fleet));

/** Half of the replicas that serve make their last calls right before they end. */
async function end(fleet: Fleet, replica: Replica, how: Ending = fleet.oneOf('leave', 'leave', 'kill', 'powerOff')) {
  const { app } = fleet;
  if (fleet.serving.includes(replica) && fleet.oneOf(true, false)) {
    replica.server.spawn(() => app.workload(Traffic).sendAll(replica.server));
    await app.sleep(fleet.oneOf(0, 1, 50));
  }
  await fleet.end(replica, how);
}

async function replace(fleet: Fleet, replicas: readonly Replica[]): Promise<void> {
  const pauseMs = fleet.oneOf(0, 2000, 10_000);
  // Without a second replica, nobody would keep the channels.
  const stopsFirst = replicas.length > 2 && fleet.setup.lagMs === 0 && fleet.oneOf(true, false);
  for (const old of replicas) {
    if (stopsFirst) await end(fleet, old, 'leave');
    await fleet.whenReady(fleet.start());
    await fleet.wait(0, pauseMs);
    if (!stopsFirst) await end(fleet, old, 'leave');
  }
}

async function goOffline(fleet: Fleet, browser: Process, ms: number): Promise<void> {
  if (fleet.oneOf(true, false)) for (const socket of browser.sockets) socket.reset();
  await conditions.partition(fleet.app, [browser], ms);
}

const allOffline: Situation = (fleet) =>
  Promise.all(fleet.browsers.map((one) => goOffline(fleet, one, fleet.between(100, 30_000))));

/** Opens two pages at one replica. */
async function visit(fleet: Fleet, replica: Replica): Promise<void> {
  await fleet.whenReady(replica);
  fleet.preferred = replica;
  if (fleet.browsers.length < 8) fleet.visit();
  await fleet.app.sleep(1000);
  fleet.preferred = undefined;
}

/** Starts the replicas within a second. */
export async function startAll(fleet: Fleet, prepare?: (replica: Replica) => void): Promise<void> {
  for (let n = 0; n < fleet.setup.replicas; n++) {
    const replica = fleet.start(0);
    prepare?.(replica);
    await fleet.wait(0, 300);
  }
}

/** Each replica is ready alone, until DNS shows it the others. */
export function blind(fleet: Fleet, replica: Replica): void {
  replica.blindUntilMs = fleet.app.nowMs + fleet.between(1000, 30_000);
  replica.listed.fromMs = replica.blindUntilMs;
}

export const ORDINARY = {
  rollingUpdate: (fleet) => replace(fleet, fleet.running),
  scaleOut: (fleet) => (fleet.running.length < 5 ? visit(fleet, fleet.start()) : fleet.wait(0, 0)),
  async scaleIn(fleet) {
    const old = victimOf(fleet);
    if (fleet.running.length < 3) await fleet.whenReady(fleet.start());
    await end(fleet, old, 'leave');
  },
  /** A leaf counts two outages as one, unless it was connected for 6 s in between. */
  reconnects: (fleet) => allOffline(fleet).then(() => fleet.app.sleep(25_000)),
  /** DNS lists a pod whose address is silent until its process starts. */
  async slowBoot(fleet) {
    if (fleet.running.length > 4) return;
    fleet.reserve();
    await fleet.wait(5000, 60_000);
    await fleet.whenReady(fleet.start());
  },
} satisfies Record<string, Situation>;

/** One replica ends without warning, and another takes its place. */
export async function crash(fleet: Fleet, how: Ending = fleet.oneOf('kill', 'powerOff')): Promise<void> {
  await end(fleet, victimOf(fleet), how);
  await fleet.wait(0, fleet.oneOf(500, 15_000));
  await fleet.whenReady(fleet.start());
}

/** A replica is cut off and goes on serving. It ends before it returns. */
async function cutAndEnd(fleet: Fleet, meanwhile?: (others: Replica[]) => Promise<unknown>): Promise<void> {
  const victim = victimOf(fleet);
  const heal = fleet.cut(victim);
  await aWhile(fleet);
  await meanwhile?.(fleet.running.filter((one) => one !== victim));
  await end(fleet, victim);
  await fleet.wait(0, 10_000);
  heal();
  await fleet.whenReady(fleet.start());
}

async function cutAndReturn(fleet: Fleet, meanwhile?: (others: Replica[]) => Promise<unknown>): Promise<void> {
  const victim = victimOf(fleet);
  const heal = fleet.cut(victim);
  await aWhile(fleet);
  await meanwhile?.(fleet.running.filter((one) => one !== victim));
  heal();
}

async function freeze(fleet: Fleet, ms: number, meanwhile?: (others: Replica[]) => Promise<unknown>): Promise<void> {
  const victim = victimOf(fleet);
  const others = fleet.running.filter((one) => one !== victim);
  await Promise.all([
    conditions.pause(fleet.app, victim.server, ms),
    fleet.wait(0, ms / 2).then(() => meanwhile?.(others)),
  ]);
}

/** Faults of any fleet. */
const FAULTS = {
  crash: (fleet) => crash(fleet),
  freeze: (fleet) => freeze(fleet, duration(fleet)),
  freezeDuringUpdate: (fleet) => freeze(fleet, fleet.between(30_000, 120_000), (others) => replace(fleet, others)),
  cutAndReturn: (fleet) => cutAndReturn(fleet),
  cutDuringUpdate: (fleet) => cutAndReturn(fleet, (others) => replace(fleet, others).then(() => fleet.wait(0, 70_000))),
  cutAndEnd: (fleet) => cutAndEnd(fleet),
  cutAndEndAfterUpdate: (fleet) => cutAndEnd(fleet, (others) => replace(fleet, others.slice(fleet.oneOf(0, 1)))),
  async cutFromItsStart(fleet) {
    const replica = fleet.start();
    const heal = fleet.cut(replica);
    await Promise.all([visit(fleet, replica), aWhile(fleet)]);
    if (fleet.running.length > 4 || fleet.oneOf(true, false)) await end(fleet, replica);
    heal();
  },
  async restartAll(fleet) {
    await Promise.all(fleet.running.map((one) => end(fleet, one, 'leave')));
    await startAll(fleet);
    await Promise.all(fleet.running.map((one) => fleet.whenReady(one)));
  },
  allOffline,
  longOffline: (fleet) => goOffline(fleet, fleet.oneOf(...fleet.browsers), fleet.between(30_000, 100_000)),
  /** Alone, or while a replica crashes or all are replaced. */
  async packetLoss(fleet) {
    const { app } = fleet;
    const loss = fleet.oneOf(0.02, 0.1, 0.3);
    app.log(`the network loses ${loss} of the packets`);
    app.world.network.change({ loss });
    await fleet.oneOf<Situation>(aWhile, crash, ORDINARY.rollingUpdate)(fleet);
    app.world.network.change({ loss: 0 });
  },
} satisfies Record<string, Situation>;

const DNS_FAULTS = {
  /** Its address refuses connections until it starts. */
  async cutAfterCrashLoop(fleet) {
    const pod = fleet.addCrashingPod();
    await aWhile(fleet);
    const replica = fleet.startIn(pod);
    const heal = fleet.cut(replica);
    await Promise.all([visit(fleet, replica), fleet.wait(30_000, 150_000)]);
    await end(fleet, replica);
    heal();
  },
  async readyBeforeItMeets(fleet) {
    if (fleet.running.length > 4) return;
    const replica = fleet.start();
    blind(fleet, replica);
    await visit(fleet, replica);
    await Promise.all(fleet.browsers.map((one) => fleet.wait(0, 10_000).then(() => goOffline(fleet, one, 300))));
    await fleet.app.sleep(Math.max(0, replica.blindUntilMs - fleet.app.nowMs));
  },
  /** As when DNS lists only ready pods, and the node of one stops reporting. */
  cutAndDropped: (fleet) =>
    cutAndEnd(fleet, (others) => {
      for (const one of fleet.running) if (!others.includes(one)) one.listed.untilMs = fleet.app.nowMs;
      return aWhile(fleet);
    }),
} satisfies Record<string, Situation>;

/** The database is away for all replicas, and may return without its data. */
async function outage(fleet: Fleet, meanwhile?: () => Promise<unknown>): Promise<void> {
  const heal = fleet.outage();
  await aWhile(fleet);
  await meanwhile?.();
  if (fleet.oneOf(true, false)) fleet.database.entries.clear();
  heal();
  await Promise.all(fleet.running.map((one) => fleet.whenReady(one)));
}

const DATABASE_FAULTS = {
  outage: (fleet) => outage(fleet),
  restartDuringOutage: (fleet) =>
    outage(fleet, async () => {
      await end(fleet, victimOf(fleet));
      fleet.start();
      await fleet.wait(0, 20_000);
    }),
} satisfies Record<string, Situation>;

/** The faults that this fleet can have. */
export function faultsOf(fleet: Fleet): Record<string, Situation> {
  return { ...FAULTS, ...(fleet.setup.seed === 'dns' && DNS_FAULTS), ...(fleet.hasDatabase && DATABASE_FAULTS) };
}
