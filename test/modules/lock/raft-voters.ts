/**
 * Voters that use real Raft replicas and the real `LockVoter`. They are partitioned, paused, killed mid-step, restarted
 * with or without their saved state, and hand over leadership.
 */
import type { Clock } from '../../../src/base/clock.js';
import type { Command, LockResponse } from '../../../src/modules/lock/commands.js';
import type { LockTable } from '../../../src/modules/lock/table.js';
import { LockVoter } from '../../../src/modules/lock/voter.js';
import type { ReplicaEffect, ReplicaInput } from '../../../src/modules/quorum/input.js';
import { nameOf, votersOf } from '../../../src/modules/quorum/log.js';
import { readMessage, readSavedState, type SavedState } from '../../../src/modules/quorum/messages.js';
import { Replica } from '../../../src/modules/quorum/replica.js';
import { carried } from '../../support/carried.js';
import { close } from '../quorum/closing.js';
import { LocalClock, type Stage, TTL_MS } from './stage.js';
import type { Voters, VotersOwner } from './world.js';

/** A sixth of the sessions' time and less, as the docs advise. */
const LEASE_MS = 150;
/** Where no lock may be lost though each voter is replaced: several leaders may follow each other while a client is not answered. */
const CALM_LEASE_MS = 100;
const NAMES = ['v0', 'v1', 'v2'];
const EPOCH_MS = 1_800_000_000_000;
/** Wall clocks differ by as much at most. */
const SKEW_MS = 3_600_000;
/** Between the start of a killed voter and the end of the next one, in a deployment. Source: docs/guide/locks.md, "Replacing voters". */
const PACE_LEASES = 4;
/** How often a command is handed on in search of the leader. */
const HOPS = 6;

interface Process {
  readonly name: string;
  readonly clock: LocalClock;
  readonly durable: boolean;
  /** How far its machine's wall clock is from the right time. */
  readonly skewMs: number;
  disk: SavedState | undefined;
  replica: Replica;
  voter: LockVoter;
  /** The events that the voter receives from its quorum. */
  handlers: Record<string, ((event: never) => unknown)[]>;
  running: boolean;
  isClosing: boolean;
  pausedUntilMs: number;
  waiting: ReplicaInput[];
  /** Counts its starts. */
  life: number;
  timerMs: number;
  leadership: string;
}

interface Open {
  readonly process: Process;
  readonly settled: (refused: string | undefined, result: unknown) => void;
}

export class RaftVoters implements Voters {
  readonly #stage: Stage;
  readonly #owner: VotersOwner;
  readonly #processes: Process[];
  readonly #open = new Map<number, Open>();
  #refs = 0;
  #leaseMs = LEASE_MS;
  #groups = new Map<string, number>();
  /** The log as it was applied first: by index, what it answered. */
  readonly #answers = new Map<number, string>();
  #applied = 0;

