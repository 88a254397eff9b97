/**
 * Replicas with automatic voters in virtual time: the real pilot, Raft replica and lock table, on a
 * network that loses, delays and cuts. Safety is checked after every input.
 */
import { LockTable } from '../../../src/modules/lock/table.js';
import type { PilotEffect, PilotInput, RequestEffect } from '../../../src/modules/quorum/auto/effects.js';
import { Pilot } from '../../../src/modules/quorum/auto/pilot.js';
import { planRecovery } from '../../../src/modules/quorum/auto/recovery.js';
import type { Listing } from '../../../src/modules/quorum/auto/roll-call.js';
import type { Reply } from '../../../src/modules/quorum/auto/status.js';
import type { ReplicaEffect, ReplicaInput } from '../../../src/modules/quorum/input.js';
import { nameOf } from '../../../src/modules/quorum/log.js';
import type { SavedState } from '../../../src/modules/quorum/messages.js';
import { Replica } from '../../../src/modules/quorum/replica.js';
import { LocalClock, Stage } from '../lock/stage.js';

export const LEASE_MS = 1000;
/** Stands for the sessions of locks: how long a grant stays valid. */
const GRANT_MS = 3000;
const EPOCH_MS = 1_800_000_000_000;

export interface Pod {
  readonly name: string;
  /** A restarted container has that of its predecessor. */
  readonly address: string;
  /** When it ran. */
  readonly ranMs: [from: number, until: number];
  readonly leaseMs: number;
  readonly clock: LocalClock;
  readonly skewMs: number;
  readonly table: LockTable;
  /** Absent until the process has opened the quorum. */
  pilot?: Pilot;
  replica?: Replica | undefined;
  origin?: string | undefined;
  running: boolean;
  leaving: boolean;
  /** Other pods list this one as a member during this time. */
  listedMs: [from: number, until: number];
  pausedUntilMs: number;
  side: number;
  state: string;
  timerMs: number;
}

export class ReplicasWorld {
  readonly stage: Stage;
  /** The pods that run, or that others may still list. */
  pods: Pod[] = [];
  readonly logs: string[] = [];
  /** The roots of all quorums that were founded. */
  readonly roots = new Set<string>();
  readonly fired = new Set<number>();
  loss = 0;
  late = 0;
  /** The share of lookups that fail. */
  lookupsFail = 0;
  /** Lookups return only the pods on the same side of a partition, against the assumptions. */
  splitsDns = false;
  /** Whether the assumptions hold, under which there is one quorum. */
  isSafe = true;
  /** Half of the wall clocks are ahead by this much. */
  skewMs = 0;
  /** The longest time that a pod takes to be listed, to open the quorum, or for a lookup. */
  slowMs = LEASE_MS;
  /** How pods recover from a lost majority. */
  recovery: 'manual' | 'default' | 'autoRecover' = 'manual';
  /** A lookup returns the pods that ran up to this long ago. */
  dnsLagMs = 0;
  /** A lookup omits these pods, as if they were not ready. */
  isUnready = (_: Pod) => false;
  /** That of the pods that start from now on. */
  leaseMs = LEASE_MS;
  readonly #all: Pod[] = [];
  leaderships = 0;
  recoveries = 0;
  latest = { token: 0, id: '', origin: '' };
  /** Every grant of the latest leader's quorum has expired by then. */
  #grantedUntilMs = 0;
  #made = 0;

  constructor(
    seed: number,
    readonly expect: number,
  ) {
    this.stage = new Stage(seed);
  }

  get live(): Pod[] {
    return this.pods.filter(({ running, leaving }) => running && !leaving);
  }

  leads({ running, replica, clock }: Pod): boolean {
    return running && replica?.leader !== undefined && replica.leads(clock.at(this.stage.nowMs));
  }

  get leader(): Pod | undefined {
    return this.pods.find((pod) => this.leads(pod));
  }

