/**
 * Runs a plan until all faults are over and all views have converged. Invariants are checked on every event, and
 * periodically in between.
 */
import { Random } from '../../src/protocol/random.js';
import type { Delivery, SimulationEvent } from '../../src/testing/index.js';
import { type Bounds, boundsOf } from './bounds.js';
import { Checker, type Facts, NOWHERE, type Violation } from './invariants.js';
import { Ledger } from './ledger.js';
import { Meter, type Moment, type Samples } from './meter.js';
import { type PlainNetwork, type Plan, type Step, V1_FROM } from './plan.js';
import { VIEWS_MAX, World } from './world.js';

/** One line of what happened, for a replay. */
export interface Happening {
  atMs: number;
  members: readonly number[];
  text: string;
}

/** The result of a run. */
export interface Run {
  plan: Plan;
  bounds: Bounds;
  /** A hash of all traffic. */
  traceHash: string;
  violations: readonly Violation[];
  /** The number of checks of each invariant. */
  looks: Readonly<Record<string, number>>;
  samples: Samples;
  moments: readonly Moment[];
  /** All events, if `keepHappenings` is set. */
  happenings: readonly Happening[];
}

/** How a plan is run. */
export interface RunOptions {
  /** Ends at the first violation. Default false. */
  stopAtViolation?: boolean;
  /** Keeps what happened. Default false. */
  keepHappenings?: boolean;
  /** Bytes of heap in use, when that is to be measured. */
  heapBytes?: () => number;
}

/** The interval of the periodic checks. */
const LOOK_MS = 250;
const SECOND_MS = 1000;
/** The rows and members sampled at random in each periodic check. Every change is checked anyway. */
const ROWS_EACH_LOOK = 50;
const MEMBERS_EACH_LOOK = 5;
/** How long a restarted member may take to deliver its first broadcasts. Source: guess, many round trips. */
const REJOIN_MS = 2000;
/** How long floods may take to drain before the final checks. Source: guess; a queue keeps the speed it was filled at. */
const CLEAR_MS = 1_200_000;
/** The time limit for the cluster to form, with leaves and v1 peers. Source: guess, above what 2,000 need. */
const WHOLE_MS = 120_000;
/** The deadline for a broadcast to reach all members. Source: guess, far above any that was seen. */
const DELIVERY_MS = 10_000;

/** Every message is delivered or reported this long after the views are equal. Source: the longest timeouts in a row. */
const REPORT_MS = 180_000;

/** The faults that can make a probe fail without a refusal. */
const SILENCING: readonly Step['do'][] = [
  'suspend',
  'slow',
  'cut',
  'deafen',
  'flip-flop',
  'partition',
  'network',
  'links',
  'throttle',
  'proxy',
];

/** Runs a plan. The same plan gives the same run, on every machine. */
export function runPlan(plan: Plan, options: RunOptions = {}): Run {
  return new Runner(plan, options).run();
}

class Runner {
  readonly #world: World;
  readonly #checker: Checker;
  readonly #ledger: Ledger;
  readonly #meter: Meter;
  readonly #bounds: Bounds;
  readonly #random: Random;
  readonly #happenings: Happening[] = [];
  /** When anybody last saw a member become dead. */
  readonly #deadMs = new Map<number, number>();
  readonly #heapBefore: number;
  /** When the cluster had formed. Step times are relative to this. */
  #startMs = 0;

