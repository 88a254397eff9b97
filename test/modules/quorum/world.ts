/**
 * Seeded quorum histories in virtual time. Clocks drift and reset with each process, and the network loses, duplicates,
 * delays and partitions. Voters pause, sleep, crash, restart with or without state, and are replaced, added and
 * removed. Safety invariants are checked after every step.
 */

import type { Refusal, ReplicaEffect, ReplicaInput } from '../../../src/modules/quorum/input.js';
import { type Entry, nameOf, votersOf } from '../../../src/modules/quorum/log.js';
import type { ReplicatedMachine } from '../../../src/modules/quorum/machine.js';
import {
  type QuorumMessage,
  readMessage,
  readSavedState,
  type SavedState,
} from '../../../src/modules/quorum/messages.js';
import { Replica } from '../../../src/modules/quorum/replica.js';
import { Random } from '../../../src/protocol/random.js';
import { EventQueue } from '../../../src/testing/event-queue.js';
import { carried } from '../../support/carried.js';
import { close, settled } from './closing.js';

export const LEASE_MS = 1000;
/** The documented tolerance: clock rates are between 1 - this and 1 + this. */
const DRIFT = 0.1;
const EPOCH_MS = 1_800_000_000_000;

/** What a history is made of. */
export interface Faults {
  voters: number;
  /** Members that are no voters at first. */
  spare: number;
  /** Share of voters with a disk. */
  durable: number;
  loss: number;
  duplicate: number;
  /** Share of messages that come seconds late. */
  late: number;
  /** The share of messages that are delivered again much later, possibly after their sender has restarted. */
  held: number;
  /** Above 1, voters mostly stand as soon as they may. */
  haste: number;
  /** How much wall clocks differ, at most, in ms. */
  skewMs: number;
  /** How often each of these happens, a second. */
  partitions: number;
  pauses: number;
  crashes: number;
  /** The machine sleeps, and its monotonic clock with it. */
  suspensions: number;
  /** A wall clock is set, to any time; always one of the same minority. */
  jumps: number;
  /** A disk is lost with the process. */
  lostDisks: number;
  /**
   * All voters are replaced, one after the other, while all else is well: each is closed, and the next one when that allows it, or killed,
   * and the next one when the guides allow it.
   */
  deployment: 'closed' | 'killed' | undefined;
  changes: number;
  resignations: number;
  whims: number;
  proposals: number;
  /** Voters may forget so much that nobody knows all that was agreed upon; and so it may be lost. */
  careless: boolean;
  forMs: number;
}

/** Remembers a digest of every command in order. */
class Chain implements ReplicatedMachine<unknown, number, null, number> {
  digest = 0;
  count = 0;
  apply(command: unknown): number {
    this.digest = (Math.imul(this.digest ^ (command as number), 0x9e3779b1) + 1) | 0;
    return ++this.count;
  }
  query(): number {
    return this.count;
  }
  snapshot(): unknown {
    return { digest: this.digest, count: this.count };
  }
  restore(snapshot: unknown): void {
    Object.assign(this, snapshot as object);
  }
}

export interface Process {
  name: string;
  rate: number;
  /** What the monotonic clock would have shown at the beginning of the history. */
  offsetMs: number;
  /** How far the machine's wall clock is from the right time. */
  skewMs: number;
  /** The wall clock's time less the monotonic clock's, as the process takes it to be. */
  epochMs: number;
  /** Since when the machine sleeps. */
  asleepAtMs: number | undefined;
  durable: boolean;
  disk: SavedState | undefined;
  replica: Replica;
  machine: Chain;
  running: boolean;
  isClosing: boolean;
  pausedUntilMs: number;
  waiting: ReplicaInput[];
  life: number;
  /** A sample of the messages that it has sent. */
  held: { message: QuorumMessage; life: number }[];
  led: boolean;
  timerMs: number;
}

/** One history. */
export class World {
  readonly random: Random;
  readonly agenda = new EventQueue();
  readonly processes: Process[] = [];
  nowMs = 0;
  /** A trace of all events, for debugging. */
  trace: string[] | undefined;
  /** What has been committed: by index, the digest behind it. */
  committed = new Map<number, string>();
  digests: { index: number; digest: number; count: number }[] = [];
  readonly entries = new Map<string, string>();
  readonly leaders = new Map<number, string>();
  readonly proposals = new Map<number, Refusal | 'ok' | 'open'>();
  readonly proposers = new Map<number, Process>();
  readonly appliedCommands = new Set<number>();
  acknowledged = 0;
  /** A quorum has forgotten: commands may be lost from now on. Leases, terms and tokens hold all the same. */
  lossy = false;
  /** A voter has said that most disks are lost, so that nobody can lead. */
  needsOperator = false;
  /** Histories that an operator had to help. */
  recovered = false;
  successes = 0;
  latestToken = 0;
  latestLeader = '';
  leaderships = 0;
  #command = 0;
  /** Partitions: only members of the same group reach each other. */
  groups: ReadonlyMap<string, number> = new Map();
  #steps = 0;
  /** Something goes on that has waited for a promise, and what it threw. */
  #isStirred = false;
  #broken: unknown;

