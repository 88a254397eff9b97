/** Runs one seeded history: picks its parameters, injects faults, and checks that a leader emerges afterwards. */
import { Random } from '../../../src/protocol/random.js';
import { aliasOf, type Faults, LEASE_MS, type Process, World } from './world.js';

/** A leader is there, and takes commands, so long after the last fault. Source: guess; of 100,000 the slowest took 7 leases. */
const HEALED_MS = 30 * LEASE_MS;

const HOUR_MS = 3_600_000;
/** Between the start of a killed voter and the end of the next one, in a deployment. Source: docs/guide/locks.md, "Replacing voters". */
const PACE_MS = 4 * LEASE_MS;

/** Draws what happens in a history. */
function faultsOf(seed: number): Faults {
  const random = new Random(seed * 7919 + 1);
  const often = (most: number) => (random.unit() < 0.4 ? 0 : random.unit() * most);
  const faults: Faults = {
    voters: [1, 2, 3, 3, 3, 4, 5, 5][random.below(8)] as number,
    spare: random.below(3),
    durable: [0, 0, 0.5, 1, 1][random.below(5)] as number,
    loss: often(0.3),
    duplicate: often(0.3),
    late: often(0.2),
    partitions: often(0.5),
    pauses: often(0.5),
    crashes: often(0.5),
    changes: often(0.3),
    resignations: often(0.3),
    whims: often(0.3),
    proposals: often(20),
    careless: random.unit() < 0.3,
    forMs: 20 * LEASE_MS,
    held: often(0.3),
    haste: random.unit() < 0.3 ? 4 : 1,
    skewMs: often(HOUR_MS),
    suspensions: often(0.3),
    jumps: often(0.3),
    lostDisks: often(0.3),
    deployment: undefined,
  };
  // Tokens go on growing while a minority of clocks shows anything, if the others agree.
  if (faults.jumps > 0) faults.skewMs = Math.min(faults.skewMs, 100);
  if (random.unit() < 0.75) return faults;
  const calm = { late: 0, partitions: 0, pauses: 0, crashes: 0, changes: 0, whims: 0, suspensions: 0, jumps: 0 };
  const deployment = random.unit() < 0.5 ? 'closed' : 'killed';
  const voters = Math.max(3, faults.voters);
  // A delayed heartbeat postpones the next election, and so the time at which a killed voter counts again.
  const held = deployment === 'killed' ? 0 : faults.held;
  return { ...faults, ...calm, voters, held, lostDisks: 0, loss: faults.loss / 15, deployment, forMs: 40 * LEASE_MS };
}

export interface Played {
  world: World;
  healedMs: number;
}

/** @throws Error that says what must not have happened. */
export async function play(seed: number, trace = false): Promise<Played> {
  const faults = faultsOf(seed);
  const world = new World(seed, faults);
  if (trace) world.trace = [];
  try {
    disturb(world);
    await world.run(faults.forMs);
    // Where some have a disk and some have none, those who have may wait for those who have not, for ever: the docs say so.
    const mixed = new Set(world.processes.map(({ durable }) => durable)).size > 1;
    const healedMs = mixed ? 0 : await heal(world);
    return { world, healedMs };
  } catch (error) {
    if (world.trace) console.log(world.trace.slice(-400).join('\n'));
    throw error;
  }
}

