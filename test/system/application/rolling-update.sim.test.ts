/** Rolling updates of replicas that keep a store in memory. Each replica stops as soon as its successor is ready. */
import { expect, test } from 'vitest';
import { createGateway } from '../../../src/gateway/gateway.js';
import { createElection } from '../../../src/modules/election/index.js';
import type { StoreOptions } from '../../../src/modules/store/store.js';
import { createStore, type Store } from '../../../src/modules/store/store.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.js';
import { RUN_SEED } from '../../support/effort.js';
import { Application, PORT, Server, sleep, TAG } from './application.js';
import { crash, leave, pause } from './conditions.js';
import { Host } from './platform/host.js';
import { listen, webSocketOf } from './platform/websocket.js';
import { run } from './simulate.js';

const NOTES = 250;
const NOTE = 'x'.repeat(2000);
/** The download of all notes takes about a second. */
const BYTES_PER_S = 500_000;

class Replica extends Server {
  store!: Store;
  /** The number of notes when `whenReady()` resolved. */
  notesWhenReady: number | undefined;

  get notes(): number {
    return this.inspect(() => this.store.keys({ prefix: 'note' }).length);
  }

  /** The entries that have arrived, also before `createStore` has resolved. */
  get entries(): number {
    return (this.cluster && this.inspect(() => this.cluster.stats()['store.cells'])) ?? 0;
  }

  get isReady(): boolean {
    return this.store !== undefined && this.inspect(() => this.cluster.health().ready);
  }

  get storeWarnings(): string[] {
    return this.warnings.filter((text) => text.includes('store "'));
  }

  get complaints(): string {
    return this.storeWarnings.join();
  }
}

interface Start {
  readonly bytesPerS?: number;
  readonly openAfterMs?: number;
  readonly store?: StoreOptions;
  readonly clusterName?: string;
  readonly join?: (own: Replica) => readonly Replica[];
}

class Service {
  readonly app = new Application(RUN_SEED, { workloads: [] });

  constructor(private readonly usesWebSocket = false) {}

  #overWebSocket(replica: Replica) {
    let url = '';
    const Socket = webSocketOf(replica, () => this.app.servers.find(({ ip }) => url.includes(`/${ip}:`)));
    class WebSocket extends Socket {
      constructor(to: string) {
        url = to;
        super();
      }
    }
    const resolver = { lookupIp: async () => this.app.dns().map(({ ip }) => ip), lookupSrv: async () => [] };
    const transport = webSocketTransport({ advertise: `ws://${replica.ip}:${PORT}/`, WebSocket }, resolver);
    listen(replica, transport);
    return { transport, join: `ws://app.test:${PORT}/` };
  }

  start({ bytesPerS = BYTES_PER_S, openAfterMs = 0, store = {}, join, ...rest }: Start = {}): Replica {
    const replica = new Replica(this.app, 'replica');
    this.app.servers.push(replica);
    replica.throttle(bytesPerS);
    replica.spawn(async () => {
      const seeds = join && { join: join(replica).map(({ ip }) => `${ip}:${PORT}`) };
      replica.cluster = await this.app.createMember(replica, {
        tags: [TAG],
        logger: replica.logger,
        ...(this.usesWebSocket && this.#overWebSocket(replica)),
        ...seeds,
        ...rest,
      });
      if (openAfterMs > 0) await sleep(openAfterMs);
      replica.store = await createStore(replica.cluster, store);
      await replica.store.whenReady();
      replica.notesWhenReady = replica.notes;
    });
    return replica;
  }

  /** Starts replicas that have all notes, and are past their start. */
  async established(count: number, notes = NOTES): Promise<[Replica, ...Replica[]]> {
    const all = Array.from({ length: count }, () => this.start()) as [Replica, ...Replica[]];
    expect(await this.msUntil(() => all.every(({ isReady }) => isReady))).toBeLessThan(1000);
    await all[0].run(() => {
      for (let n = 0; n < notes; n++) all[0].store.set(`note ${n}`, NOTE);
    });
    await this.app.sleep(7000);
    return all;
  }

  /** Connects tabs that keep the store to a replica. Their links become slow once they have the notes. */
  async openTabs(replica: Replica, count: number): Promise<void> {
    await replica.run(async () => {
      const expose = [{ store: 'default', write: true }];
      replica.gateway = await createGateway(replica.cluster, { url: 'wss://app.test/', authorize: () => true, expose });
      listen(replica, replica.gateway);
    });
    replica.throttle(100 * BYTES_PER_S);
    const tabs = Array.from({ length: count }, () => this.app.addLeaf());
    await this.msUntil(() => tabs.every(({ cluster }) => cluster?.status === 'connected'));
    await Promise.all(tabs.map((tab) => tab.run(async () => (await createStore(tab.cluster)).whenReady())));
    for (const tab of tabs) tab.throttle(8000);
  }

  async msUntil(isDone: () => unknown): Promise<number> {
    const startMs = this.app.nowMs;
    while (!isDone()) await this.app.sleep(10);
    return this.app.nowMs - startMs;
  }

  /** @returns how long it took. */
  stop(...replicas: Replica[]): Promise<number> {
    for (const replica of replicas) void leave(this.app, replica);
    return this.msUntil(() => replicas.every(({ isRunning }) => !isRunning));
  }
}

