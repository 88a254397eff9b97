/** The faults of a backend and of its replicas, with random victims and sizes. Each resolves when it is over. */
import type { Server } from '../application.js';
import * as conditions from '../conditions.js';
import type { Link, Outage } from './simulated-backend.js';
import type { Site } from './site.js';
import { BackendJobs } from './workloads.js';

type Fault = (site: Site) => Promise<unknown>;

/** The longest time in which a replica notices a dead connection and replaces it. */
const NOTICED_MS = 10_000;

const wait = (site: Site, min: number, max: number) => site.app.sleep(site.between(min, max));
const duration = (site: Site) => site.between(100, site.oneOf([3000, 15_000, 40_000]));
const namesOf = (servers?: readonly Server[]) => servers?.map(({ name }) => name).join() ?? 'all';

/** The leader in half of the cases. The list is empty while no replica runs. */
function victims(site: Site): Server[] {
  const victim = site.oneOf([site.app.workload(BackendJobs).leader, undefined]) ?? site.oneOf(site.running);
  return victim ? [victim] : [];
}

const oneOrAll = (site: Site) => site.oneOf([victims(site), undefined]);

/**
 * On the relay, a replica without its connection may be declared dead, and may declare the others dead. Leaves take
 * that from their gateway. With sockets neither may happen.
 */
function impair(site: Site, servers: readonly Server[] | undefined, ms: number): void {
  if (site.setup.usesRelay) for (const one of [...(servers ?? site.running), ...site.app.leaves]) void one.impaired(ms);
}

function linksOf(site: Site, servers: readonly Server[] | undefined): Link[] {
  return [...site.backend.links].filter(({ host }) => servers?.includes(host as Server) ?? true);
}

export async function outage(site: Site, kind: Outage['kind'], hosts: Server[] | undefined, ms = duration(site)) {
  const { app, backend } = site;
  const one = { kind, hosts };
  app.log(`the backend is ${kind} for ${namesOf(hosts)} for ${ms} ms`);
  backend.outages.add(one);
  if (kind === 'refused') for (const link of linksOf(site, hosts)) link.reset();
  impair(site, hosts, ms);
  await app.sleep(ms);
  backend.outages.delete(one);
  // Also those that have started meanwhile.
  impair(site, hosts, 0);
}

function killLinks(site: Site, what: string, isAffected: (link: Link) => boolean): void {
  const servers = oneOrAll(site);
  site.app.log(`the ${what} of ${namesOf(servers)} go silent`);
  for (const link of linksOf(site, servers).filter(isAffected)) link.isDead = true;
  impair(site, servers, NOTICED_MS);
}

/** Waits for the next write, for up to 5 s. */
async function trap(site: Site, when: 'sent' | 'written', what: string, spring: (link: Link) => void): Promise<void> {
  const { app, backend } = site;
  const traps = backend.traps[when];
  const once = (link: Link) => {
    app.log(`a write of ${link.host.name} ${what}`);
    impair(site, [link.host as Server], NOTICED_MS);
    spring(link);
  };
  traps.push(once);
  for (let left = 100; left > 0 && traps.includes(once); left--) await app.sleep(50);
  if (traps.includes(once)) traps.splice(traps.indexOf(once), 1);
}

function flush({ app, backend }: Site): void {
  app.log('the backend loses all data');
  backend.records.clear();
  backend.entries.clear();
}

/**
 * The database restarts from a snapshot. This overlaps no other fault, because only a replica that has seen the lost
 * writes can notice it.
 * @param meanwhile - what happens after the snapshot.
 */
export async function rollBack(site: Site, meanwhile = () => site.app.sleep(duration(site))): Promise<void> {
  const { app, backend } = site;
  await wait(site, 0, 15_000);
  const [snapshot, snapshotMs] = [[...backend.records], app.nowMs];
  await meanwhile();
  const over = outage(site, 'refused', undefined, site.between(10, site.oneOf([1000, 15_000])));
  app.log('the backend returns to its snapshot');
  app.workload(BackendJobs).rolledBack(snapshotMs);
  backend.records.clear();
  for (const [name, record] of snapshot) backend.records.set(name, record);
  await over;
}

