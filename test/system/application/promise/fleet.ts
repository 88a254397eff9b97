/** Replicas and their browsers on a platform. It records what it did to each replica, and what the seed told each. */
import { createBackendMember } from '../../../../src/backend/member.js';
import { aesGcm } from '../../../../src/cipher/aes-gcm.node.js';
import { type Cluster, type ClusterOptions, createCluster, type Transport } from '../../../../src/index.js';
import { socketTransport } from '../../../../src/transport/socket/socket.node.js';
import { type Application, PORT, Process, type Server, sleep } from '../application.js';
import { type Outage, SimulatedBackend } from '../backends/simulated-backend.js';
import * as conditions from '../conditions.js';
import { Host } from '../platform/host.js';

/** The largest difference between the clocks of two replicas. */
export const SKEW_MS = 20;
/** The tag of some replicas, and of some leaves. */
export const BLUE = 'blue';
const PROBE_MS = 100;
/** The name that lists the pods, and how long a cache keeps its addresses, as in Kubernetes. */
const SERVICE = 'app.test';
const TTL_MS = 30_000;
/** A rollout waits this long for a new replica. */
const ROLLOUT_MS = 60_000;
/** A fixed list has more hosts than run at a time. The others are off until they are first used. */
const LISTED = Array.from({ length: 7 }, (_, n) => `127.77.254.${n + 1}`);

export interface Setup {
  readonly replicas: number;
  /** `backend` finds the replicas in the database, and `relay` also carries their frames there. */
  readonly seed: 'dns' | 'list' | 'backend' | 'relay';
  /** How much later DNS shows a start or an end. */
  readonly lagMs: number;
  /** Each lookup goes to one of so many caches, so a result can be older than the one before it. */
  readonly caches: 0 | 2;
  /** With `dual`, DNS lists a second address for each pod. With `name`, a replica advertises none that DNS lists. */
  readonly addresses: 'ip' | 'dual' | 'name';
  /** What becomes of the address of a replica that has ended. */
  readonly address: 'refuses' | 'vanishes' | 'reused';
}

/** What DNS lists. Unless it is a replica, its process crashes before it listens. */
export class Pod {
  endMs = Number.POSITIVE_INFINITY;
  /** DNS lists it in this period. */
  listed = { fromMs: 0, untilMs: Number.POSITIVE_INFINITY };

  constructor(
    private readonly fleet: Fleet,
    readonly host: Host,
  ) {}

  /** What a seed lists for it. */
  get addresses(): string[] {
    const { fleet, host } = this;
    if (fleet.setup.seed === 'relay') return [(host as Server).cluster.address];
    return fleet.ipsOf(host).map((ip) => `${ip}:${PORT}`);
  }
}

export class Replica extends Pod {
  readyMs = Number.POSITIVE_INFINITY;
  /** When it got SIGTERM or crashed. */
  stopMs = Number.POSITIVE_INFINITY;
  /** Until then, DNS shows it only itself. */
  blindUntilMs = 0;
  /** When the platform kept it from the other replicas. */
  readonly cuts: { fromMs: number; untilMs: number }[] = [];
  readonly lookups: { atMs: number; addresses: readonly string[] }[] = [];
  /** The replicas for which it has emitted `joined`, and when it first did. */
  readonly met = new Map<Replica | undefined, number>();
  /** The browsers that its gateway has admitted, and when it last did. */
  readonly admitted = new Map<Process, number>();

  get server(): Server {
    return this.host as Server;
  }

  get address(): string {
    return this.server.cluster.address;
  }
}

export class Fleet {
  readonly setup: Setup;
  readonly replicas: Replica[] = [];
  /** The replicas, and the pods that never listened. */
  readonly pods: Pod[] = [];
  readonly browsers: Process[] = [];
  /** How many workers have ended without `leave()` and without a refusal. */
  vanishedWorkers = 0;
  readonly database: SimulatedBackend;
  /** The load balancer sends every new connection to this replica while it serves. */
  preferred: Replica | undefined;
  readonly #freeIps: string[];
  #reservedIp: string | undefined;
  readonly #caches: { ips?: string[]; untilMs: number }[];
  readonly #latenciesMs = new Map<Process, number>();