function scenario(name: string, play: (service: Service, app: Application) => Promise<void>): void {
  test(name, async () => {
    const service = new Service();
    await run(service.app, () => play(service, service.app));
  });
}

for (const count of [1, 2, 3]) {
  for (const awaitsReadiness of [true, false]) {
    const how = awaitsReadiness ? 'with' : 'without';
    scenario(`updating ${count} replicas ${how} probes loses no data`, async (service) => {
      const old = await service.established(count);
      const written: string[] = [];
      /** The replicas that left while a write waited for its acks. */
      const interrupted = new Set<Replica>();
      const write = (replica: Replica) =>
        replica.repeat('write', 250, async () => {
          const key = `${replica.name} ${replica.nowMs}`;
          const confirmed = replica.store.set(key, 1, { acks: count === 1 ? 0 : 1 });
          written.push(key);
          await confirmed.catch((error) => {
            if (replica.isStopping && error.code === 'ERR_CLOSED') interrupted.add(replica);
            throw error;
          });
        });
      for (const replica of old) replica.spawn(() => write(replica));
      const fresh: Replica[] = [];
      for (const replica of old) {
        const next = service.start();
        fresh.push(next);
        await service.msUntil(() => (awaitsReadiness ? next.isReady : next.cluster?.status === 'connected'));
        expect(next.entries >= NOTES).toBe(awaitsReadiness);
        const stopped = service.stop(replica);
        await service.msUntil(() => next.store);
        next.spawn(() => write(next));
        await stopped;
      }
      await service.app.sleep(1000);
      service.app.isStopping = true;
      await service.app.sleep(1000);
      expect(written.length).toBeGreaterThan(2);
      for (const replica of fresh) {
        expect(replica.notes).toBe(NOTES);
        expect(replica.inspect(() => written.filter((key) => !replica.store.get(key)))).toEqual([]);
      }
      // leave() closes the store, which rejects a waiting write and logs that. The write stays applied, so it is
      // among those checked above. A replica writes one key at a time, so it logs one such warning at most.
      const unconfirmed = expect.stringContaining('a write was not confirmed {"error":"this store is closed"');
      for (const replica of [...old, ...fresh]) {
        expect(replica.storeWarnings).toEqual(interrupted.has(replica) ? [unconfirmed] : []);
      }
    });
  }
}

scenario('new replicas do not take each other for the source', async (service, app) => {
  const [old] = await service.established(1);
  void pause(app, old, 1500);
  const fresh: Replica[] = [0, 1, 2].map(() => service.start({ join: () => [...fresh, old] }));
  for (const replica of fresh) {
    await service.msUntil(() => replica.isReady);
    expect(replica.notes).toBe(NOTES);
  }
  await app.sleep(100);
  expect(fresh.map(({ notesWhenReady }) => notesWhenReady)).toEqual([NOTES, NOTES, NOTES]);
});

scenario('whenReady() waits when the own seed responds first', async (service) => {
  const [old] = await service.established(1);
  const fresh = service.start({ join: (own) => [own, old] });
  await service.msUntil(() => fresh.notesWhenReady !== undefined);
  expect(fresh.notesWhenReady).toBe(NOTES);
});

scenario('a new replica waits for a seed that is paused', async (service, app) => {
  const [old] = await service.established(1);
  void pause(app, old, 10_000);
  const fresh = service.start({ join: (own) => [own, old] });
  await service.msUntil(() => fresh.isReady);
  expect(fresh.notes).toBe(NOTES);
});