  constructor(
    seed: number,
    readonly faults: Faults,
  ) {
    this.random = new Random(seed);
    const names = Array.from({ length: faults.voters + faults.spare }, (_, i) => `v${i}`);
    for (const name of names) {
      const rate = 1 + (this.random.unit() * 2 - 1) * DRIFT;
      const skewMs = (this.random.unit() - 0.5) * faults.skewMs;
      const durable = this.random.unit() < faults.durable;
      const machine = new Chain();
      const process = {
        name,
        rate,
        offsetMs: 0,
        skewMs,
        epochMs: 0,
        asleepAtMs: undefined,
        durable,
        machine,
        disk: undefined,
        running: true,
        isClosing: false,
        life: 0,
        held: [],
        led: false,
        waiting: [],
      };
      this.processes.push({
        ...process,
        replica: undefined as never,
        pausedUntilMs: 0,
        timerMs: Number.POSITIVE_INFINITY,
      });
      this.start(this.processes.at(-1) as Process);
    }
  }

  get names(): string[] {
    return Array.from({ length: this.faults.voters }, (_, i) => `v${i}`);
  }

  /** The monotonic clock of a process. */
  local({ offsetMs, rate, asleepAtMs }: Process): number {
    return offsetMs + (asleepAtMs ?? this.nowMs) * rate;
  }

  /** What the wall clock of a machine shows. It runs as fast as the monotonic one. */
  wall({ skewMs, rate }: Process): number {
    return EPOCH_MS + this.nowMs * rate + skewMs;
  }

  /** Whether a process would say now that it leads. One whose machine has slept finds that out first. */
  leads(process: Process): boolean {
    return process.running && process.asleepAtMs === undefined && process.replica.leads(this.local(process));
  }

  start(process: Process): void {
    process.machine = new Chain();
    process.life++;
    process.running = true;
    process.isClosing = false;
    process.led = false;
    process.waiting = [];
    process.pausedUntilMs = 0;
    process.asleepAtMs = undefined;
    // A monotonic clock begins with its process, which takes a moment until it is a voter.
    process.offsetMs = this.random.unit() * 200 - this.nowMs * process.rate;
    const localMs = this.local(process);
    process.epochMs = this.wall(process) - localMs;
    process.replica = new Replica(
      {
        name: process.name,
        names: this.names,
        machine: process.machine,
        leaseMs: LEASE_MS,
        random: () => this.random.unit() ** this.faults.haste,
        wallMs: () => process.epochMs + this.local(process),
        boot: `${process.life}`,
        durable: process.durable,
        saved: readSavedState(carried(process.disk)),
      },
      localMs,
    );
    this.#arm(process);
  }

  after(delayMs: number, happen: () => void): void {
    this.agenda.add(this.nowMs + delayMs, { happen });
  }

  /** Has a voter end as `close()` does, and then something happen. */
  close(process: Process, then: () => void): void {
    const { life, replica } = process;
    process.isClosing = true;
    const closing = {
      replica,
      names: this.names,
      leaseMs: LEASE_MS,
      now: () => this.local(process),
      standing: (name: string) => {
        const other = this.processes.find((one) => one.name === baseOf(name));
        const answers = other?.running && !this.#stands(other) && this.passes(process.name, other.name);
        if (!answers || !this.passes(other.name, process.name)) return undefined;
        return other.isClosing ? 'ends' : other.replica.standing;
      },
      after: (ms: number, pass: () => void) =>
        this.after(ms, () => {
          this.#isStirred = true;
          pass();
        }),
      input: (input: ReplicaInput) => process.life === life && this.input(process, input),
    };
    this.#isStirred = true;
    close(closing)
      .then(then)
      .catch((error) => {
        this.#broken = error;
      });
  }

