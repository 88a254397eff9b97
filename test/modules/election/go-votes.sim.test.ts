/**
 * The state machine of the Go library's election with votes, under random faults in virtual time. Each process has its
 * own clocks and its own idea of who is alive.
 */
import { expect } from 'vitest';
import * as wire from '../../../src/modules/election/go-messages.js';
import { type View, VotedElection } from '../../../src/modules/election/go-votes.js';
import { Random } from '../../../src/protocol/random.js';
import { seeded } from '../../support/sim/seeded.js';

const TIMEOUT_MS = 3000;
/** The time to elect a leader once a fault has ended: the last votes, a start, and a few split elections. */
const RECOVERY_MS = 4 * TIMEOUT_MS;

interface Process {
  readonly id: string;
  readonly machine: VotedElection;
  /** The speed of its clocks, and the offsets of the monotonic and the wall clock. */
  readonly rate: number;
  sleptMs: number;
  readonly skewMs: number;
  pausedUntilMs: number;
  isClosed: boolean;
  /** Only the latest timer counts. */
  timer: number;
}

class World {
  nowMs = 0;
  readonly ids: string[];
  readonly processes = new Map<string, Process>();
  /** Links that lose everything, as `FROM TO`. */
  readonly cuts = new Set<string>();
  loss = 0;
  delayMaxMs = 5;
  readonly #events: { atMs: number; run(): void }[] = [];
  #latest: { leader: Process; term: number } | undefined;

  constructor(readonly random: Random) {
    this.ids = Array.from({ length: 1 + random.below(6) }, (_, i) => `m${i}`);
    for (const id of this.ids) this.start(id);
  }

  start(id: string): void {
    const { random } = this;
    const config = { id, incarnation: 1 + random.uint32(), intervalMs: 1000, timeoutMs: TIMEOUT_MS };
    const machine = new VotedElection({ ...config, random: () => random.unit() });
    const clocks = { rate: random.jitter(1, 0.04), sleptMs: 0, skewMs: random.below(1000) };
    const process = { id, machine, ...clocks, pausedUntilMs: 0, isClosed: false, timer: 0 };
    this.processes.set(id, process);
    this.input(process, () => {});
  }

  #view({ id, rate, sleptMs, skewMs, isClosed }: Process): View {
    return {
      nowMs: (this.nowMs - sleptMs) * rate,
      wallMs: 1e12 + this.nowMs + skewMs,
      isVoter: !isClosed,
      mayStand: true,
      alive: this.ids.filter((other) => this.processes.has(other) && !this.cuts.has(`${other} ${id}`)),
      voters: this.ids.filter((other) => other !== id),
      hasOlderLeader: false,
      quorum: () => Math.floor(this.ids.length / 2) + 1,
    };
  }

  leaderAt(process: Process): string | undefined {
    return process.machine.leader(this.#view(process));
  }

  get leaders(): Process[] {
    return [...this.processes.values()].filter((process) => this.leaderAt(process) === process.id);
  }

  #after(ms: number, run: () => void): void {
    const atMs = this.nowMs + ms;
    this.#events.splice(this.#events.findLastIndex((event) => event.atMs <= atMs) + 1, 0, { atMs, run });
  }

  #send(from: string, to: string, arrive: (receiver: Process, view: View) => void): void {
    if (this.cuts.has(`${from} ${to}`) || this.random.unit() < this.loss) return;
    this.#after(this.random.unit() ** 4 * this.delayMaxMs, () => {
      const receiver = this.processes.get(to);
      if (receiver) this.input(receiver, (view) => arrive(receiver, view));
    });
  }

  input(process: Process, handle: (view: View) => void): void {
    const { id, machine } = process;
    if (this.processes.get(id) !== process) return;
    if (this.nowMs < process.pausedUntilMs) {
      this.#after(process.pausedUntilMs - this.nowMs + 1, () => this.input(process, handle));
      return;
    }
    handle(this.#view(process));
    const { effects, wakeMs } = machine.step(this.#view(process));
    const timer = ++process.timer;
    this.#after(Math.ceil(wakeMs / process.rate), () => timer === process.timer && this.input(process, () => {}));
    for (const effect of effects) {
      if (effect.type === 'request') for (const to of effect.to) this.#request(process, to, effect.request);
      else
        for (const to of this.ids) this.#send(id, to, ({ machine }, view) => machine.onHeartbeat(effect.claim, view));
    }
    this.#checkSafety();
  }

  #request(sender: Process, to: string, request: wire.VoteRequest): void {
    this.#send(sender.id, to, ({ machine }, view) => {
      const reply = machine.onRequest(
        wire.readRequest(sender.id, wire.writeRequest(request), view.wallMs) as wire.VoteRequest,
        view,
      );
      if (request.kind === 'release') return;
      this.#send(to, sender.id, (receiver, { wallMs }) => {
        if (receiver === sender) sender.machine.onReply(request, to, wire.readReply(wire.writeReply(reply), wallMs));
      });
    });
  }

  /** A lease begins only at an input, so this sees every overlap. */
  #checkSafety(): void {
    const [leader, second] = this.leaders;
    if (!leader) return;
    if (second) throw new Error(`${leader.id} and ${second.id} both lead at ${this.nowMs} ms`);
    const { term } = leader.machine;
    if (this.#latest && this.#latest.leader !== leader && term <= this.#latest.term)
      throw new Error(`the term of ${leader.id} has not risen at ${this.nowMs} ms`);
    this.#latest = { leader, term };
  }

  run(ms: number): void {
    const endMs = this.nowMs + ms;
    while ((this.#events[0]?.atMs ?? Number.POSITIVE_INFINITY) <= endMs) {
      const event = this.#events.shift() as { atMs: number; run(): void };
      this.nowMs = event.atMs;
      event.run();
    }
    this.nowMs = endMs;
  }
}

