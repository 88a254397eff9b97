/**
 * A whole application in virtual time: servers with gateways, and browsers with clients and leaves.
 * Workloads use the public API in each process and check its guarantees, and conditions inject faults.
 */
import { type Client, connect } from '../../../src/client/index.js';
import { systemClock } from '../../../src/cluster/system-clock.js';
import { createGateway, type Exposed, type Gateway, type GatewayInput } from '../../../src/gateway/gateway.js';
import { createCluster as createLeaf } from '../../../src/index.browser.js';
import { type Cluster, type ClusterOptions, createCluster, type Logger } from '../../../src/index.js';
import { type Channels, createChannels } from '../../../src/modules/channel/index.js';
import { Random } from '../../../src/protocol/random.js';
import { socketTransport } from '../../../src/transport/socket/socket.node.js';
import { webSocketTransport } from '../../../src/transport/websocket/websocket.browser.js';
import { Operations } from './operations.js';
import { Host, World } from './platform/host.js';
import { listen, webSocketOf } from './platform/websocket.js';

export const PORT = 7946;
export const TAG = 'api';
const GATEWAY_URL = 'wss://app.test/';
/** A fault can get a member declared dead until its last suspicion has timed out. */
const SUSPICION_MS = 15_000;

/** What the application does with one feature, and what it expects of it. */
export interface Workload {
  /** What browsers may use. */
  readonly expose?: readonly Exposed[];
  readonly gatewayOptions?: GatewayInput;
  /** Runs in each server and leaf, right after `createCluster`. */
  member?(member: Member): unknown;
  server?(server: Server): unknown;
  /** Runs in each server, right after `createGateway`. */
  gateway?(server: Server): unknown;
  client?(browser: Browser): unknown;
  /** Runs when the workloads have stopped and the cluster has settled. Reports with `app.fail`. */
  verify?(): void | Promise<void>;
}

export type WorkloadClass<W extends Workload = Workload> = new (app: Application) => W;

export interface ApplicationOptions {
  servers?: number;
  clients?: number;
  leaves?: number;
  workloads: readonly WorkloadClass[];
  cluster?: Partial<ClusterOptions>;
  gateway?: GatewayInput;
  /** `false`: the servers' transports have no short path. That of the sockets is removed. */
  hasShortPath?: boolean;
  /** Runs before the first process starts. */
  prepare?(app: Application): void;
}

export class Process extends Host {
  /** The application has stopped its own work here, to shut down. */
  isStopping = false;
  /** It has ended without completing `leave()`. */
  hasCrashed = false;
  readonly warnings: string[] = [];
  #faults = 0;
  #faultEndMs = Number.NEGATIVE_INFINITY;

  constructor(
    readonly app: Application,
    kind: string,
  ) {
    super(app.world, `${kind}${app.world.hosts.length}`);
  }

  get isActive(): boolean {
    return this.isRunning && !this.isStopping;
  }

  /** No fault gives others a reason to declare it dead. */
  get isHealthy(): boolean {
    return this.isActive && this.#faults === 0 && this.time.nowMs > this.#faultEndMs + SUSPICION_MS;
  }

  /** Marks it as unhealthy for the duration of a fault. */
  async impaired(ms: number): Promise<void> {
    this.#faults++;
    await this.time.sleep(ms);
    this.#faults--;
    this.#faultEndMs = this.time.nowMs;
  }

  readonly logger: Logger = {
    debug() {},
    info: (text, fields) => this.app.log(`${this.name}: ${text} ${JSON.stringify(fields ?? '')}`),
    warn: (text, fields) => this.#warn(text, fields),
    error: (text, fields) => this.#warn(text, fields),
  };

