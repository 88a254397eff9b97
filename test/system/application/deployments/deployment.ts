/** A platform such as Kubernetes: it starts and stops the pods of one service, and publishes them in DNS. */
import { startUpMs } from '../../../../src/modules/quorum/auto/choice.js';
import { SERVER_TAG } from '../../../../src/server/jobs.js';
import { type Application, PORT, TAG } from '../application.js';
import * as conditions from '../conditions.js';
import { Dns, type Names } from './dns.js';
import { type Job, Pod, Service } from './service.js';

const BALANCER = '127.77.255.1';
/** How often the platform probes its pods. */
export const PROBE_MS = 250;

export interface Setup {
  readonly replicas: number;
  /**
   * `all`: a headless Service that lists every pod. `ready`: it lists only ready pods while a quorum exists.
   * `balancer`: one address for all pods. Automatic voters do not support that, so the voters are then fixed.
   */
  readonly seed: 'all' | 'ready' | 'balancer';
  readonly autoRecover: boolean;
  /** How old the answers of DNS are. */
  readonly lagMs: number;
  /** Whether a new pod gets the address of one that is gone. */
  readonly reusesAddresses: boolean;
  /** The largest difference between the clocks of two pods. */
  readonly skewMs: number;
  readonly job: Job;
  /** If set, the pods also run `whileLeader`, whose function takes this long to save. */
  readonly saveMs?: number;
  /** What DNS has beside one IPv4 address for each pod. */
  readonly names?: Names;
}

export class Deployment {
  readonly service: Service;
  readonly dns: Dns;
  /** The option of the pods that start from now on, and the largest so far. */
  leaseMs = 2000;
  leaseMsMax = 0;
  /** The pods that exist, including those whose container has crashed and will restart. */
  readonly pods = new Set<Pod>();
  dropsUdp = false;
  /** The age of the answers of each DNS cache. A lookup reaches any of them. */
  cacheLagsMs: readonly number[];
  readonly #freeIps: string[] = [];
  readonly #fixedIps: string[];
  readonly #records: { atMs: number; pods: Pod[] }[] = [];
  readonly #ends = new Set<() => void>();
  /** When there were last three pods, or three voters. */
  #threeAtMs = Number.NEGATIVE_INFINITY;
  /** When a pod last crashed while it was new. */
  #newCrashMs = Number.NEGATIVE_INFINITY;

  constructor(
    readonly app: Application,
    readonly setup: Setup,
  ) {
    this.service = new Service(app, setup.job);
    this.dns = new Dns(app, this.pods, setup.names);
    this.#fixedIps = this.isFixed ? Array.from({ length: setup.replicas }, (_, n) => `127.77.254.${n + 1}`) : [];
    this.#freeIps.push(...this.#fixedIps);
    this.cacheLagsMs = [setup.lagMs];
    app.dns = () => this.#listed(this.cacheLagsMs[app.random.below(this.cacheLagsMs.length)] as number);
    app.world.balancers.set(BALANCER, (from) => app.pick(this.running) ?? from);
    this.#probe();
  }

  get isFixed(): boolean {
    return this.setup.seed === 'balancer';
  }

  get running(): Pod[] {
    return [...this.pods].filter(({ isActive }) => isActive);
  }