  /** @param fixed - the rest is random. */
  constructor(
    readonly app: Application,
    fixed: Partial<Setup> = {},
  ) {
    const { seed = this.oneOf('dns', 'dns', 'dns', 'list', 'backend', 'relay', 'relay') } = fixed;
    const { caches = seed === 'dns' ? this.oneOf(0, 0, 2) : 0 } = fixed;
    this.setup = {
      replicas: this.oneOf(2, 2, 3, 3, 4),
      seed,
      lagMs: seed === 'dns' ? this.oneOf(0, 5000, caches ? 1000 : TTL_MS) : 0,
      caches,
      addresses: seed === 'dns' ? this.oneOf('ip', 'ip', 'dual') : 'ip',
      address: seed === 'list' ? 'reused' : this.oneOf('refuses', 'vanishes', 'reused'),
      ...fixed,
    };
    this.#caches = Array.from({ length: caches }, () => ({ untilMs: 0 }));
    app.log(`setup: ${JSON.stringify(this.setup)}`);
    this.#freeIps = seed === 'list' ? [...LISTED] : [];
    this.database = new SimulatedBackend(app);
    app.createMember = (host, options) => this.#createMember(host, options);
    app.balanced = () => {
      const { serving, preferred } = this;
      return (preferred && serving.includes(preferred) ? [preferred] : serving).map(({ server }) => server);
    };
  }

  get hasDatabase(): boolean {
    return this.setup.seed === 'backend' || this.setup.seed === 'relay';
  }

  /** For how long after a start or an end a lookup may not show it. */
  get staleMs(): number {
    return this.setup.lagMs + (this.setup.caches ? TTL_MS : 0);
  }

  get running(): Replica[] {
    return this.replicas.filter(({ server }) => server.isActive);
  }

  /** The replicas that are ready, and not frozen. */
  get serving(): Replica[] {
    const { nowMs } = this.app;
    return this.running.filter(({ readyMs, server }) => readyMs <= nowMs && server.nowMs < nowMs + 1000);
  }

  replicaOf(host: Host | undefined): Replica | undefined {
    return this.replicas.find(({ server }) => server === host);
  }

  oneOf<const T>(...choices: readonly T[]): T {
    return choices[this.app.random.below(choices.length)] as T;
  }

  between(min: number, max: number): number {
    return min + this.app.random.below(max - min + 1);
  }

  wait(minMs: number, maxMs: number): Promise<void> {
    return this.app.sleep(this.between(minMs, maxMs));
  }