  #warn(text: string, fields: unknown): void {
    const line = `${text} ${JSON.stringify(fields ?? '')}`;
    this.warnings.push(line);
    this.app.log(`${this.name}: WARN ${line}`);
  }

  /** Runs code in this process. An exception fails the run. */
  spawn(code: () => unknown): void {
    this.queue('io', () => this.guard(code));
  }

  guard(code: () => unknown): void {
    (async () => code())().catch((error) => {
      if (!this.isStopping || error?.code !== 'ERR_CLOSED') this.app.fail(`${this.name} threw ${error?.stack}`);
    });
  }

  /** Runs code in this process, and waits for it from outside. */
  async run(code: () => unknown): Promise<void> {
    let isDone = false;
    this.spawn(async () => {
      await code();
      isDone = true;
    });
    while (!isDone && this.isRunning) await this.time.sleep(5);
  }

  /** Calls an operation about every `everyMs`, one call at a time. It may fail during faults, and must recover. */
  repeat(name: string, everyMs: number, operation: () => unknown): void {
    const { app } = this;
    app.operations.expect(this, name);
    this.guard(async () => {
      for (;;) {
        await sleep(everyMs * (0.5 + Math.random()));
        if (!this.isActive || app.isStopping) return;
        await app.operations.attempt(this, name, operation);
      }
    });
  }
}

/** A server or a leaf. */
export class Member extends Process {
  cluster!: Cluster;
  /** When it first knew another member. */
  joinedMs = Number.POSITIVE_INFINITY;

  /** How long after `createCluster` the application registers its handlers. */
  handlerDelayMs = 0;

  whenHandlersAreDue(register: () => unknown): void {
    if (this.handlerDelayMs === 0) register();
    else setTimeout(register, this.handlerDelayMs);
  }

  started(cluster: Cluster): void {
    this.cluster = cluster;
    cluster.on('joined', () => {
      this.joinedMs = Math.min(this.joinedMs, this.nowMs);
    });
    for (const workload of this.app.workloads) this.guard(() => workload.member?.(this));
  }

  /** Makes a call to each of some members: in one burst, or so far apart that each can take the short path. */
  callEach<To>(members: readonly To[], call: (to: To) => Promise<void>): Promise<unknown> {
    const apartMs = Math.random() < 0.5 ? 0 : 3;
    return Promise.all(
      members.map((to, at) =>
        apartMs ? sleep(apartMs * at).then(() => (this.isActive ? call(to) : undefined)) : call(to),
      ),
    );
  }

  /** The members that it believes to be alive. */
  peers(): Member[] {
    const alive = this.cluster.members({ state: 'alive' }).filter(({ id }) => id !== this.cluster.id);
    return alive.flatMap(({ id }) => this.app.memberOf(id) ?? []);
  }
}

export class Server extends Member {
  channels!: Channels;
  gateway: Gateway | undefined;
}

export class Browser extends Process {
  client!: Client;
}

/** Waits inside a process. */
export const sleep = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

export class Application {
  readonly world: World;
  /** For the choices of scenarios and conditions. */
  readonly random: Random;
  readonly operations = new Operations(this);
  readonly workloads: readonly Workload[];
  /** All processes, including those that have ended. */
  readonly servers: Server[] = [];
  readonly leaves: Member[] = [];
  readonly browsers: Browser[] = [];
  readonly lines: string[] = [];
  readonly violations: string[] = [];
  /** The workloads start no more operations. */
  isStopping = false;
  /** What the name in the `join` option resolves to. */
  dns = (): readonly Host[] => this.servers.filter(({ isRunning }) => isRunning);
  /** The servers to which the load balancer sends browsers. */
  balanced = (): readonly Server[] => this.servers.filter(({ isActive, gateway }) => isActive && gateway);
  #connections = 0;

  constructor(
    seed: number,
    readonly options: ApplicationOptions,
  ) {
    this.random = new Random(seed);
    this.world = new World(new Random(this.random.uint32()));
    this.workloads = options.workloads.map((Class) => new Class(this));
  }

  get nowMs(): number {
    return this.world.time.nowMs;
  }

  get members(): Member[] {
    return [...this.servers, ...this.leaves];
  }

  get processes(): Process[] {
    return [...this.members, ...this.browsers];
  }

  /** How many messages, requests and responses all servers have sent and received on the short path. */
  get shortPath(): { sent: number; received: number } {
    const sum = (name: 'sent' | 'received') =>
      this.servers.reduce((total, { cluster }) => total + (cluster?.shell.server?.shortPath?.[name] ?? 0), 0);
    return { sent: sum('sent'), received: sum('received') };
  }

