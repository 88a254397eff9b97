/** Replicas and their browsers on a platform. It records what it did to each replica, and what the seed told each. */
import { createBackendMember } from '../../../../src/backend/member.js';
import { aesGcm } from '../../../../src/cipher/aes-gcm.node.js';
import { type Cluster, type ClusterOptions, createCluster, type Transport } from '../../../../src/index.js';
import { socketTransport } from '../../../../src/transport/socket/socket.node.js';
import { type Application, PORT, type Process, type Server, sleep } from '../application.js';
import { type Outage, SimulatedBackend } from '../backends/simulated-backend.js';
import * as conditions from '../conditions.js';
import type { Host } from '../platform/host.js';

/** The largest difference between the clocks of two replicas. */
export const SKEW_MS = 20;
/** The tag of some replicas, and of some leaves. */
export const BLUE = 'blue';
const PROBE_MS = 100;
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
  /** What becomes of the address of a replica that has ended. */
  readonly address: 'refuses' | 'vanishes' | 'reused';
}

export class Replica {
  readyMs = Number.POSITIVE_INFINITY;
  /** When it got SIGTERM or crashed, and when its process ended. */
  stopMs = Number.POSITIVE_INFINITY;
  endMs = Number.POSITIVE_INFINITY;
  /** DNS lists it in this period. */
  listed = { fromMs: 0, untilMs: Number.POSITIVE_INFINITY };
  /** Until then, DNS shows it only itself. */
  blindUntilMs = 0;
  /** When the platform kept it from the other replicas. */
  readonly cuts: { fromMs: number; untilMs: number }[] = [];
  readonly lookups: { atMs: number; addresses: readonly string[] }[] = [];
  /** The replicas for which it has emitted `joined`. */
  readonly met = new Set<Replica | undefined>();

  constructor(readonly server: Server) {}

  get address(): string {
    return this.server.cluster.address;
  }

  /** What a seed lists for it. */
  get addresses(): string[] {
    return [this.address];
  }
}

export class Fleet {
  readonly setup: Setup;
  readonly replicas: Replica[] = [];
  readonly browsers: Process[] = [];
  readonly database: SimulatedBackend;
  /** The load balancer sends every new connection to this replica while it serves. */
  preferred: Replica | undefined;
  readonly #freeIps: string[];
  #reservedIp: string | undefined;
  readonly #latenciesMs = new Map<Process, number>();

  constructor(readonly app: Application) {
    const seed = this.oneOf('dns', 'dns', 'dns', 'list', 'backend', 'relay', 'relay');
    this.setup = {
      replicas: this.oneOf(2, 2, 3, 3, 4),
      seed,
      lagMs: seed === 'dns' ? this.oneOf(0, 5000, 30_000) : 0,
      address: seed === 'list' ? 'reused' : this.oneOf('refuses', 'vanishes', 'reused'),
    };
    app.log(`setup: ${JSON.stringify(this.setup)}`);
    this.#freeIps = seed === 'list' ? [...LISTED] : [];
    this.database = new SimulatedBackend(app);
    app.createMember = (host, options) => this.#createMember(this.replicaOf(host) as Replica, options);
    app.balanced = () => {
      const { serving, preferred } = this;
      return (preferred && serving.includes(preferred) ? [preferred] : serving).map(({ server }) => server);
    };
  }

  get hasDatabase(): boolean {
    return this.setup.seed === 'backend' || this.setup.seed === 'relay';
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
    const replica = new Replica(app.addServer({ tags: this.oneOf([], [BLUE]) }));
    const { server } = replica;
    server.ip = this.#freeIps.pop() ?? server.ip;
    server.skewMs = this.between(0, SKEW_MS);
    replica.listed.fromMs = app.nowMs + (server.ip === this.#reservedIp ? 0 : listedInMs);
    this.#reservedIp = undefined;
    this.replicas.push(replica);
    for (const browser of this.browsers) this.#link(browser, server);
    return replica;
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

  async #createMember(replica: Replica, options: Partial<ClusterOptions> = {}): Promise<Cluster> {
    const { app, setup } = this;
    const { server } = replica;
    const resolver = { lookupIp: async () => this.#resolve(replica), lookupSrv: async () => [] };
    const sockets = () => socketTransport({ bind: `${server.ip}:${PORT}`, resolver });
    const create = (all: ClusterOptions) => {
      recordLookups(all.transport, replica);
      return createCluster(all);
    };
    const cluster = await (this.hasDatabase
      ? createBackendMember(
          this.database.adapter(server),
          {
            ...options,
            ...(setup.seed === 'relay' ? { cipher: aesGcm([new Uint8Array(32)]) } : { transport: sockets() }),
          },
          create,
        )
      : create({ ...options, transport: sockets(), join: `app.test:${PORT}` }));
    app.log(`${server.name} is ${cluster.id} at ${cluster.address}`);
    cluster.on('joined', ({ member }) => replica.met.add(this.replicaOf(app.memberOf(member.id))));
    server.guard(async () => {
      while (!server.gateway || !cluster.health().ready) await sleep(PROBE_MS);
      replica.readyMs = server.nowMs;
      app.log(`${server.name} is ready`);
    });
    return cluster;
  }

  #resolve(asking: Replica): string[] {
    const { nowMs } = this.app;
    const listed = this.replicas.filter(({ listed }) => listed.fromMs <= nowMs && nowMs < listed.untilMs);
    const shown = (nowMs < asking.blindUntilMs ? [asking] : listed).map(({ server }) => server.ip);
    if (this.#reservedIp) shown.push(this.#reservedIp);
    return this.setup.seed === 'list' ? LISTED : [...new Set(shown)];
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