scenario('a seed that stays silent delays readiness by 15 s', async (service, app) => {
  const [old] = await service.established(1, 1);
  void pause(app, old, 20_000);
  const fresh = service.start({ join: (own) => [own, old] });
  expect(await service.msUntil(() => fresh.notesWhenReady === 0)).toBeLessThan(5500);
  await app.sleep(9000);
  const { reasons } = fresh.inspect(() => fresh.cluster.health());
  expect(reasons).toContainEqual(expect.stringContaining(`waiting for the seed ${old.ip}:${PORT}`));
  expect(await service.msUntil(() => fresh.isReady)).toBeLessThan(1500);
});

scenario('a seed that refuses connections does not delay readiness', async (service) => {
  const [old] = await service.established(1, 1);
  await service.stop(old);
  const fresh = service.start({ join: (own) => [own, old] });
  expect(await service.msUntil(() => fresh.isReady)).toBeLessThan(1000);
});

scenario('a store that opens after the start leaves the member ready', async (service) => {
  await service.established(1);
  const fresh = service.start({ openAfterMs: 6000 });
  await service.msUntil(() => fresh.entries > 0);
  expect([fresh.inspect(() => fresh.cluster.health().ready), fresh.entries < NOTES]).toEqual([true, true]);
});

scenario('a download that cannot finish keeps the member unready', async (service, app) => {
  const [old] = await service.established(1, 20);
  // Its clock is an hour behind, so it refuses every entry.
  const schedule = (ms: number, run: () => void) => clearTimeout.bind(null, setTimeout(run, ms));
  const clock = { now: () => app.nowMs, epochMs: old.inspect(() => Date.now()) - app.nowMs - 3_600_000, schedule };
  const fresh = service.start({ store: { clock } });
  await app.sleep(61_000);
  expect(fresh.inspect(() => fresh.cluster.health())).toMatchObject({
    ready: false,
    reasons: [expect.stringContaining(`downloading its data from ${old.cluster.id}`)],
  });
  expect(fresh.store).toBeUndefined();
  expect(fresh.complaints).toMatch(/has not resolved yet: downloading .*clocks/);
  expect(await service.stop(old)).toBeLessThan(26_500);
  expect(old.complaints).toContain(`could not hand over its data to ${fresh.cluster.id}`);
});

scenario('a download finishes at 128 kbit/s', async (service) => {
  await service.established(1, 150);
  const fresh = service.start({ bytesPerS: 16_000 });
  await service.msUntil(() => fresh.isReady);
  expect(fresh.notes).toBe(150);
});

scenario('tabs on slow links do not delay the download', async (service) => {
  const [old] = await service.established(1, 60);
  await service.openTabs(old, 5);
  for (let n = 0; n < 3; n++) {
    const fresh = service.start();
    expect(await service.msUntil(() => fresh.isReady)).toBeLessThan(5000);
    await service.stop(fresh);
  }
});

scenario('a download waits for a source that is paused', async (service, app) => {
  const [old] = await service.established(1);
  const fresh = service.start();
  await service.msUntil(() => fresh.entries > 0);
  void pause(app, old, 10_000);
  await service.msUntil(() => fresh.isReady);
  expect([fresh.notes, fresh.storeWarnings]).toEqual([NOTES, [expect.stringContaining('has not resolved yet')]]);
});

scenario('a source that crashes ends the download with a warning', async (service, app) => {
  const [old] = await service.established(1);
  const fresh = service.start();
  await service.msUntil(() => fresh.entries > 0);
  crash(app, old);
  expect(await service.msUntil(() => fresh.isReady)).toBeLessThan(25_000);
  expect(fresh.complaints).toContain('data may be missing');
});

scenario('replicas that all stop neither wait nor log', async (service) => {
  const all = await service.established(3);
  expect(await service.stop(...all)).toBeLessThan(1000);
  expect(all.map(({ complaints }) => complaints).join('')).toBe('');
});

scenario('replicas that stop together wait for one that opens late', async (service) => {
  const old = await service.established(2);
  const fresh = service.start({ openAfterMs: 2000 });
  await service.msUntil(() => fresh.cluster?.status === 'connected');
  await service.stop(...old);
  await service.msUntil(() => fresh.store);
  expect(fresh.notes).toBe(NOTES);
});

scenario('store.close() lets a running download finish', async (service) => {
  const [old] = await service.established(1);
  const fresh = service.start();
  await service.msUntil(() => fresh.entries > 0);
  await old.run(() => old.store.close());
  expect(fresh.notes).toBe(NOTES);
});

scenario('a silent replica delays a safe handover only briefly', async (service, app) => {
  const [one, silent] = await service.established(3, 1);
  (silent as Replica).throttle(1);
  await app.sleep(10);
  expect(await service.stop(one)).toBeLessThan(3500);
  expect(one.complaints).toBe('');
});