  /** Fails the run unless it has used the short path in both directions, or has none. */
  expectShortPath(): void {
    const { sent, received } = this.shortPath;
    const isRight = this.options.hasShortPath === false ? sent + received === 0 : sent > 0 && received > 0;
    if (!isRight) this.fail(`the short path has sent ${sent} items, and received ${received}`);
  }

  /** The running instance of a workload, for conditions that add traffic of its kind. */
  workload<W extends Workload>(Class: WorkloadClass<W>): W {
    return this.workloads.find((one) => one instanceof Class) as W;
  }

  memberOf(id: string | undefined): Member | undefined {
    return id === undefined ? undefined : this.members.find(({ cluster }) => cluster?.id === id);
  }

  /** Picks one of the active processes at random. */
  pick<T extends Process>(among: readonly T[]): T {
    return this.random.sample(among, 1, ({ isActive }) => isActive)[0] as T;
  }

  sleep(ms: number): Promise<void> {
    return this.world.time.sleep(ms);
  }

  log(text: string): void {
    this.lines.push(`${(this.nowMs / 1000).toFixed(3).padStart(8)} ${text}`);
  }

  /** Reports a violated guarantee, which ends the run. */
  fail(text: string): void {
    this.violations.push(text);
    this.log(`VIOLATION ${text}`);
  }

  /** Creates the member of a server. Call it inside that process. */
  createMember(host: Host, options: Partial<ClusterOptions> = {}): Promise<Cluster> {
    const resolver = { lookupIp: async () => this.dns().map(({ ip }) => ip), lookupSrv: async () => [] };
    const transport = socketTransport({ bind: `${host.ip}:${PORT}`, resolver });
    if (this.options.hasShortPath === false) transport.hasShortPath = undefined;
    return createCluster({
      transport,
      allowUnencrypted: true,
      join: `app.test:${PORT}`,
      ...this.options.cluster,
      ...options,
    });
  }

  /** Starts a server. Its workloads begin at once, without waiting for the join. */
  addServer(options: Partial<ClusterOptions> = {}): Server {
    const server = new Server(this, 'server');
    this.servers.push(server);
    this.log(`${server.name} starts at ${server.ip}`);
    server.spawn(async () => {
      const cluster = await this.createMember(server, { tags: [TAG], logger: server.logger, ...options });
      server.channels = createChannels(cluster);
      server.started(cluster);
      for (const workload of this.workloads) server.guard(() => workload.server?.(server));
      server.gateway = await createGateway(cluster, {
        url: GATEWAY_URL,
        channels: server.channels,
        expose: [{ leaves: 'none' }, ...this.workloads.flatMap(({ expose = [] }) => expose)],
        authorize: ({ ticket }) => ({ user: ticket }),
        authorizeChannel: () => true,
        ...Object.assign({}, ...this.workloads.map(({ gatewayOptions }) => gatewayOptions)),
        ...this.options.gateway,
      });
      for (const workload of this.workloads) workload.gateway?.(server);
      listen(server, server.gateway);
    });
    return server;
  }

  addClient(): Browser {
    const browser = new Browser(this, 'client');
    this.browsers.push(browser);
    browser.spawn(() => {
      browser.client = connect({ ...this.#access(browser), logger: browser.logger });
      for (const workload of this.workloads) browser.guard(() => workload.client?.(browser));
    });
    return browser;
  }

  addLeaf(): Member {
    const leaf = new Member(this, 'leaf');
    this.leaves.push(leaf);
    leaf.spawn(async () => {
      const transport = webSocketTransport(this.#access(leaf));
      leaf.started(await createLeaf({ transport, logger: leaf.logger, clock: systemClock() }));
    });
    return leaf;
  }

  /** Browsers reach the gateways through a round-robin load balancer. */
  #access(browser: Process) {
    let deadEnds = 0;
    const route = () => {
      const ready = this.balanced();
      const server = ready[this.#connections++ % ready.length];
      // A browser cannot choose its server. It must survive one attempt that a partition blocks, but more in a row cut it off.
      deadEnds = server && !this.world.passes(browser, server) ? deadEnds + 1 : 0;
      if (deadEnds > 1) void browser.impaired(0);
      return server;
    };
    return { gateways: [GATEWAY_URL], ticket: browser.name, WebSocket: webSocketOf(browser, route) };
  }
}