  /** Lets everything happen up to a time. */
  async run(untilMs: number, holds: () => boolean = () => false): Promise<boolean> {
    while (this.agenda.nextMs <= untilMs) {
      this.nowMs = this.agenda.nextMs;
      this.agenda.take()?.happen(this.nowMs);
      if (this.#isStirred) {
        this.#isStirred = false;
        await settled();
        if (this.#broken) throw this.#broken;
      }
      if (++this.#steps > 100_000) throw new Error('this history does not end');
      if (holds()) return true;
    }
    this.nowMs = untilMs;
    return false;
  }

  /** Suspends the machine for some time. */
  sleep(process: Process, forMs: number): void {
    if (!process.running || this.#stands(process)) return;
    const { life } = process;
    this.tell(() => `${process.replica.id} sleeps for ${forMs.toFixed(1)}`);
    process.asleepAtMs = this.nowMs;
    this.after(forMs, () => process.life === life && this.wake(process));
  }

  /** Resumes a process that was paused or asleep. */
  wake(process: Process): void {
    const { life, waiting, asleepAtMs } = process;
    process.waiting = [];
    process.pausedUntilMs = 0;
    if (asleepAtMs !== undefined) {
      process.asleepAtMs = undefined;
      const sleptMs = (this.nowMs - asleepAtMs) * process.rate;
      process.offsetMs -= sleptMs;
      this.#runsAhead(process, sleptMs);
    }
    for (const input of waiting) if (process.life === life) this.input(process, input);
  }

  /** Sets a machine's wall clock. */
  jump(process: Process, skewMs: number): void {
    const movedMs = skewMs - process.skewMs;
    this.tell(() => `the wall clock of ${process.name} moves by ${movedMs.toFixed()}`);
    process.skewMs = skewMs;
    // Where the uptime is known, far jumps are no sleep.
    if (process.running && movedMs > 0 && (movedMs < 2000 || this.random.unit() < 0.5))
      this.#runsAhead(process, movedMs);
  }

  /** The wall clock has run ahead of the monotonic one, which the shell sees before it does anything else. */
  #runsAhead(process: Process, byMs: number): void {
    process.epochMs += byMs;
    if (byMs <= LEASE_MS / 50) return;
    if (this.#stands(process)) process.waiting.unshift({ type: 'slept' });
    else this.input(process, { type: 'slept' });
  }

  #stands({ pausedUntilMs, asleepAtMs }: Process): boolean {
    return this.nowMs < pausedUntilMs || asleepAtMs !== undefined;
  }

  tell(line: () => string): void {
    this.trace?.push(`${this.nowMs.toFixed(1)} ${line()}`);
  }

  input(process: Process, input: ReplicaInput): void {
    if (!process.running) return;
    if (this.#stands(process)) {
      if (process.waiting.length < 10_000) process.waiting.push(input);
      return;
    }
    const effects = process.replica.handle(input, this.local(process));
    this.perform(process, effects);
    this.check(process);
    this.#arm(process);
  }

  #arm(process: Process): void {
    const { life } = process;
    // A little later, so that rounding makes nobody wake too early, again and again.
    const atMs = Math.max(this.nowMs, (process.replica.wakeAtMs - process.offsetMs) / process.rate + 1e-6);
    if (atMs === process.timerMs) return;
    process.timerMs = atMs;
    this.agenda.add(atMs, {
      happen: () => {
        if (process.life !== life || process.timerMs !== atMs) return;
        process.timerMs = Number.POSITIVE_INFINITY;
        this.input(process, { type: 'tick' });
      },
    });
  }

  /** @param count - the number of effects to perform before the process crashes. */
  perform(process: Process, effects: readonly ReplicaEffect[], count = effects.length): void {
    for (const effect of effects.slice(0, count)) {
      switch (effect.type) {
        case 'save':
          process.disk = effect.state;
          break;
        case 'send':
          this.send(process.name, effect.message);
          break;
        case 'settled': {
          const before = this.proposals.get(effect.ref);
          if (before !== undefined) {
            if (before !== 'open') this.fail(`proposal ${effect.ref} is settled twice`);
            this.proposals.set(effect.ref, effect.refused ?? 'ok');
            if (!effect.refused) this.acknowledged = Math.max(this.acknowledged, effect.result as number);
            if (!effect.refused) this.successes++;
          }
          break;
        }
        case 'applied':
          this.#applied(process, effect.index, effect.term, effect.command as number, effect.result as number);
          break;
        case 'restored':
          this.#compare(process);
          break;
        case 'forgotten':
          this.needsOperator = true;
      }
    }
  }

  #applied(process: Process, index: number, term: number, command: number, count: number): void {
    this.appliedCommands.add(command);
    if (this.lossy) return;
    const text = `${term} ${command}`;
    const known = this.committed.get(index);
    if (known !== undefined && known !== text)
      this.fail(`${process.name} applies ${text} at ${index}, where ${known} is committed`);
    this.committed.set(index, text);
    // A message's effects come together: the digest is that behind the last of them.
    if (process.machine.count === count) {
      const { digest } = process.machine;
      const before = this.digests[count];
      if (before && (before.digest !== digest || before.index !== index))
        this.fail(`${process.name} differs at ${index}`);
      this.digests[count] = { index, digest, count };
    }
  }