  /** @param listedInMs - when DNS begins to list it. */
  start(listedInMs = this.setup.lagMs): Replica {
    const { app } = this;
    const replica = new Replica(this, app.addServer({ tags: this.oneOf([], [BLUE]) }));
    const { server } = replica;
    server.ip = this.#freeIps.pop() ?? server.ip;
    server.skewMs = this.between(0, SKEW_MS);
    replica.listed.fromMs = app.nowMs + (server.ip === this.#reservedIp ? 0 : listedInMs);
    this.#reservedIp = undefined;
    this.replicas.push(replica);
    this.pods.push(replica);
    for (const browser of this.browsers) this.#link(browser, server);
    return replica;
  }

  /** Adds a pod whose address refuses connections. */
  addCrashingPod(): Pod {
    const { app } = this;
    const pod = new Pod(this, new Host(app.world, `pod${app.world.hosts.length}`));
    app.log(`${pod.host.name} crashes in a loop at ${pod.host.ip}`);
    pod.listed.fromMs = app.nowMs + this.setup.lagMs;
    this.pods.push(pod);
    return pod;
  }

  /** Its address is silent from now on. */
  deletePod(pod: Pod): void {
    const { app } = this;
    app.log(`${pod.host.name} is deleted`);
    pod.host.powerOff();
    pod.endMs = app.nowMs;
    pod.listed.untilMs = app.nowMs + this.setup.lagMs;
  }

  /** The process of a crashing pod starts at last. */
  startIn(pod: Pod): Replica {
    pod.endMs = pod.listed.untilMs = this.app.nowMs;
    this.#freeIps.push(pod.host.ip);
    return this.start(Math.max(0, pod.listed.fromMs - this.app.nowMs));
  }

  /** Starts a member without channels that DNS does not list, and waits for its join. */
  async startWorker(ip?: string, work?: (cluster: Cluster) => Promise<unknown>): Promise<Process> {
    const { app } = this;
    const worker = new Process(app, 'worker');
    worker.ip = ip ?? worker.ip;
    worker.skewMs = this.between(0, SKEW_MS);
    await worker.run(async () => {
      const cluster = await this.#createMember(worker, { logger: worker.logger });
      await cluster.waitFor({ members: 2, timeoutMs: ROLLOUT_MS });
      await work?.(cluster);
    });
    return worker;
  }

  /** DNS lists the address of the next replica from now on. */
  reserve(): void {
    this.#reservedIp = `127.77.253.${this.replicas.length}`;
    if (this.setup.seed === 'dns') this.#freeIps.push(this.#reservedIp);
  }

  async whenReady(replica: Replica): Promise<void> {
    const { app } = this;
    for (let ms = 0; ms < ROLLOUT_MS && replica.readyMs > app.nowMs; ms += PROBE_MS) await app.sleep(PROBE_MS);
  }

  /** Opens a page with a client, and one with a leaf. */
  visit(): void {
    for (const browser of [this.app.addClient(), this.app.addLeaf()]) {
      this.browsers.push(browser);
      this.#latenciesMs.set(browser, this.between(2, 60));
      for (const { server } of this.running) this.#link(browser, server);
    }
  }

  /** `leave` is SIGTERM with 30 s of grace. */
  async end(replica: Replica, how: 'leave' | 'kill' | 'powerOff'): Promise<void> {
    const { app, setup } = this;
    const { server, listed } = replica;
    replica.stopMs = app.nowMs;
    if (how === 'leave') await conditions.leave(app, server);
    else conditions.crash(app, server, how);
    app.log(`${server.name} has ended`);
    replica.endMs = app.nowMs;
    listed.untilMs = Math.min(listed.untilMs, app.nowMs + setup.lagMs);
    if (setup.address === 'reused') this.#freeIps.push(server.ip);
    // Its kernel first closes the connections.
    if (setup.address === 'vanishes') app.world.time.at(app.nowMs + 1, () => server.powerOff());
  }

  /** Keeps a replica from the others, while browsers still reach it. @returns the function that ends this. */
  cut(replica: Replica): () => void {
    const { app, setup } = this;
    const { server } = replica;
    if (setup.seed === 'relay') return this.outage([replica]);
    const blocks = (from: Host, to: Host) =>
      (from === server) !== (to === server) && this.replicaOf(from === server ? to : from) !== undefined;
    app.log(`${server.name} is cut off`);
    app.world.cuts.add(blocks);
    const endCut = this.#noteCut(replica);
    const endOutage = this.hasDatabase && this.oneOf(true, false) ? this.outage([replica]) : undefined;
    return () => {
      app.log(`the path to ${server.name} works again`);
      app.world.cuts.delete(blocks);
      endCut();
      endOutage?.();
    };
  }

  /** Takes the database from some replicas, or from all. @returns the function that ends this. */
  outage(victims?: readonly Replica[]): () => void {
    const { app, database } = this;
    const outage: Outage = { kind: this.oneOf('refused', 'silent'), hosts: victims?.map(({ server }) => server) };
    app.log(`the database is ${outage.kind} for ${outage.hosts?.map(({ name }) => name) ?? 'all'}`);
    database.outages.add(outage);
    for (const link of database.links) if (database.has('refused', link.host)) link.reset();
    const ends = this.setup.seed === 'relay' ? (victims ?? this.running).map((one) => this.#noteCut(one)) : [];
    return () => {
      app.log('the database works again');
      database.outages.delete(outage);
      for (const end of ends) end();
    };
  }

  #noteCut(replica: Replica): () => void {
    const cut = { fromMs: this.app.nowMs, untilMs: Number.POSITIVE_INFINITY };
    replica.cuts.push(cut);
    return () => {
      cut.untilMs = this.app.nowMs;
    };
  }

  #link(browser: Process, server: Server): void {
    const options = { delayMs: this.#latenciesMs.get(browser) as number };
    this.app.world.network.link(browser.index, server.index, options);
    this.app.world.network.link(server.index, browser.index, options);
  }

  async #createMember(host: Host, options: Partial<ClusterOptions> = {}): Promise<Cluster> {
    const { app, setup } = this;
    const replica = this.replicaOf(host);
    const resolver = { lookupIp: async (name: string) => this.#resolve(name, replica), lookupSrv: async () => [] };
    const named = replica && setup.addresses === 'name' && { advertise: `${host.name}.test:${PORT}` };
    const sockets = () => socketTransport({ bind: `${host.ip}:${PORT}`, resolver, ...named });
    const create = (all: ClusterOptions) => {
      if (replica) recordLookups(all.transport, replica);
      return createCluster({ ...all, allowUnencrypted: true });
    };
    const cluster = await (this.hasDatabase
      ? createBackendMember(
          this.database.adapter(host),
          {
            ...options,
            ...(setup.seed === 'relay' ? { cipher: aesGcm([new Uint8Array(32)]) } : { transport: sockets() }),
          },
          create,
        )
      : create({ ...options, transport: sockets(), join: `${SERVICE}:${PORT}` }));
    app.log(`${host.name} is ${cluster.id} at ${cluster.address}`);
    if (replica) this.#watch(replica, cluster);
    return cluster;
  }

  #watch(replica: Replica, cluster: Cluster): void {
    const { app } = this;
    const { server } = replica;
    cluster.on('joined', ({ member }) => {
      const other = this.replicaOf(app.memberOf(member.id));
      if (!replica.met.has(other)) replica.met.set(other, server.nowMs);
    });
    server.guard(async () => {
      while (!server.gateway || !cluster.health().ready) await sleep(PROBE_MS);
      replica.readyMs = server.nowMs;
      app.log(`${server.name} is ready`);
    });
  }

