/** An application whose servers use a backend, and the checks that it recovers in time. */
import { createBackendMember } from '../../../../src/backend/member.js';
import { aesGcm } from '../../../../src/cipher/aes-gcm.node.js';
import { isStarting } from '../../../../src/cluster/starting.js';
import { createCluster } from '../../../../src/index.js';
import { socketTransport } from '../../../../src/transport/socket/socket.node.js';
import { type Application, PORT, Server } from '../application.js';
import { SimulatedBackend } from './simulated-backend.js';
import { BackendJobs, Reach } from './workloads.js';

/** After the last fault. */
const [HEALS_MS, RESUMES_MS] = [10_000, 25_000];
/** The manual's wait of a replica that could not reach the backend at its start. */
const LATE_START_MS = 5000;
/** From this latency on, the manual says that a schedule of 2 s falls behind. */
const DISTANT_MS = 80;
/** Jobs must then keep working for this long. */
const STEADY_MS = 4000;
const PROBE_MS = 500;

export interface Setup {
  readonly replicas: number;
  /** Otherwise frames travel by sockets. */
  readonly usesRelay: boolean;
  /** The one-way latencies to the database, of which each process gets one. */
  readonly latenciesMs: readonly number[];
  /** The largest difference between two clocks, including that of the database. */
  readonly skewMs: number;
}

export class Site {
  readonly backend: SimulatedBackend;
  readonly setup: Setup;
  readonly #ready = new Set<Server>();
  /** Those that were starting at the last probe. */
  readonly #starting = new Set<Server>();
  /** When each replica was last seen starting after it had failed to reach the backend. */
  readonly #lateMs = new Map<Server, number>();

  constructor(
    readonly app: Application,
    given: Partial<Setup> = {},
  ) {
    const backend = new SimulatedBackend(app);
    const setup: Setup = {
      replicas: this.oneOf([1, 2, 2, 3]),
      usesRelay: this.oneOf([true, true, false]),
      latenciesMs: this.oneOf([[0.3], [2], [20], [0.3, 10], [0.3, 80]]),
      skewMs: this.oneOf([0, 100, 4900]),
      ...given,
    };
    this.backend = Object.assign(backend, { skewMs: this.between(0, setup.skewMs) });
    this.setup = setup;
    app.log(`setup: ${JSON.stringify(setup)}, the backend's clock is ${backend.skewMs} ms ahead`);
    app.createMember = (host, options) => {
      host.skewMs = this.between(0, setup.skewMs);
      backend.latenciesMs.set(host, this.oneOf(setup.latenciesMs));
      app.log(`${host.name} is ${backend.latenciesMs.get(host)} ms away, and its clock is ${host.skewMs} ms ahead`);
      const transport = setup.usesRelay ? undefined : socketTransport({ bind: `${host.ip}:${PORT}` });
      const cipher = aesGcm([new Uint8Array(32).fill(1)]);
      return createBackendMember(backend.adapter(host), { transport, cipher, ...options }, createCluster);
    };
    this.#probe();
  }

  get running(): Server[] {
    return this.app.servers.filter(({ isActive }) => isActive);
  }

  between(min: number, max: number): number {
    return min + this.app.random.below(max - min + 1);
  }

  oneOf<T>(items: readonly T[]): T {
    return items[this.app.random.below(items.length)] as T;
  }

  /** Starts a replica. It has channels and a gateway only if the application has browsers. */
  start(): Server {
    const { app } = this;
    if (app.options.clients !== 0) return app.addServer();
    const server = new Server(app, 'server');
    app.servers.push(server);
    server.spawn(async () => {
      server.started(await app.createMember(server, { logger: server.logger }));
      for (const workload of app.workloads) server.guard(() => workload.server?.(server));
    });
    return server;
  }

  /** A rollout waits for a new replica, and goes on after a deadline. */
  async whenReady(server: Server): Promise<void> {
    const endMs = this.app.nowMs + 30_000;
    while (!this.#ready.has(server) && server.isRunning && this.app.nowMs < endMs) await this.app.sleep(PROBE_MS);
  }

  /** Call it when the last fault has ended. */
  async expectRecovery(): Promise<void> {
    const { app } = this;
    const check = (problems: string[], ms: number) => {
      if (problems.length > 0) app.fail(`${problems.join(', ')} ${ms / 1000} s after the last fault`);
    };
    const endMs = app.nowMs;
    const expectReach = async (ms: number) => {
      await app.sleep(ms);
      const late = ms === HEALS_MS ? this.running.filter((one) => (this.#lateMs.get(one) ?? 0) > endMs) : [];
      const checkAll = () => app.workload(Reach).problems();
      if (late.length > 0) void app.sleep(LATE_START_MS).then(async () => check(await checkAll(), ms + LATE_START_MS));
      check(await app.workload(Reach).problems(late), ms);
    };
    app.log('=== the last fault has ended');
    // Traffic between sockets has no such promise after a partition.
    void expectReach(this.setup.usesRelay ? HEALS_MS : RESUMES_MS);
    await app.sleep(RESUMES_MS);
    const isDistant = this.running.some((one) => (this.backend.latenciesMs.get(one) ?? 0) >= DISTANT_MS);
    // A new record skips the firings up to its opening by the backend's clock, which may be ahead.
    const aheadMs = Math.max(0, ...this.running.map(({ skewMs }) => this.backend.skewMs - skewMs));
    const firesMs = RESUMES_MS + (this.backend.openedMs('locks/server') > endMs ? aheadMs : 0);
    for (let ms = RESUMES_MS; ms <= firesMs + STEADY_MS; ms += PROBE_MS) {
      const unready = this.running.filter((one) => !this.#ready.has(one)).map(({ name }) => `${name} is not ready`);
      check([...unready, ...app.workload(BackendJobs).problems(ms >= firesMs, isDistant)], ms);
      await app.sleep(PROBE_MS);
    }
  }

  /** Ready replicas stay ready. */
  #probe(): void {
    const { app } = this;
    for (const server of this.running) {
      const health = server.inspect(() => server.cluster?.health());
      if (health?.status === 'connecting' && health.reasons.some((one) => one.includes('cannot use the backend')))
        this.#lateMs.set(server, app.nowMs);
      // A store or hub that is still starting waits for each member that appears, also without a backend.
      const isNew = health && server.inspect(() => isStarting(server.cluster.shell));
      const mayWait = server.gateway && isNew;
      const wasNew = this.#starting.delete(server);
      if (isNew) this.#starting.add(server);
      if (health?.ready && !mayWait) this.#ready.add(server);
      // So do automatic voters. A rollout does not know that, and goes on as soon as the replica has been ready.
      else if (wasNew && health.reasons.some((one) => /^(store|quorum) "/.test(one))) this.#ready.delete(server);
      else if (this.#ready.has(server) && !health.ready)
        app.fail(`${server.name} is no longer ready: ${health.reasons.join('; ')}`);
    }
    app.world.time.at(app.nowMs + PROBE_MS, () => this.#probe());
  }
}