  #wallMs(pod: Pod): number {
    return EPOCH_MS + this.stage.nowMs + pod.skewMs;
  }

  start(side = 0, address = `ip${this.#made}`): Pod {
    const { stage } = this;
    const { random, nowMs } = stage;
    const pod: Pod = {
      name: `${random.below(10)}p${this.#made++}`,
      address,
      ranMs: [nowMs, Number.POSITIVE_INFINITY],
      leaseMs: this.leaseMs,
      clock: new LocalClock(random),
      skewMs: random.below(2) * this.skewMs,
      table: new LockTable(),
      running: true,
      leaving: false,
      listedMs: [nowMs + random.unit() ** 3 * this.slowMs, Number.POSITIVE_INFINITY],
      pausedUntilMs: 0,
      side,
      state: '',
      timerMs: Number.POSITIVE_INFINITY,
    };
    this.pods = [...this.pods.filter(({ listedMs }) => listedMs[1] > nowMs), pod];
    this.#all.push(pod);
    stage.tell(() => `${pod.name} starts at ${address}`);
    stage.in(random.unit() ** 3 * this.slowMs, () => this.#open(pod));
    return pod;
  }

  #open(pod: Pod): void {
    const { stage } = this;
    if (!pod.running) return;
    const isListed = (other: Pod) =>
      other !== pod &&
      other.listedMs[0] <= stage.nowMs &&
      stage.nowMs < other.listedMs[1] &&
      (!this.splitsDns || other.side === pod.side);
    pod.pilot = new Pilot(
      {
        name: pod.name,
        quorumName: 'jobs',
        boot: `b${pod.name}@${pod.address}`,
        recovers: this.recovery !== 'manual',
        autoRecover: this.recovery === 'autoRecover',
        tag: 'api',
        expect: this.expect,
        leaseMs: pod.leaseMs,
        isCandidate: true,
        tagged: () => this.pods.filter(isListed).map(({ name }) => name),
        hasSeeds: () => true,
        replica: () => pod.replica,
        snapshot: () => pod.table.snapshot(),
        longestMs: () => GRANT_MS,
        wallMs: () => this.#wallMs(pod),
        random: () => stage.random.unit(),
      },
      pod.clock.at(stage.nowMs),
    );
    this.#pilot(pod, { type: 'tick' });
  }

  /** The first step of a leave. */
  drain(pod: Pod): void {
    this.stage.tell(() => `${pod.name} drains`);
    this.#when(pod, () => this.#pilot(pod, { type: 'drain' }));
  }

  /** A crash, and a new process in the same container. */
  restart(pod: Pod): Pod {
    this.stop(pod);
    return this.start(pod.side, pod.address);
  }

  /** Stops a pod at once, and announces that. */
  quit(pod: Pod): void {
    this.stop(pod, 20);
    const { name, address } = pod;
    for (const other of this.pods)
      this.#carry(pod, other, () => this.#pilot(other, { type: 'member-left', name, address }));
  }

  leave(pod: Pod): void {
    if (!pod.running || pod.leaving) return;
    this.stage.tell(() => `${pod.name} leaves`);
    pod.leaving = true;
    this.#when(pod, () => {
      if (!pod.pilot) return this.stop(pod, 0);
      this.#replica(pod, { type: 'eligible', eligible: false, forGood: true });
      this.#pilot(pod, { type: 'leave' });
    });
  }

  /** @param listedMs - how long the others take to notice. */
  stop(pod: Pod, listedMs = this.stage.random.unit() * 4 * LEASE_MS): void {
    this.stage.tell(() => `${pod.name} stops`);
    pod.running = false;
    pod.ranMs[1] = Math.min(pod.ranMs[1], this.stage.nowMs);
    pod.listedMs[1] = this.stage.nowMs + listedMs;
  }

  /** Does what `recover()` does, with the statuses of this moment. */
  recover(): void {
    const { nowMs } = this.stage;
    const pods = this.live.filter(({ pilot }) => pilot);
    const plan = planRecovery(new Map(pods.map((pod) => [pod.name, (pod.pilot as Pilot).status(pod.clock.at(nowMs))])));
    this.stage.tell(() => `recovery: ${JSON.stringify(plan)}`);
    if (typeof plan === 'string') return;
    const pod = pods.find(({ name }) => name === plan.at) as Pod;
    this.#carry(pod, pod, () => this.#pilot(pod, { type: 'recover', recovery: plan.recovery }));
  }

  /** Every pod asks the leader for the latest firing by its own clock. */
  fire(): void {
    const { leader } = this;
    for (const pod of leader ? this.live : []) {
      const command = {
        type: 'fire',
        schedule: 'job',
        atMs: this.#wallMs(pod) - (this.#wallMs(pod) % 500),
        key: pod.name,
      };
      command.atMs = Math.round(command.atMs);
      const to = leader as Pod;
      this.#carry(pod, to, () => this.#replica(to, { type: 'propose', command, ref: command.atMs }));
    }
  }

  /** Runs something in a pod as soon as it is not paused. */
  #when(pod: Pod, run: () => void): void {
    if (!pod.running) return;
    if (this.stage.nowMs < pod.pausedUntilMs) this.stage.at(pod.pausedUntilMs, () => this.#when(pod, run));
    else run();
  }

  #carry(from: Pod, to: Pod | undefined, arrive: () => void): void {
    const { random } = this.stage;
    if (!to || from.side !== to.side || random.unit() < this.loss) return;
    const lateMs = random.unit() < this.late ? random.unit() * 4 * LEASE_MS : 0;
    this.stage.in(1 + 20 * random.unit() ** 3 + lateMs, () => this.#when(to, arrive));
  }

  #named(name: string): Pod | undefined {
    return this.pods.find((pod) => pod.name === name);
  }

  #pilot(pod: Pod, input: PilotInput): void {
    if (!pod.running) return;
    const effects = pod.pilot?.handle(input, pod.clock.at(this.stage.nowMs)) ?? [];
    for (const effect of effects) this.#perform(pod, effect);
    this.#handled(pod);
  }

  #perform(pod: Pod, effect: PilotEffect): void {
    const { stage } = this;
    if (effect.type === 'ask') this.#ask(pod, effect.to, effect);
    else if (effect.type === 'recovering') this.recoveries++;
    else if (effect.type === 'replace') this.#replace(pod, effect.id, effect.saved);
    else if (effect.type === 'input') this.#replica(pod, effect.input, false);
    else if (effect.type === 'left') {
      for (const name of effect.recipients) this.#ask(pod, name);
      stage.in(effect.recipients.length > 0 ? 50 : 0, () => this.quit(pod));
    } else if (effect.type === 'log') {
      this.logs.push(`${effect.level}: ${effect.text}`);
      stage.tell(() => `${pod.name} logs ${effect.text.slice(0, 90)}`);
    } else {
      const fails = stage.random.unit() < this.lookupsFail;
      const survey = fails ? { problem: 'the lookup failed' } : this.#lookUp(pod);
      const surveyed = () => this.#pilot(pod, { type: 'surveyed', pass: effect.pass, survey });
      stage.in(stage.random.unit() ** 4 * this.slowMs, () => this.#when(pod, surveyed));
    }
  }

  #lookUp({ side }: Pod): Listing {
    const { nowMs, random } = this.stage;
    const atMs = this.dnsLagMs > 0 ? nowMs - random.unit() * this.dnsLagMs : nowMs;
    const ran = this.#all.filter(({ ranMs }) => ranMs[0] <= atMs && atMs < ranMs[1]);
    const listed = ran.filter((pod) => !this.isUnready(pod) && (!this.splitsDns || pod.side === side));
    const at = (address: string) => this.pods.find((pod) => pod.running && pod.address === address);
    const addresses = listed.map(({ address }) => address);
    return { members: addresses.flatMap((one) => at(one)?.name ?? []), silent: addresses.filter((one) => !at(one)) };
  }

  #ask(pod: Pod, name: string, ask?: RequestEffect): void {
    const { stage } = this;
    const status = (pod.pilot as Pilot).status(pod.clock.at(stage.nowMs), ask);
    const to = this.#named(name);
    let isOpen = true;
    const end = (reply: Reply) => {
      if (!isOpen || !ask) return;
      isOpen = false;
      this.#pilot(pod, { type: 'reply', request: ask, reply });
    };
    stage.in(to && stage.nowMs < to.listedMs[1] ? LEASE_MS : 0, () => isOpen && this.#when(pod, () => end('silent')));
    this.#carry(pod, to, () => {
      const other = to as Pod;
      this.#pilot(other, { type: 'request', from: pod.name, status });
      const reply = other.pilot?.status(other.clock.at(stage.nowMs)) ?? 'none';
      this.#carry(other, pod, () => end(reply));
    });
  }

  #replace(pod: Pod, id: string | undefined, saved: SavedState | undefined): void {
    const { stage } = this;
    const origin = pod.pilot?.origin;
    if (pod.origin !== origin?.id)
      stage.tell(() => `${pod.name} enters ${origin?.id}${saved ? ' as its first voter' : ''}`);
    pod.origin = origin?.id;
    pod.replica = undefined;
    if (!origin || id === undefined) return;
    if (!this.roots.has(origin.root)) {
      const rival = this.pods.find((other) => other !== pod && other.running && other.origin !== undefined);
      if (rival && this.isSafe) stage.broken(`${pod.name} founds a quorum although ${rival.name} knows one`);
      this.roots.add(origin.root);
    }
    const { table } = pod;
    pod.replica = new Replica(
      {
        name: pod.name,
        boot: id.slice(pod.name.length + 1),
        names: [],
        automatic: true,
        durable: false,
        saved,
        leaseMs: pod.leaseMs,
        machine: {
          apply: (command, { term }) => table.apply(command, term).response,
          snapshot: () => table.snapshot(),
          restore: (state) => table.restore(state),
        },
        random: () => stage.random.unit(),
        wallMs: () => this.#wallMs(pod),
      },
      pod.clock.at(stage.nowMs),
    );
    this.#replica(pod, pod.leaving ? { type: 'eligible', eligible: false, forGood: true } : { type: 'tick' }, false);
  }

  #replica(pod: Pod, input: ReplicaInput, isLast = true): void {
    const { replica, origin } = pod;
    if (!replica || !pod.running) return;
    for (const effect of replica.handle(input, pod.clock.at(this.stage.nowMs))) this.#effect(pod, origin, effect);
    this.#check(pod, replica);
    if (isLast) this.#handled(pod);
  }

  #effect(pod: Pod, origin: string | undefined, effect: ReplicaEffect): void {
    if (effect.type === 'send') {
      const { message } = effect;
      const to = this.#named(nameOf(message.to));
      this.#carry(pod, to, () => to && to.origin === origin && this.#replica(to, { type: 'message', message }));
    } else if (effect.type === 'settled' && (effect.result as { outcome?: string })?.outcome === 'yours') {
      const { latest = [] } = pod.table.snapshot().firings ?? {};
      this.#fired(effect.ref, latest[0]?.atMs === effect.ref ? latest[0].key : undefined);
    } else if (effect.type === 'failed') throw effect.error;
  }

  readonly #runners = new Map<number, string>();

  #fired(atMs: number, by: string | undefined): void {
    const before = this.#runners.get(atMs);
    if (by === undefined) return;
    if (before !== undefined && before !== by && this.isSafe) this.stage.broken(`${before} and ${by} run ${atMs}`);
    this.#runners.set(atMs, by);
    this.fired.add(atMs);
  }

  #check(pod: Pod, replica: Replica): void {
    const { stage, latest } = this;
    if (!this.leads(pod)) return;
    const origin = pod.origin as string;
    const isNew = latest.token !== replica.term || latest.id !== replica.id;
    if (this.isSafe) {
      const other = this.pods.find((one) => one !== pod && this.leads(one));
      if (other) stage.broken(`${pod.name} and ${other.name} both lead`);
      if (isNew && replica.term <= latest.token) stage.broken(`token ${replica.term} follows ${latest.token}`);
      const isRecovered = origin !== latest.origin && (pod.pilot?.origin?.generation ?? 0) > 0;
      if (isRecovered && stage.nowMs < this.#grantedUntilMs) stage.broken('a recovered quorum serves too early');
    }
    this.#grantedUntilMs = stage.nowMs + GRANT_MS;
    if (!isNew) return;
    const {
      term,
      log: { configuration },
    } = replica;
    stage.tell(() => `${pod.name} leads with ${term}: ${JSON.stringify(configuration)}`);
    this.leaderships++;
    this.latest = { token: Math.max(latest.token, replica.term), id: replica.id, origin };
  }

  #handled(pod: Pod): void {
    const { stage } = this;
    const { pilot, replica, clock } = pod;
    if (!pilot) return;
    const state = pilot.replicaState;
    if (state !== pod.state) {
      pod.state = state;
      this.#pilot(pod, { type: 'tick' });
      return;
    }
    const atMs = clock.real(Math.min(pilot.wakeAtMs, replica?.wakeAtMs ?? Number.POSITIVE_INFINITY));
    if (atMs >= pod.timerMs) return;
    pod.timerMs = atMs;
    stage.at(atMs, () => pod.timerMs === atMs && this.#when(pod, () => this.#tick(pod)));
  }

  #tick(pod: Pod): void {
    const nowMs = pod.clock.at(this.stage.nowMs);
    pod.timerMs = Number.POSITIVE_INFINITY;
    if (pod.replica && nowMs >= pod.replica.wakeAtMs) this.#replica(pod, { type: 'tick' }, false);
    if (pod.pilot && nowMs >= pod.pilot.wakeAtMs) this.#pilot(pod, { type: 'tick' });
    else this.#handled(pod);
  }
}