/** Something happens now and then. */
function disturb(world: World): void {
  const { random, faults, processes } = world;
  const sometimes = (perSecond: number, happen: () => void) => {
    if (perSecond === 0) return;
    const again = () => {
      const waitMs = (-Math.log(1 - random.unit()) * 1000) / perSecond;
      if (world.nowMs + waitMs >= faults.forMs) return;
      world.after(waitMs, () => {
        happen();
        again();
      });
    };
    again();
  };
  const one = () => processes[random.below(processes.length)] as (typeof processes)[number];
  sometimes(faults.partitions, () => {
    if (random.unit() < 0.4) return world.cut(new Map());
    const leader = random.unit() < 0.3 ? world.leading() : undefined;
    if (leader) {
      // The worst case for the leader: first its outgoing messages are lost, and later its incoming ones too.
      const cut = (group: number) => new Map(processes.map((one) => [one.name, one === leader ? group : 0]));
      const first = cut(9);
      world.cut(first);
      world.mislead(leader);
      world.after(random.unit() * 1.5 * LEASE_MS, () => world.groups === first && world.cut(cut(1)));
      return;
    }
    const groups = random.unit() < 0.7 ? [0, 1] : [0, 1, 9];
    world.cut(new Map(processes.map(({ name }) => [name, groups[random.below(groups.length)] as number])));
  });
  sometimes(faults.pauses, () => {
    // The one that leads is the one that matters.
    const process = (random.unit() < 0.5 && world.leading()) || one();
    if (!process.running || process.asleepAtMs !== undefined) return;
    const { life } = process;
    process.pausedUntilMs = Math.max(process.pausedUntilMs, world.nowMs + random.unit() ** 2 * 5 * LEASE_MS);
    const wake = () => {
      if (process.life === life && world.nowMs >= process.pausedUntilMs) world.wake(process);
    };
    world.agenda.add(process.pausedUntilMs, { happen: wake });
  });
  sometimes(faults.crashes, () => {
    const all = faults.careless && random.unit() < 0.2;
    for (const process of all ? processes : [(random.unit() < 0.3 && world.leading()) || one()]) {
      if (!process.running) continue;
      const losesDisk = random.unit() < faults.lostDisks && !world.divides(process);
      if (!world.mayForget(process, losesDisk)) {
        if (!faults.careless) continue;
        world.lossy = true;
      }
      world.crash(process, losesDisk);
      world.after(random.unit() * 3 * LEASE_MS, () => {
        if (!process.running) world.start(process);
      });
    }
  });
  sometimes(faults.suspensions, () => {
    const process = (random.unit() < 0.5 && world.leading()) || one();
    world.sleep(process, random.unit() ** 2 * 8 * LEASE_MS);
  });
  const minority = Math.ceil(faults.voters / 2) - 1;
  sometimes(minority > 0 ? faults.jumps : 0, () => {
    world.jump(processes[random.below(minority)] as Process, (random.unit() - 0.5) * 2 * HOUR_MS);
  });
  if (faults.deployment) world.after(3 * LEASE_MS + random.unit() * LEASE_MS, () => deploy(world, [...processes]));
  sometimes(faults.resignations, () => {
    const process = world.leading();
    if (process) world.input(process, { type: 'resign' });
  });
  sometimes(faults.whims, () => {
    const process = one();
    world.input(process, { type: 'eligible', eligible: !process.replica.eligible });
  });
  sometimes(faults.changes, () => {
    const process = world.leading();
    if (!process) return;
    const names = random.sample(
      processes.map(({ name }) => name),
      1 + random.below(processes.length),
    );
    // A voter with storage assumes that all voters have it.
    const strangers = names.some((name) => !world.names.includes(name));
    if (strangers && new Set(processes.map(({ durable }) => durable)).size > 1) return;
    // Initial non-voters are named in different ways at different times.
    const calls = (name: string) =>
      world.names.includes(name) || Math.floor(world.nowMs) % 2 === 0 ? name : aliasOf(name);
    world.input(process, { type: 'change-voters', names: names.map(calls), ref: -1 });
  });
  sometimes(faults.proposals, () => world.propose(random.unit() < 0.7 ? (world.leading() ?? one()) : one()));
}

/** Replaces these, one after the other. */
function deploy(world: World, processes: readonly Process[]): void {
  const [process, ...others] = processes;
  const { random, faults } = world;
  if (!process) return;
  const isClosed = faults.deployment === 'closed';
  const replace = () => {
    world.crash(process);
    // Mostly at once: the others have least time to let it in.
    world.after(random.unit() ** 3 * 1.5 * LEASE_MS, () => {
      world.start(process);
      world.after(isClosed ? random.unit() ** 3 * LEASE_MS : PACE_MS, () => deploy(world, others));
    });
  };
  if (isClosed) world.close(process, replace);
  else replace();
}

/** Ends all faults and measures the time until a leader accepts commands. */
async function heal(world: World): Promise<number> {
  const { processes, faults } = world;
  world.cut(new Map());
  Object.assign(faults, { loss: 0, duplicate: 0, late: 0, held: 0, haste: 1 });
  const fromMs = world.nowMs;
  for (const process of processes) {
    if (!process.running) world.start(process);
    world.wake(process);
    world.input(process, { type: 'eligible', eligible: true });
  }
  const before = world.successes;
  const operate = () => {
    if (world.successes > before || world.recovered) return;
    if (world.needsOperator) world.recover();
    else world.after(5 * LEASE_MS, operate);
  };
  world.after(5 * LEASE_MS, operate);
  const healed = await world.run(fromMs + HEALED_MS, () => {
    const leader = world.successes === before ? world.leading() : undefined;
    if (leader && [...world.proposals.values()].at(-1) !== 'open') world.propose(leader);
    return world.successes > before;
  });
  if (!healed) world.fail('nobody leads though all is well');
  for (const [command, state] of world.proposals) {
    const wrong = state !== 'ok' && state !== 'lost' && state !== 'open' && world.appliedCommands.has(command);
    if (wrong) world.fail(`command ${command} was refused (${state}) and applied`);
  }
  return world.nowMs - fromMs;
}