scenario('a replica that leaves while cut off logs an error', async (service, app) => {
  const [one] = await service.established(2, 1);
  app.world.partitions.add(new Set([one]));
  await one.run(() => one.store.set('last', 1));
  await service.stop(one);
  expect(one.complaints).toMatch(/could not hand over .* is lost/);
});

for (const [count, how] of [
  [1, 'alone'],
  [2, 'in turn'],
  [3, 'together'],
] as const) {
  scenario(`replicas that stop ${how} report an unreachable new one`, async (service, app) => {
    const old = await service.established(count, 1);
    const fresh = service.start();
    app.world.partitions.add(new Set([fresh]));
    await service.msUntil(() => fresh.isReady);
    if (how === 'together') await service.stop(...old);
    else for (const replica of old) expect(await service.stop(replica)).toBeLessThan(4500);
    const lost = expect.stringMatching(`could not hand over its data to ${fresh.ip}:${PORT}; .* is lost`);
    expect(old.at(-1)?.storeWarnings).toEqual([lost]);
    if (how === 'in turn') expect(old[0].complaints).toBe('');
  });
}

test.each(['TCP', 'WebSocket'])(
  'a replica that %s cannot reach is always reported',
  { timeout: 900_000 },
  async (via) => {
    for (let waitMs = 30_000; waitMs < 45_000; waitMs += 500) {
      const service = new Service(via === 'WebSocket');
      const { app } = service;
      await run(app, async () => {
        const [old] = await service.established(1, 1);
        app.world.partitions.add(new Set([service.start()]));
        await app.sleep(waitMs);
        await service.stop(old);
        expect(old.complaints, `after ${waitMs} ms`).toMatch(/could not hand over .* is lost/);
      });
    }
  },
);

scenario('the last replica reports a new one that rejects it', async (service, app) => {
  // The seeds of a cluster's first member ignore rejections, and count the address as unreached anyway.
  const [first] = await service.established(1, 1);
  const old = service.start();
  await service.msUntil(() => old.isReady);
  await service.stop(first);
  service.start({ clusterName: 'mistyped' });
  await app.sleep(3000);
  await service.stop(old);
  expect(old.complaints).toMatch(/could not hand over .* is lost/);
});

scenario('the last replica finds a new one that missed it', async (service, app) => {
  const [old] = await service.established(1, 1);
  const fresh = service.start({ join: (own) => [own] });
  await service.msUntil(() => fresh.isReady);
  expect(fresh.notes).toBe(0);
  await service.stop(old);
  await app.sleep(100);
  expect([fresh.notes, old.complaints]).toEqual([1, '']);
});

scenario('an unreachable replica is no loss beside a reachable one', async (service, app) => {
  const [old] = await service.established(1, 1);
  const [fresh, blocked] = [service.start({ join: (own) => [own] }), service.start()];
  app.world.partitions.add(new Set([blocked]));
  await service.msUntil(() => fresh.isReady);
  expect(fresh.notes).toBe(0);
  await service.stop(old);
  expect([fresh.notes, old.complaints]).toEqual([1, '']);
});

scenario('a short leave still reports an unreachable new replica', async (service, app) => {
  const [old] = await service.established(1, 1);
  app.world.partitions.add(new Set([service.start()]));
  await app.sleep(100);
  await old.run(() => old.cluster.leave({ timeoutMs: 100 }));
  expect(old.complaints).toMatch(/could not hand over .* is lost/);
});

scenario('a lone replica ignores its predecessor in stale DNS', async (service, app) => {
  app.dns = () => app.servers;
  const [first] = await service.established(1, 1);
  await service.stop(first);
  first.powerOff();
  const second = service.start();
  await service.msUntil(() => second.isReady);
  await second.run(() => second.store.set('own', 1));
  await service.stop(second);
  expect([first.complaints, second.complaints]).toEqual(['', '']);
});

scenario('replicas that all stop ignore ended ones in stale DNS', async (service, app) => {
  app.dns = () => app.servers;
  const old = await service.established(2, 1);
  const [crashed, left, neverMet] = [service.start(), service.start(), service.start()];
  crash(app, neverMet);
  await app.sleep(3000);
  crash(app, crashed, 'powerOff');
  await service.stop(left);
  left.powerOff();
  await app.sleep(20_000);
  await service.stop(...old);
  expect(old.map(({ complaints }) => complaints)).toEqual(['', '']);
});