  /** What DNS lists for a host. */
  ipsOf({ ip, secondIp }: Host): string[] {
    return this.setup.addresses === 'dual' ? [ip, secondIp] : [ip];
  }

  #resolve(name: string, asking: Replica | undefined): string[] {
    const { nowMs } = this.app;
    const isListed = ({ listed }: Pod) => listed.fromMs <= nowMs && nowMs < listed.untilMs;
    if (name !== SERVICE) {
      const named = this.replicas.filter(
        ({ server, listed }) => `${server.name}.test` === name && nowMs < listed.untilMs,
      );
      return named.map(({ server }) => server.ip);
    }
    if (this.setup.seed === 'list') return LISTED;
    if (asking && nowMs < asking.blindUntilMs) return this.ipsOf(asking.server);
    const listed = this.pods.filter(isListed).flatMap(({ host }) => this.ipsOf(host));
    const ips = [...new Set([...listed, ...(this.#reservedIp ? [this.#reservedIp] : [])])];
    if (this.#caches.length === 0) return ips;
    const cache = this.oneOf(...this.#caches);
    if (nowMs >= cache.untilMs)
      Object.assign(cache, { ips, untilMs: nowMs + (cache.ips ? TTL_MS : this.between(0, TTL_MS)) });
    return cache.ips ?? ips;
  }
}

/** Notes each successful lookup of the seed. A backend is read more often, but only these reach the protocol. */
function recordLookups(transport: Transport, { server, lookups }: Replica): void {
  const lookup = transport.lookup?.bind(transport) as NonNullable<Transport['lookup']>;
  transport.lookup = (seed) => {
    const found = lookup(seed);
    found.then((addresses) => lookups.push({ atMs: server.nowMs, addresses })).catch(() => {});
    return found;
  };
}