  constructor(
    private readonly plan: Plan,
    private readonly options: RunOptions,
  ) {
    this.#heapBefore = options.heapBytes?.() ?? 0;
    this.#random = new Random(plan.seed);
    this.#world = new World(plan, {
      onEvent: (event) => this.#changed(event),
      onDelivery: (delivery) => this.#delivered(delivery.to, delivery.from, delivery.data, delivery),
      onSent: (message) => {
        this.#checker.sent(message.n, message.from);
        this.#meter.sent(message);
        this.#note([message.from], `${message.from} broadcasts ${message.n}`);
      },
      onAccepted: (n, from, to, outcome) => {
        this.#ledger.sent(n, from, to, outcome);
        if (to !== undefined) this.#note([from, to], `${from} sends ${n} to ${to}`);
      },
      onLoss: (loss) => {
        this.#ledger.lost(loss);
        this.#note([loss.at], `${loss.at} reports ${loss.kind} for ${loss.member ?? 'all'}`);
      },
      onGone: (member, how) => {
        if (how !== 'left') this.#checker.gone(member);
        this.#ended(member, how === 'silent');
        this.#meter.gone(member, how);
      },
      onLeft: (member, life, hasWarned) => {
        this.#ledger.left(member, life, hasWarned);
        this.#note([member], `${member} has left${hasWarned ? ', with a warning' : ''}`);
      },
      onStarted: (member) => {
        this.#checker.started(member);
        if (this.#world.sim.nowMs > 0) this.#meter.started();
      },
    });
    this.#bounds = boundsOf(this.#world.timing, plan.members + plan.v1, isHarsh(plan));
    const { health } = this.#world;
    this.#meter = new Meter(this.#world, health, this.#bounds);
    const clocksAgree = !plan.steps.some((step) => step.do.endsWith('clock'));
    const setClocks = plan.steps.flatMap((step) => (step.do === 'set-clock' ? step.member : []));
    this.#checker = new Checker(this.#facts(), this.#bounds, clocksAgree, setClocks);
    this.#ledger = new Ledger(
      this.#world.sim,
      (member, isBehind) => this.#hasRestartedBehind(member, isBehind),
      (finding) => this.#checker.accounted(finding),
    );
  }

  /**
   * A member has just restarted, and its first ids may be below those of its predecessor.
   * @param isBehind - its hybrid clock was behind when it sent the message. A step of its wall clock counts too.
   */
  #hasRestartedBehind(member: number, isBehind: boolean): boolean {
    const nowMs = this.#world.sim.nowMs - this.#startMs;
    const past = this.plan.steps.filter((step) => 'member' in step && step.member === member && step.atMs <= nowMs);
    const isRecentStart = (step: Step) =>
      (step.do === 'restart' || step.do === 'crash') && nowMs < step.atMs + (step.forMs ?? 0) + REJOIN_MS;
    return (isBehind || past.some((step) => step.do === 'set-clock')) && past.some(isRecentStart);
  }

  #ended(member: number, isSilent: boolean): void {
    const { nowMs } = this.#world.sim;
    const wasSilent = () => isSilent || this.#hadSilence(nowMs) || this.#restartedAtDeath(member);
    this.#ledger.ended(member, (to) => wasSilent() || this.#hadForgotten(to, member, nowMs));
  }

  /** A running server that was forgotten is met again, as after a cut. It may end before it has named its broadcasts. */
  #hadForgotten(at: number, server: number, endMs: number): boolean {
    return this.plan.steps.some((step) => {
      const sinceMs = endMs - this.#startMs - step.atMs;
      const isIt = step.do === 'forget' && step.member === at && step.about === server;
      return isIt && sinceMs > 1 && sinceMs < this.#bounds.illMs;
    });
  }

  /** A member that hears of a death dials the address. If the id is back before that is refused, it looks like a cut. */
  #restartedAtDeath(member: number): boolean {
    const { health, timing } = this.#world;
    const deadMs = this.#deadMs.get(member) ?? Number.NEGATIVE_INFINITY;
    return Math.abs(deadMs - health.upSinceMs(member)) < timing.probeTimeoutMs;
  }

  /** Whether a fault may have made a probe fail, since shortly before this time. */
  #hadSilence(sinceMs: number): boolean {
    const [fromMs, nowMs] = [sinceMs - this.#bounds.illMs - this.#startMs, this.#world.sim.nowMs - this.#startMs];
    const isThen = ({ atMs, forMs = Infinity }: Step) => atMs <= nowMs && atMs + forMs >= fromMs;
    return loses(this.plan.network) || this.plan.steps.some((step) => SILENCING.includes(step.do) && isThen(step));
  }

  #facts(): Facts {
    const { sim, health } = this.#world;
    // If a server restarts while all its seeds are down or cut off, nobody knows that it is back.
    const isUnjoined = (member: number, forMs: number) => {
      const go = this.#world.go(member);
      if (go) return sim.running().every((other) => go.stateOf(other) === 'unknown');
      if (this.#world.isLeaf(member) || sim.at(member).core.sizes().members !== 1) return false;
      const seeds = this.#world.seedsOf(member);
      return seeds.length > 0 && !seeds.some((seed) => health.isWell(seed, forMs));
    };
    return {
      nowMs: () => sim.nowMs,
      isWell: (member, forMs) => health.isWell(member, forMs) && !isUnjoined(member, forMs),
      tableFrom: (member) => {
        if (!this.#world.isLeaf(member)) return undefined;
        // The leaf may still believe that it is attached to an earlier process of its gateway.
        const { attached, current } = sim.stats(member);
        return current ? `${sim.gatewayOf(member)}, ${attached}` : NOWHERE;
      },
      upSinceMs: (member) => health.upSinceMs(member),
      observers: () => this.#world.observers(),
      opinion: (at, about) => (at >= V1_FROM ? undefined : sim.at(at).look(sim.id(about))),
      sizes(member) {
        const { core } = sim.at(member);
        return { ...core.sizes(), assertionsFailed: core.counted('assertionsFailed') };
      },
    };
  }

  run(): Run {
    const startedAt = process.cpuUsage();
    const { plan } = this;
    const world = this.#world;
    try {
      this.#begin();
      this.#startMs = world.sim.nowMs;
      for (const step of [...plan.steps].sort((a, b) => a.atMs - b.atMs)) this.#perform(step);
      this.#runTo(this.#startMs + endMs(plan));
      if (!this.#over()) this.#settle();
    } catch (error) {
      this.#checker.threw(error);
    }
    const { user, system } = process.cpuUsage(startedAt);
    this.#meter.cpuMs = (user + system) / 1000;
    const heap = this.options.heapBytes;
    if (heap) this.#meter.heapBytes = heap() - this.#heapBefore;
    return {
      plan,
      bounds: this.#bounds,
      traceHash: world.sim.traceHash,
      violations: this.#checker.violations,
      looks: this.#checker.looks,
      samples: this.#meter.samples(),
      moments: this.#meter.moments,
      happenings: this.#happenings,
    };
  }

  /** A connected cluster first waits for its leaves and v1 peers. Otherwise the plan starts at once. */
  #begin(): void {
    const world = this.#world;
    world.begin();
    if (this.plan.start === 'apart') return;
    this.#runUntil(() => world.difference() === undefined, WHOLE_MS);
    const difference = world.difference();
    if (difference !== undefined) this.#checker.settled(`at the start ${difference}`);
  }

  #perform(step: Step): void {
    this.#world.sim.transport.at(step.atMs, () => {
      const { atMs, do: what, ...rest } = step;
      this.#note('member' in step ? [step.member] : [], `${what} ${JSON.stringify(rest)}`);
      if (step.do === 'forget') this.#ledger.forgets(step.member, step.about);
      if (step.do === 'restart') this.#ended(step.member, false);
      // Removing a silent server counts as its end.
      if (step.do === 'forget') this.#ended(step.about, false);
      this.#world.perform(step);
    });
  }

  /** After the faults end and the queues drain, views must converge and a broadcast must reach everyone. */
  #settle(): void {
    const world = this.#world;
    const observers = () => this.#random.sample(world.observers(), VIEWS_MAX);
    this.#runUntil(() => world.clear(), CLEAR_MS);
    const fromMs = this.plan.start === 'apart' ? this.#startMs : world.sim.nowMs;
    const same = () => world.difference(observers()) === undefined;
    if (this.#runUntil(same, this.#bounds.convergenceMs)) this.#meter.convergedMs = world.sim.nowMs - fromMs;
    else {
      const difference = world.difference() ?? 'different a moment ago';
      this.#checker.settled(difference, (difference.match(/\d+/g) ?? []).slice(0, 2).map(Number));
      return;
    }
    this.#runUntil(() => !this.#ledger.open(world.observers()), REPORT_MS);
    this.#checker.accounted(this.#ledger.open(world.observers()));
    if (this.#over()) return;
    // Some uplinks may still be saturated.
    const [from] = this.#random.sample(
      world.observers().filter((member) => !world.isLeaf(member) && world.health.isWell(member)),
      1,
    );
    if (from === undefined) return;
    // The views above are those of native members. A Go peer that has restarted drops messages until it knows their sender.
    const isKnown = () => world.gos.every((go) => !world.health.isUp(go.index) || go.stateOf(from) !== 'unknown');
    this.#runUntil(isKnown, this.#bounds.convergenceMs);
    // Best effort is enough where nothing is lost.
    world.send(from, 10, loses(this.plan.network));
    this.#runTo(world.sim.nowMs + DELIVERY_MS);
    this.#checker.due(world.sentCount, world.health.up());
  }

  #over(): boolean {
    return this.options.stopAtViolation === true && this.#checker.violations.length > 0;
  }

  /** Advances time, and runs the periodic checks. */
  #runTo(untilMs: number): void {
    this.#runUntil(() => this.#over(), untilMs - this.#world.sim.nowMs);
  }

  /** @returns whether it came true in time. */
  #runUntil(condition: () => boolean, maxMs: number): boolean {
    const { sim } = this.#world;
    const untilMs = sim.nowMs + maxMs;
    while (!condition()) {
      if (sim.nowMs >= untilMs) return false;
      sim.run(Math.min(LOOK_MS - (sim.nowMs % LOOK_MS), untilMs - sim.nowMs));
      this.#look();
    }
    return true;
  }

  #look(): void {
    const world = this.#world;
    const checker = this.#checker;
    this.#hearV1();
    checker.crashes();
    const observers = world.observers();
    for (const member of this.#random.sample(observers, MEMBERS_EACH_LOOK)) {
      checker.sizes(member);
      if (!world.isLeaf(member)) checker.own(member);
    }
    const everyone = world.everyone();
    for (let i = Math.min(ROWS_EACH_LOOK, observers.length * everyone.length); i > 0; i--) {
      const at = observers[this.#random.below(observers.length)] as number;
      const about = everyone[this.#random.below(everyone.length)] as number;
      if (at !== about) checker.heldBy(at, about);
    }
    if (world.sim.nowMs % SECOND_MS !== 0) return;
    this.#meter.second();
    this.#ledger.look(observers);
  }

  #changed(event: SimulationEvent): void {
    const { at, about, kind, state, previous } = event;
    if (at === about) this.#ledger.attachments.changed(at);
    if (kind !== 'state') return;
    if (previous === 'unknown') this.#ledger.learned(at, about);
    if (state === 'dead') this.#deadMs.set(about, this.#world.sim.nowMs);
    if (previous === 'dead' && state === 'alive' && !this.#world.health.isUp(about)) this.#ledger.revived(at, about);
    this.#checker.changed(at, about, state);
    this.#meter.changed(event);
    if (at !== about) this.#note([at, about], `${at} sees ${about} ${state}, was ${previous}`);
  }

  #delivered(to: number, from: number, data: unknown, delivery: Pick<Delivery, 'atMs' | 'hops' | 'direct'>): void {
    const n = typeof data === 'object' && data !== null && 'n' in data ? data.n : undefined;
    if (typeof n === 'number') this.#ledger.delivered(n, to);
    if (delivery.direct) return;
    this.#checker.delivered(to, from, n, delivery.atMs);
    this.#meter.delivered(to, n, delivery);
  }

  /** Checks the deliveries to v1 peers since the last call. */
  #hearV1(): void {
    for (const go of this.#world.gos) {
      for (const { from, data, atMs } of go.deliveries.splice(0))
        this.#delivered(go.index, from, data, { atMs, direct: false });
    }
  }

  #note(members: readonly number[], text: string): void {
    if (this.options.keepHappenings) this.#happenings.push({ atMs: this.#world.sim.nowMs, members, text });
  }
}

/** When the last fault is over. */
function endMs({ durationMs, steps }: Plan): number {
  const ends = steps.map((step) => {
    // A proxy still discards what is sent in its last instant.
    const forMs = (step.forMs ?? 0) + (step.do === 'proxy' ? 1 : 0);
    return step.atMs + Math.max(forMs, 'times' in step ? step.times * step.everyMs : 0);
  });
  return ends.reduce((last, ms) => Math.max(last, ms), durationMs);
}

function loses({ loss = 0, corrupt = 0 }: PlainNetwork): boolean {
  return loss + corrupt > 0;
}

/** Whether probes will fail because of packet loss or many simultaneous deaths. */
function isHarsh({ network, steps, members }: Plan): boolean {
  const ends = steps.filter((step) => step.do === 'crash' || step.do === 'leave').length;
  return loses(network) || steps.some((step) => step.do === 'network' && loses(step.network)) || ends * 10 > members;
}