  #compare({ name, machine: { count, digest }, replica }: Process): void {
    const known = this.lossy ? undefined : this.digests[count];
    if (count > 0 && known && known.digest !== digest) this.fail(`${name} is told of another past than there was`);
    if (known && known.index > replica.applied) this.fail(`${name} is told of a future`);
  }

  send(from: string, message: QuorumMessage): void {
    const { random, faults } = this;
    this.#checkEntries(message);
    const toName = baseOf(nameOf(message.to));
    const target = this.processes.find(({ name }) => name === toName);
    if (!target || !this.passes(from, toName) || random.unit() < faults.loss) return;
    const copies = random.unit() < faults.duplicate ? 2 : 1;
    for (let i = 0; i < copies; i++) {
      const delayMs = 1 + 20 * random.unit() ** 3 + (random.unit() < faults.late ? random.unit() * 4 * LEASE_MS : 0);
      const arriving = readMessage(carried(message));
      if (!arriving) throw new Error(`unreadable: ${JSON.stringify(message)}`);
      this.after(delayMs, () => {
        if (this.passes(from, toName)) this.#arrive(target, arriving);
      });
    }
    // It stands in a queue behind the network, so that no partition stops it.
    if (random.unit() >= faults.held) return;
    const held = readMessage(carried(message)) as QuorumMessage;
    this.after(random.unit() * 10 * LEASE_MS, () => faults.held > 0 && this.#arrive(target, held));
    const sender = this.processes.find(({ name }) => name === from);
    sender?.held.push({ message: held, life: sender.life });
  }

  /** The worst case: a former process's messages arrive when this one's clock is near their timestamps. */
  mislead(process: Process): void {
    const localMs = this.local(process);
    for (const { message, life } of process.held) {
      if (message.type !== 'append' || life === process.life) continue;
      const afterMs = (message.sentAtMs - localMs) / process.rate + 10;
      const target = this.processes.find(({ name }) => name === baseOf(nameOf(message.to))) as Process;
      if (afterMs > 0 && afterMs < LEASE_MS) this.after(afterMs, () => this.#arrive(target, message));
    }
  }

  #arrive(target: Process, message: QuorumMessage): void {
    this.tell(() => JSON.stringify(message));
    const called = nameOf(message.to);
    if (called !== target.replica.name) this.input(target, { type: 'called', name: called });
    this.input(target, { type: 'message', message });
  }

  passes(from: string, to: string): boolean {
    const [a, b] = [this.groups.get(from), this.groups.get(to)];
    // Group 9 receives messages, but those it sends are lost.
    return a === b || (a !== 9 && b === 9 && this.groups.size > 0);
  }

  cut(groups: ReadonlyMap<string, number>): void {
    this.groups = groups;
  }

  /** Log matching: an index and a term mean one entry, and one entry before it. */
  #checkEntries(message: QuorumMessage): void {
    if (message.type !== 'append') return;
    let { previousTerm } = message;
    for (const [i, entry] of message.entries.entries()) {
      const key = `${message.previousIndex + 1 + i}:${entry.term}`;
      const text = `${previousTerm} ${textOf(entry)}`;
      const known = this.entries.get(key);
      if (known !== undefined && known !== text) this.fail(`two entries are ${key}: ${known} and ${text}`);
      this.entries.set(key, text);
      previousTerm = entry.term;
    }
  }

  /** Checks the safety invariants after one step of a process. */
  check(process: Process): void {
    const { replica } = process;
    if (replica.leader) {
      const other = this.leaders.get(replica.term);
      if (other !== undefined && other !== replica.id)
        this.fail(`${other} and ${replica.id} lead in term ${replica.term}`);
      this.leaders.set(replica.term, replica.id);
    }
    const leads = this.leads(process);
    if (leads) {
      for (const other of this.processes) {
        if (other !== process && this.leads(other)) {
          this.fail(`${process.name} and ${other.name} hold a lease, ${replica.term} and ${other.replica.term}`);
        }
      }
      if (!process.led) {
        // A leader that was briefly unsure keeps its token.
        const goesOn = replica.term === this.latestToken && this.latestLeader === replica.id;
        if (replica.term <= this.latestToken && !goesOn) this.fail(`token ${replica.term} after ${this.latestToken}`);
        this.latestToken = replica.term;
        this.latestLeader = replica.id;
        if (!goesOn) this.leaderships++;
        this.tell(() => `${replica.id} leads in ${replica.term}`);
      }
      if (!this.lossy && process.machine.count < this.acknowledged) {
        this.fail(
          `${process.name} leads and has ${process.machine.count} of ${this.acknowledged} acknowledged commands`,
        );
      }
    }
    process.led = leads;
  }

  propose(process: Process): void {
    const command = ++this.#command;
    this.proposals.set(command, process.running ? 'open' : 'not-leader');
    this.proposers.set(command, process);
    this.input(process, { type: 'propose', command, ref: command });
  }

  fail(text: string): never {
    if (this.trace)
      for (const { name, replica: r, running } of this.processes) {
        const { configuration, lastIndex, lastTerm } = r.log;
        console.log(
          name,
          running,
          r.id,
          r.term,
          r.fresh,
          { ...configuration },
          lastIndex,
          lastTerm,
          r.committed,
          r.counters,
        );
      }
    throw new Error(`at ${this.nowMs.toFixed(1)} ms: ${text}`);
  }

  /** Dies now, or in the midst of what it does next. */
  crash(process: Process, losesDisk = false): void {
    if (this.random.unit() < 0.5 && !this.#stands(process)) {
      const effects = process.replica.handle({ type: 'tick' }, this.local(process));
      this.perform(process, effects, this.random.below(effects.length + 1));
    }
    process.running = false;
    process.life++;
    // Nobody will hear of them.
    for (const [ref, state] of this.proposals) {
      if (state === 'open' && this.proposers.get(ref) === process) this.proposals.set(ref, 'lost');
    }
    if (!process.durable || losesDisk) process.disk = undefined;
    this.tell(() => `${process.replica.id} dies${losesDisk ? ' with its disk' : ''}`);
  }

  /** What the guides tell an operator to do when most disks are lost: voters that have kept theirs go on with what they know. */
  recover(): void {
    this.recovered = true;
    for (const process of this.processes) {
      if (!process.disk || process.replica.fresh) continue;
      this.crash(process);
      process.disk = { ...process.disk, recovers: true };
      this.start(process);
    }
  }

  /**
   * Whether all voters of the list would have lost their disks with this one, while others go on to whom the voters were changed. Then there are two
   * leaders: the guides say so.
   */
  divides(process: Process): boolean {
    const knows = (other: Process) => other !== process && other.disk !== undefined && !other.replica.fresh;
    const isListed = ({ name }: Process) => this.names.includes(name);
    const knowing = this.processes.filter(knows);
    return isListed(process) && knowing.length > 0 && !knowing.some(isListed);
  }

  /** Whether a quorum of those who vote would remember, if this one forgot. */
  mayForget(process: Process, losesDisk = false): boolean {
    if (process.durable && !losesDisk) return true;
    const newest = this.newest();
    if (!newest) return false;
    const { voters, next, all } = newest.replica.log.configuration;
    if (all) return false;
    // Listed voters that all have empty disks would start a second quorum. See the docstring of `storage`.
    const isListed = ({ name, disk }: Process) => this.names.includes(name) && disk !== undefined;
    if (losesDisk && !this.processes.some((other) => other !== process && isListed(other))) return false;
    const remembers = (id: string) =>
      this.processes.some((other) => other !== process && other.replica.id === id && (other.running || other.disk));
    const most = (ids: readonly string[]) => ids.filter(remembers).length * 2 > ids.length;
    return most(voters) && (!next || most(next));
  }

  /** The present voter with the latest log, which holds everything that was committed. */
  newest(): Process | undefined {
    return this.processes
      .filter(({ replica, running, disk }) => (running || disk) && !replica.fresh)
      .sort(
        (a, b) => b.replica.log.lastTerm - a.replica.log.lastTerm || b.replica.log.lastIndex - a.replica.log.lastIndex,
      )[0];
  }

  leading(): Process | undefined {
    return this.processes.find((process) => this.leads(process));
  }

  voters(): readonly string[] {
    return votersOf(this.newest()?.replica.log.configuration ?? { voters: [] });
  }
}

/** Another name of the same process, as members have an id and an address. */
export function aliasOf(name: string): string {
  return `${name}'`;
}

function baseOf(name: string): string {
  return name.replace("'", '');
}

/** Serializes a value canonically. */
function textOf(entry: Entry): string {
  return entry.type === 'command' ? `${entry.term} ${entry.command}` : JSON.stringify(entry);
}