  constructor(stage: Stage, owner: VotersOwner) {
    this.#stage = stage;
    this.#owner = owner;
    const { random } = stage;
    const durable = random.unit() < 0.5;
    const skewMs = random.below(2) * SKEW_MS;
    const kind = stage.only ? 1 : random.unit();
    if (kind < 0.2) this.#deployLater(random.unit() < 0.5);
    else if (kind < 0.3) this.#cutPowerLater();
    this.#processes = NAMES.map((name) => ({
      name,
      clock: new LocalClock(stage.random),
      durable,
      skewMs: (random.unit() - 0.5) * skewMs,
      disk: undefined,
      replica: undefined as never,
      voter: undefined as never,
      handlers: {},
      running: false,
      isClosing: false,
      pausedUntilMs: 0,
      waiting: [],
      life: 0,
      timerMs: Number.POSITIVE_INFINITY,
      leadership: '',
    }));
    for (const process of this.#processes) this.#start(process);
  }

  #local(process: Process): number {
    return process.clock.at(this.#stage.nowMs);
  }

  /** All is well, and all voters are replaced, one after the other. */
  #deployLater(isClosed: boolean): void {
    const stage = this.#stage;
    const { random } = stage;
    stage.calm(isClosed ? 'closed' : 'killed');
    this.#leaseMs = CALM_LEASE_MS;
    const replace = (at: number) => {
      const process = this.#processes[at];
      if (!process) return;
      this.#owner.figures.deployed++;
      stage.tell(() => `${process.name} is ${isClosed ? 'closed' : 'killed'} for a new one`);
      const end = () => {
        this.#end(process);
        // Mostly at once: the others have least time to let it in.
        stage.in(random.unit() ** 3 * 2 * this.#leaseMs, () => {
          if (!process.running) this.#start(process);
          stage.in(isClosed ? random.unit() ** 3 * this.#leaseMs : PACE_LEASES * this.#leaseMs, () => replace(at + 1));
        });
      };
      if (isClosed) void this.#close(process).then(end);
      else end();
    };
    stage.in((0.5 + random.unit()) * TTL_MS, () => replace(0));
  }

  /** Ends a voter as `close()` does. */
  #close(process: Process): Promise<void> {
    const stage = this.#stage;
    process.isClosing = true;
    stage.stir(0, () => {});
    return close({
      replica: process.replica,
      names: NAMES,
      leaseMs: this.#leaseMs,
      now: () => this.#local(process),
      standing: (name) => {
        const other = this.#processes.find((one) => one.running && one.name === name);
        return other?.isClosing ? 'ends' : other?.replica.standing;
      },
      after: (ms, then) => stage.stir(ms, then),
      input: (input) => this.#input(process, input),
    });
  }

  /** All voters end at the same moment, some times; others ask for more than 1,000 locks a second. */
  #cutPowerLater(): void {
    const stage = this.#stage;
    const { random } = stage;
    stage.calm('power');
    const cut = () => {
      if (stage.isQuiet) return;
      for (const process of this.#processes) this.#end(process);
      if (!this.#processes[0]?.durable) {
        this.#answers.clear();
        this.#applied = 0;
        this.#owner.forgotten();
      }
      for (const process of this.#processes)
        stage.in(random.unit() * this.#leaseMs, () => process.running || this.#start(process));
      stage.in((1 + random.unit()) * TTL_MS, cut);
    };
    stage.in((1 + random.unit()) * TTL_MS, cut);
  }

  #start(process: Process): void {
    const { clock } = process;
    clock.begin(this.#stage.nowMs);
    const epochMs = EPOCH_MS + this.#stage.nowMs * clock.rate + process.skewMs;
    const life = ++process.life;
    Object.assign(process, {
      running: true,
      isClosing: false,
      pausedUntilMs: 0,
      waiting: [],
      handlers: {},
      leadership: '',
    });
    const time: Clock = {
      epochMs: 0,
      now: () => this.#local(process),
      schedule: (delayMs, run) => {
        let isWanted = true;
        const fire = () => {
          if (!isWanted || process.life !== life || !process.running) return;
          if (this.#stage.nowMs < process.pausedUntilMs) this.#stage.at(process.pausedUntilMs, fire);
          else run();
        };
        this.#stage.at(clock.real(this.#local(process) + delayMs), fire);
        return () => {
          isWanted = false;
        };
      },
    };
    const on = (event: string, handler: (event: never) => unknown) => {
      const all = process.handlers[event] ?? [];
      process.handlers[event] = all;
      all.push(handler);
      return () => {};
    };
    const member = (id: string) => ({ state: this.#owner.dead.has(id) ? 'dead' : 'alive' });
    const voter = new LockVoter({
      clock: time,
      cluster: { member, on } as never,
      notify: (id, answer) => this.#owner.tell(id, answer),
      count: () => {},
    });
    process.voter = voter;
    process.replica = new Replica(
      {
        name: process.name,
        names: NAMES,
        machine: voter.machine as never,
        leaseMs: this.#leaseMs,
        random: () => this.#stage.random.unit(),
        wallMs: () => epochMs + this.#local(process),
        boot: `${life}`,
        durable: process.durable,
        saved: readSavedState(carried(process.disk)),
      },
      this.#local(process),
    );
    const local = () => this.#local(process);
    const quorum = {
      on,
      get leadership() {
        return process.replica.leadershipAt(local());
      },
      propose: (command: Command) =>
        new Promise((resolve) => {
          this.#search(process, command, HOPS, resolve);
        }),
    };
    voter.start(quorum as never);
    this.#arm(process);
  }

  #input(process: Process, input: ReplicaInput): void {
    if (!process.running) return;
    if (this.#stage.nowMs < process.pausedUntilMs) {
      process.waiting.push(input);
      return;
    }
    this.#perform(process, process.replica.handle(input, this.#local(process)));
    this.#arm(process);
    this.#heard(process);
  }

  /** Notifies the `LockVoter` of a leader change. */
  #heard(process: Process): void {
    const now = process.replica.leadershipAt(this.#local(process));
    const text = now ? `${now.leader} ${now.token}` : '';
    if (text === process.leadership) return;
    process.leadership = text;
    if (now?.mine) this.#stage.tell(() => `${process.name} leads in term ${now.token}`);
    this.#emit(process, 'leadership', { now });
  }

  #emit(process: Process, event: string, value?: unknown): void {
    for (const handler of process.handlers[event] ?? []) handler(value as never);
  }

  #arm(process: Process): void {
    const { life, clock, replica } = process;
    const atMs = clock.real(replica.wakeAtMs);
    if (atMs === process.timerMs) return;
    process.timerMs = atMs;
    this.#stage.at(atMs, () => {
      if (process.life !== life || process.timerMs !== atMs) return;
      process.timerMs = Number.POSITIVE_INFINITY;
      this.#input(process, { type: 'tick' });
    });
  }

  /** @param count - the number of effects to perform before the voter crashes. */
  #perform(process: Process, effects: readonly ReplicaEffect[], count = effects.length): void {
    for (const effect of effects.slice(0, count)) {
      switch (effect.type) {
        case 'save':
          process.disk = effect.state;
          break;
        case 'send':
          this.#send(process.name, nameOf(effect.message.to), carried(effect.message));
          break;
        case 'settled': {
          const open = this.#open.get(effect.ref);
          this.#open.delete(effect.ref);
          open?.settled(effect.refused, effect.result);
          break;
        }
        case 'applied':
          this.#compare(effect);
          this.#emit(process, 'applied', effect);
      }
    }
  }

  /** All apply the same, to the same end. */
  #compare({ command, result, index, term }: Extract<ReplicaEffect, { type: 'applied' }>): void {
    const text = JSON.stringify([command, result, term]);
    const known = this.#answers.get(index);
    if (known !== undefined && known !== text) this.#stage.broken(`two things at ${index}: ${known} and ${text}`);
    this.#answers.set(index, text);
    if (index <= this.#applied) return;
    this.#applied = index;
    const { response } = this.#owner.committed(command as Command, term);
    if (JSON.stringify(response) !== JSON.stringify(result)) this.#stage.broken(`a voter answers otherwise: ${text}`);
  }

  #send(from: string, to: string, message: unknown): void {
    const target = this.#processes.find(({ name }) => name === to);
    const arriving = readMessage(message);
    if (!target || !arriving || this.#groups.get(from) !== this.#groups.get(to)) return;
    this.#stage.carry(() => this.#input(target, { type: 'message', message: arriving }));
  }

  arrive(command: Command, answered: (answer: LockResponse) => void): void {
    const process = this.#processes[this.#stage.random.below(NAMES.length)] as Process;
    this.#search(process, command, HOPS, (result) => answered(result as LockResponse));
  }

  /** Forwards a command until it reaches a leader, or gives up. */
  #search(process: Process, command: Command, hops: number, answered: (result: unknown) => void): void {
    if (hops === 0) return;
    if (!process.running) {
      if (!this.#stage.only) return;
      // Its machine refuses the connection.
      const next = this.#processes[(this.#processes.indexOf(process) + 1) % NAMES.length] as Process;
      this.#stage.in(this.#leaseMs / 8, () => this.#search(next, command, hops - 1, answered));
      return;
    }
    const ref = ++this.#refs;
    const settled = (refused: string | undefined, result: unknown) => {
      if (!refused) return answered(carried(result));
      const leader = process.replica.leadershipAt(this.#local(process))?.leader;
      const next = this.#processes.find(({ name }) => name === leader) ?? process;
      if (next === process) this.#stage.in(this.#leaseMs, () => this.#search(process, command, hops - 1, answered));
      else if (this.#groups.get(process.name) === this.#groups.get(next.name)) {
        this.#stage.carry(() =>
          this.#search(next, command, hops - 1, (back) => this.#stage.carry(() => answered(back))),
        );
      }
    };
    this.#open.set(ref, { process, settled });
    this.#input(process, { type: 'propose', command: carried(command), ref });
  }

  fault(untilMs: number): void {
    const { random } = this.#stage;
    const leading = this.#processes.find((one) => one.running && one.replica.leads(this.#local(one)));
    // The one that leads is the one that matters.
    const process = (random.unit() < 0.5 && leading) || (this.#processes[random.below(NAMES.length)] as Process);
    const { life, name } = process;
    switch (random.below(5)) {
      case 4:
        if (!process.running || this.#stage.nowMs < process.pausedUntilMs) return;
        this.#stage.tell(() => `the machine of ${name} sleeps until ${untilMs}`);
        process.clock.sleep(this.#stage.nowMs, untilMs);
        process.waiting.push({ type: 'slept' });
        process.pausedUntilMs = untilMs;
        this.#stage.at(untilMs, () => process.life === life && this.#wake(process));
        return;
      case 0: {
        const groups = new Map(NAMES.map((one) => [one, random.below(2)]));
        this.#stage.tell(() => `${JSON.stringify([...groups])} are apart until ${untilMs}`);
        this.#groups = groups;
        this.#stage.at(untilMs, () => {
          if (this.#groups === groups) this.#groups = new Map();
        });
        return;
      }
      case 1:
        if (!process.running) return;
        this.#stage.tell(() => `${name} stands still until ${untilMs}`);
        process.pausedUntilMs = Math.max(process.pausedUntilMs, untilMs);
        this.#stage.at(process.pausedUntilMs, () => process.life === life && this.#wake(process));
        return;
      case 2:
        if (!process.running) return;
        if (!this.#mayForget(process)) {
          if (!process.durable) return;
          this.#crash(process);
        } else {
          this.#crash(process);
          if (random.unit() < 0.3) process.disk = undefined;
        }
        this.#stage.tell(() => `${name} dies${process.disk ? '' : ' and has forgotten'}`);
        this.#stage.in(random.unit() * TTL_MS, () => this.#start(process));
        return;
      default:
        this.#input(process, { type: 'resign' });
    }
  }

  #wake(process: Process): void {
    if (this.#stage.nowMs < process.pausedUntilMs) return;
    for (const input of process.waiting.splice(0)) this.#input(process, input);
  }

  #crash(process: Process): void {
    if (this.#stage.random.unit() < 0.5 && this.#stage.nowMs >= process.pausedUntilMs) {
      const effects = process.replica.handle({ type: 'tick' }, this.#local(process));
      this.#perform(process, effects, this.#stage.random.below(effects.length + 1));
    }
    this.#end(process);
  }

  #end(process: Process): void {
    process.running = false;
    process.life++;
    if (!process.durable) process.disk = undefined;
    for (const [ref, open] of this.#open) {
      if (open.process !== process) continue;
      this.#open.delete(ref);
      // A graceful shutdown is announced.
      if (process.isClosing) open.settled('lost', undefined);
    }
  }

  /** Whether the voters that still have their state are a quorum without this one. If not, data would be lost. */
  #mayForget(process: Process): boolean {
    const others = this.#processes.filter(
      (other) => other !== process && (other.running || other.disk) && !other.replica.fresh,
    );
    const [newest] = others
      .map(({ replica }) => replica)
      .sort((a, b) => b.log.lastTerm - a.log.lastTerm || b.log.lastIndex - a.log.lastIndex);
    if (!newest) return false;
    const { voters, next, all } = newest.log.configuration;
    if (all) return false;
    const most = (ids: readonly string[]) =>
      ids.filter((id) => others.some(({ replica }) => replica.id === id)).length * 2 > ids.length;
    return most(voters) && (!next || most(next)) && votersOf(newest.log.configuration).length > 1;
  }

  deathsChanged(): void {
    for (const process of this.#processes) if (process.running) this.#emit(process, 'state');
  }

  heal(): void {
    this.#groups = new Map();
    for (const process of this.#processes) {
      if (!process.running) this.#start(process);
      process.pausedUntilMs = Math.min(process.pausedUntilMs, this.#stage.nowMs);
      process.clock.wake(this.#stage.nowMs);
      this.#wake(process);
    }
  }

  tables(): LockTable[] {
    return this.#processes.map(({ voter }) => voter.table);
  }
}