  #listed(lagMs: number): Pod[] {
    return this.#records.filter(({ atMs }) => atMs <= this.app.nowMs - lagMs).at(-1)?.pods ?? [];
  }

  /** DNS lists only former pods. The guide states that a new pod must not inherit their addresses then. */
  get #isQuorumUnlisted(): boolean {
    const omitsAll = (lagMs: number) => !this.running.some((pod) => this.#listed(lagMs).includes(pod));
    return !this.isFixed && this.running.some(({ isReady }) => isReady) && this.cacheLagsMs.some(omitsAll);
  }

  /**
   * DNS lists only this crashed pod, and omits the quorum, or will once it has caught up. Its restart would inherit all
   * the listed addresses.
   */
  hidesQuorum({ ip }: Pod): boolean {
    const { seed, replicas } = this.setup;
    if (seed !== 'ready' || replicas !== 1 || !this.running.some(({ isReady }) => isReady)) return false;
    const lagMs = Math.max(...this.cacheLagsMs);
    const coming = this.#records.filter(({ atMs }) => atMs > this.app.nowMs - lagMs).map(({ pods }) => pods);
    return [this.#listed(lagMs), ...coming].some((pods) => pods.map((pod) => pod.ip).join() === ip);
  }

  /** The pod that has a valid lease. */
  get leader(): Pod | undefined {
    return [...this.pods].find((pod) => pod.isRunning && pod.inspect(() => pod.election?.lease?.isValid()));
  }

  /** There were three voters within the start-up time, so two new replicas may take the seats beside a single one. */
  get hadThree(): boolean {
    return this.app.nowMs - this.#threeAtMs <= startUpMs(this.leaseMsMax) + PROBE_MS;
  }

  /** A pod is new within 30 leases of a new pod's crash, so an established one may vote alone. */
  get distrustsPod(): boolean {
    return this.app.nowMs - this.#newCrashMs < 30 * this.leaseMsMax && this.running.some((pod) => this.#isNew(pod));
  }

  #isNew(pod: Pod): boolean {
    return this.app.nowMs - pod.startMs < startUpMs(this.leaseMsMax);
  }

  /** Starts a new pod. @param before - restarts the container of this pod instead. */
  start(before?: Pod, skewMs = this.app.random.below(this.setup.skewMs + 1)): Pod {
    const { app, setup, leaseMs } = this;
    const pod = new Pod(app, 'pod');
    pod.leaseMs = leaseMs;
    if (before) {
      Object.assign(pod, { ip: before.ip, hostname: before.hostname, skewMs: before.skewMs });
      for (const side of app.world.partitions) if (side.has(before)) (side as Set<Pod>).add(pod);
      this.pods.delete(before);
    } else {
      if (setup.reusesAddresses && !this.#isQuorumUnlisted) pod.ip = this.#freeIps.shift() ?? pod.ip;
      pod.skewMs = skewMs;
    }
    if (![...this.pods].some(({ isRunning, isReady }) => isRunning && isReady)) this.service.allStopped(setup.skewMs);
    if (this.dropsUdp) app.world.network.firewall(pod.index, conditions.FIREWALLS.UDP);
    this.leaseMsMax = Math.max(this.leaseMsMax, leaseMs);
    this.pods.add(pod);
    app.servers.push(pod);
    this.#publish();
    const voters = this.isFixed
      ? this.#fixedIps.map((ip) => `${ip}:${PORT}`)
      : { tag: TAG, expect: setup.replicas, ...(setup.autoRecover && { autoRecover: true }) };
    pod.spawn(async () => {
      const join = this.isFixed && { join: `${BALANCER}:${PORT}` };
      const tags = setup.saveMs === undefined ? [TAG] : [TAG, SERVER_TAG];
      const transport = setup.names && { transport: this.dns.transport(pod) };
      pod.cluster = await app.createMember(pod, { tags, logger: pod.logger, ...join, ...transport });
      app.log(`${pod.name} is ${pod.cluster.id} at ${pod.ip} on host ${pod.hostname}, with leaseMs ${leaseMs}`);
      this.service.start(pod, { voters, leaseMs });
      if (setup.saveMs !== undefined) this.service.lead(pod, setup.replicas, setup.saveMs);
    });
    return pod;
  }

  /** The container ends, and the pod stays. */
  crash(pod: Pod, how: 'kill' | 'powerOff' = 'kill'): void {
    if (pod.isRunning && this.#isNew(pod)) this.#newCrashMs = this.app.nowMs;
    if (pod.isRunning) conditions.crash(this.app, pod, how);
    this.service.disturbedMs = Math.max(this.service.disturbedMs, this.app.nowMs);
    this.#publish();
  }

  /** Deletes a pod whose container has ended. */
  remove(pod: Pod): void {
    if (this.pods.delete(pod)) this.#freeIps.push(pod.ip);
    this.#publish();
  }

  /** Sends SIGTERM, and SIGKILL after `graceMs`, and deletes the pod. */
  async stop(pod: Pod, graceMs = 30_000): Promise<void> {
    if (pod.isActive && pod.cluster) await conditions.leave(this.app, pod, graceMs);
    if (pod.isRunning || pod.hasCrashed) this.crash(pod);
    this.remove(pod);
  }

  /** @returns whether a condition came true in time. */
  async until(holds: () => unknown, ms: number): Promise<boolean> {
    const endMs = this.app.nowMs + ms;
    while (!holds()) {
      if (this.app.nowMs >= endMs) return false;
      await this.app.sleep(PROBE_MS);
    }
    return true;
  }

  /** A rollout waits for its new pods, and goes on after a deadline. */
  whenReady(pods: readonly Pod[]): Promise<boolean> {
    return this.until(() => pods.every(({ isReady, isRunning }) => isReady || !isRunning), 40_000);
  }

  /** Calls `check` at each probe. @returns a function that ends that. */
  watch(check: () => void): () => void {
    this.#ends.add(check);
    return () => void this.#ends.delete(check);
  }

  #probe(): void {
    for (const pod of this.running) pod.isReady ||= !!pod.locks && pod.inspect(() => !!pod.election?.leader);
    const { election, locks } = this.leader ?? {};
    if ([election, locks].some((one) => one && one.voters.length >= 3)) this.#threeAtMs = this.app.nowMs;
    this.#publish();
    this.service.check();
    for (const check of this.#ends) check();
    this.app.world.time.at(this.app.nowMs + PROBE_MS, () => this.#probe());
  }

  #publish(): void {
    const all = [...this.pods];
    // A third pod may come, vote and go between two probes.
    if (all.length >= 3) this.#threeAtMs = this.app.nowMs;
    const onlyReady = this.setup.seed === 'ready' && all.some(({ isRunning, isReady }) => isRunning && isReady);
    const pods = onlyReady ? all.filter(({ isActive, isReady, faults }) => isActive && isReady && faults === 0) : all;
    const ipsOf = (some: Pod[] = []) => some.map(({ ip }) => ip).join();
    if (ipsOf(pods) !== ipsOf(this.#records.at(-1)?.pods)) this.#records.push({ atMs: this.app.nowMs, pods });
  }
}