export const BACKEND_FAULTS = {
  refused: (site) => outage(site, 'refused', oneOrAll(site)),
  silent: (site) => outage(site, 'silent', oneOrAll(site)),
  async flapping(site) {
    for (let left = site.between(2, 6); left > 0; left--) {
      await wait(site, 0, 3000);
      await outage(site, site.oneOf(['refused', 'silent']), oneOrAll(site), site.between(1, 3000));
    }
  },
  silentConnections: async (site) => killLinks(site, 'connections', () => true),
  silentListeners: async (site) => killLinks(site, 'listeners', ({ name }) => name !== undefined),
  lostResponse: (site) =>
    trap(site, 'written', 'gets no response', (link) => {
      link.isDead = site.oneOf([true, false]);
      link.reset();
    }),
  /** It takes effect up to 25 s later, perhaps while the replicas recover. */
  lateWrite: (site) =>
    trap(site, 'sent', 'is held up', (link) => {
      link.up.heldUntilMs = site.app.nowMs + site.between(3000, 25_000);
    }),
  async slow(site) {
    const { app, backend } = site;
    const [servers, ms, latencyMs] = [oneOrAll(site) ?? site.running, duration(site), site.between(100, 2000)];
    app.log(`the backend is ${latencyMs} ms further from ${namesOf(servers)} for ${ms} ms`);
    const add = (moreMs: number) => {
      for (const one of servers) backend.latenciesMs.set(one, (backend.latenciesMs.get(one) ?? 0.3) + moreMs);
    };
    add(latencyMs);
    impair(site, servers, ms);
    await app.sleep(ms);
    add(-latencyMs);
  },
  restartEmpty(site) {
    const over = outage(site, 'refused', undefined, site.between(10, site.oneOf([1000, 15_000])));
    flush(site);
    return over;
  },
  flush: async (site) => flush(site),
  async eviction(site) {
    const name = site.oneOf([...site.backend.records.keys()]);
    site.app.log(`the backend evicts ${name}`);
    site.backend.records.delete(name);
  },
} satisfies Record<string, Fault>;

async function pause(site: Site): Promise<void> {
  for (const victim of victims(site)) {
    const over = conditions.pause(site.app, victim, duration(site));
    site.app.workload(BackendJobs).pausedUntilMs.set(victim, victim.nowMs);
    await over;
  }
}

/** Replicas with sockets cannot reach each other, but all reach the backend. */
async function partition(site: Site): Promise<void> {
  if (!site.setup.usesRelay) await conditions.partition(site.app, victims(site), duration(site));
}

async function crashAndReturn(site: Site, server: Server): Promise<Server> {
  conditions.crash(site.app, server, site.oneOf(['kill', 'powerOff']));
  await wait(site, 0, 6000);
  return site.start();
}

async function rollingUpdate(site: Site, graceMs: number): Promise<void> {
  const stop = async (old: Server) =>
    graceMs > 0 ? conditions.leave(site.app, old, graceMs) : conditions.crash(site.app, old);
  const surges = site.oneOf([true, false]);
  for (const old of site.running) {
    if (!surges) await stop(old);
    await site.whenReady(site.start());
    await wait(site, 0, 2000);
    if (surges) await stop(old);
  }
}

/** Changes of the replicas. Each ends with as many as before. */
export const CHANGES = {
  crash: (site) => Promise.all(victims(site).map((victim) => crashAndReturn(site, victim))),
  gracefulUpdate: (site) => rollingUpdate(site, 30_000),
  abruptUpdate: (site) => rollingUpdate(site, site.oneOf([0, 0, 50])),
  crashAll: (site) => Promise.all(site.running.map((victim) => crashAndReturn(site, victim))),
  crashLoop(site) {
    const loop = async (first: Server) => {
      let server = await crashAndReturn(site, first);
      for (let left = site.between(1, 3); left > 0; left--) {
        await wait(site, 100, site.oneOf([3000, 16_000]));
        server = await crashAndReturn(site, server);
      }
    };
    return Promise.all((oneOrAll(site) ?? site.running).map(loop));
  },
} satisfies Record<string, Fault>;

/** One to three faults that may overlap, and in half of the plans one of `changes`. */
export function randomFaults(site: Site, changes: readonly Fault[] = Object.values(CHANGES)): Promise<unknown> {
  const passing: Fault[] = [...Object.values(BACKEND_FAULTS), pause, pause, partition];
  const steps = Array.from({ length: site.between(1, 3) }, () => site.oneOf(passing));
  if (site.oneOf([true, false])) steps.push(site.oneOf(changes));
  return Promise.all(steps.map((step) => wait(site, 0, 15_000).then(() => step(site))));
}