scenario("a lone replica ignores its load balancer's new address", async (service, app) => {
  const [first, second] = [new Host(app.world, 'balancer'), new Host(app.world, 'balancer')];
  app.world.balancers.set(first.ip, () => app.servers[0] as Replica);
  app.dns = () => [first];
  const [only] = await service.established(1, 1);
  // Without a ready replica, it closes each connection.
  second.listeners.set(PORT, (socket) => socket.close());
  app.dns = () => [second];
  expect(await service.stop(only)).toBeLessThan(100);
  expect(only.complaints).toBe('');
});

scenario('the last replica reports a new one after DNS dropped it', async (service, app) => {
  const ready = new Set<Host>();
  app.dns = () => [...ready];
  const old = service.start();
  await service.msUntil(() => old.store);
  ready.add(old);
  await old.run(() => old.store.set('own', 1));
  await app.sleep(7000);
  const fresh = service.start();
  app.world.partitions.add(new Set([fresh]));
  app.dns = () => [fresh];
  await app.sleep(10_000);
  await service.stop(old);
  expect(old.complaints).toMatch(/could not hand over .* is lost/);
});

scenario('a member that the store excludes neither waits nor logs', async (service, app) => {
  const store: StoreOptions = { members: ({ id }) => id === keeper.cluster.id };
  const keeper = service.start({ store });
  await app.sleep(6000);
  const excluded = service.start({ store });
  expect(await service.msUntil(() => excluded.isReady)).toBeLessThan(1000);
  await excluded.run(() => excluded.store.set('own', 1));
  expect(await service.stop(excluded)).toBeLessThan(1000);
  expect(excluded.complaints).toBe('');
});

scenario('a third replica is unready until it knows who votes', async (service, app) => {
  const options = { name: 'jobs', voters: { tag: TAG, expect: 1 } };
  const [first] = await service.established(1, 0);
  await first.run(() => createElection(first.cluster, options));
  await app.sleep(15_000);
  service.start();
  const third = service.start();
  await app.sleep(2000);
  expect(third.isReady).toBe(true);
  void pause(app, first, 500);
  await third.run(() => createElection(third.cluster, options));
  expect(third.inspect(() => third.cluster.health())).toMatchObject({
    ready: false,
    reasons: expect.arrayContaining([expect.stringContaining('asking the other replicas who votes')]),
  });
});

scenario('three ready replicas survive the crash of the first', async (service, app) => {
  const elect = async (replica: Replica) => {
    let election!: Awaited<ReturnType<typeof createElection>>;
    await service.msUntil(() => replica.store);
    await replica.run(async () => {
      election = await createElection(replica.cluster, { name: 'jobs', voters: { tag: TAG, expect: 1 } });
    });
    return () => replica.inspect(() => election.isLeader());
  };
  const [first] = await service.established(1, 0);
  await elect(first);
  await app.sleep(15_000);
  const fresh = [service.start(), service.start()];
  const leads = await Promise.all(fresh.map(elect));
  expect(fresh.map(({ isReady }) => isReady)).toEqual([false, false]);
  await app.sleep(6000);
  expect([first, ...fresh].map(({ isReady }) => isReady)).toEqual([true, false, false]);
  expect(await service.msUntil(() => fresh.some(({ isReady }) => isReady))).toBeLessThan(8000);
  crash(app, first);
  expect(await service.msUntil(() => leads.some((isLeader) => isLeader()))).toBeLessThan(10_000);
});

scenario('a new replica stays ready when a voter withdraws', async (service, app) => {
  const elections = new Map<Replica, Awaited<ReturnType<typeof createElection>>>();
  const options = { name: 'jobs', voters: { tag: TAG, expect: 1 } };
  const elect = (one: Replica) => one.run(async () => elections.set(one, await createElection(one.cluster, options)));
  const old = await service.established(2, 0);
  await Promise.all(old.map(elect));
  await app.sleep(15_000);
  const fresh = service.start();
  await service.msUntil(() => fresh.store);
  await elect(fresh);
  expect(await service.msUntil(() => fresh.isReady)).toBeLessThan(2000);
  const follower = old.find((one) => !one.inspect(() => elections.get(one)?.isLeader())) as Replica;
  // So the new replica hears first from the leader, which then votes alone.
  app.world.network.link(follower.index, fresh.index, { delayMs: 3000 });
  follower.spawn(async () => elections.get(follower)?.close());
  for (let ms = 0; ms < 5000; ms += 10, await app.sleep(10)) expect(fresh.isReady).toBe(true);
});