/** Starts one fault, which hits the leader half of the time. */
function disturb(world: World): void {
  const { random, ids, processes, cuts } = world;
  const any = () => ids[random.below(ids.length)] as string;
  const id = (random.below(2) === 0 && world.leaders[0]?.id) || any();
  const victim = processes.get(id);
  const pause = (isSleep: boolean) => {
    if (!victim || victim.pausedUntilMs > world.nowMs) return;
    const ms = random.below(3 * TIMEOUT_MS);
    victim.pausedUntilMs = world.nowMs + ms;
    if (isSleep) victim.sleptMs += ms;
  };
  const split = (side: string[]) => {
    for (const a of side) for (const b of ids) if (!side.includes(b)) cuts.add(`${a} ${b}`).add(`${b} ${a}`);
  };
  const faults = [
    () => processes.delete(id),
    () => world.start(id),
    () => pause(false),
    () => pause(true),
    () => split([id]),
    () => split(random.sample(ids, random.below(ids.length))),
    () => cuts.add(`${id} ${any()}`),
    () => cuts.clear(),
    () => Object.assign(world, { loss: random.unit() / 2, delayMaxMs: random.below(2 * TIMEOUT_MS) }),
    () => victim && world.input(Object.assign(victim, { isClosed: true }), () => {}),
    // The voters forget their votes, while the leader cannot remind them.
    () => {
      split([id]);
      for (const other of ids) if (other !== id) world.start(other);
    },
  ];
  faults[random.below(faults.length)]?.();
}

seeded(5)('never two leaders, and one again after each fault', 40, (seed) => {
  const world = new World(new Random(seed));
  for (let episode = 0; episode < 20; episode++) {
    for (let faults = 1 + world.random.below(5); faults > 0; faults--) {
      disturb(world);
      world.run(world.random.unit() ** 2 * 3 * TIMEOUT_MS);
    }
    world.cuts.clear();
    Object.assign(world, { loss: 0, delayMaxMs: 5 });
    for (const id of world.ids) if (world.processes.get(id)?.isClosed !== false) world.start(id);
    const all = [...world.processes.values()];
    world.run(Math.max(0, ...all.map(({ pausedUntilMs }) => pausedUntilMs - world.nowMs)) + RECOVERY_MS);
    const [leader] = world.leaders;
    expect(leader, `a leader after episode ${episode}`).toBeDefined();
    world.run(2 * TIMEOUT_MS);
    expect(all.map((process) => world.leaderAt(process))).toEqual(all.map(() => leader?.id));
  }
});
