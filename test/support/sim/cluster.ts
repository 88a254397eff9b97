/** Builds simulated clusters, with or without gateways and leaves, and inspects them. */
import {
  createSimulation,
  type NetworkOptions,
  type SimulatedGatewayOptions,
  type Simulation,
  type SimulationOptions,
} from '../../../src/testing/index.js';

/**
 * Members that have joined the first one, and all see each other.
 * @param network - the network conditions after the join.
 */
export function joined(
  seed: number,
  members: number,
  network: NetworkOptions = {},
  options: Partial<SimulationOptions> = {},
): Simulation {
  const sim = createSimulation({ seed, members, ...options });
  sim.joinAll();
  until(sim, () => sim.converged(), 10_000);
  sim.network.change(network);
  return sim;
}

/** Members that have known each other from the start, for a while. */
export function connected(seed: number, members: number, options: Partial<SimulationOptions> = {}, forMs = 2000) {
  const sim = createSimulation({ seed, members, ...options });
  sim.connectAll();
  sim.run(forMs);
  return sim;
}

/** The ping interval of a gateway that sets none. */
export const PING_MS = 5000;

interface World {
  sim: Simulation;
  leaves: number[];
}

/**
 * Some members, the first of them gateways, and leaves that are attached to them in turn; all see each other.
 * @param gateways - how many of the members are gateways.
 * @param ageMs - how long the members run before the leaves start.
 */
export function world(
  seed: number,
  { members = 4, gateways = 2, leaves = 1, ageMs = 0 } = {},
  options: SimulatedGatewayOptions = {},
): World {
  const sim = createSimulation({ seed, members });
  const all = Array.from({ length: gateways }, (_, i) => i);
  for (const gateway of all) sim.gateway(gateway, options);
  sim.joinAll();
  until(sim, () => sim.converged(), 10_000);
  if (ageMs > 0) sim.run(ageMs);
  const ids = Array.from({ length: leaves }, (_, i) =>
    sim.addLeaf({ gateways: [...all.slice(i % gateways), ...all.slice(0, i % gateways)] }),
  );
  until(sim, () => sim.converged(), 10_000);
  return { sim, leaves: ids };
}

/** Sets the delay between a leaf and some gateways, in both directions. */
export function far(sim: Simulation, leaf: number, gateways: readonly number[], delayMs: number): void {
  for (const gateway of gateways) {
    sim.network.link(leaf, gateway, { delayMs });
    sim.network.link(gateway, leaf, { delayMs });
  }
}

/** Whether all other running members see a member in this state. */
export function allSee(sim: Simulation, about: number, state: string): boolean {
  return sim.running().every((i) => i === about || sim.state(i, about) === state);
}

/** The numbers from `start` to before `end`. */
export function upTo(end: number, start = 0): number[] {
  return Array.from({ length: end - start }, (_, i) => start + i);
}

/** Advances time until the condition is true, or throws. @param what - names the case in the error. */
export function until(sim: Simulation, condition: () => boolean, maxMs: number, what: unknown = condition): void {
  if (!sim.runUntil(condition, maxMs)) throw new Error(`not within ${maxMs} ms: ${what}`);
}

/** The state changes that other members have seen for a member since `sinceMs`, in order, as `at state`. */
export function seen(sim: Simulation, about: number, sinceMs = 0): string[] {
  return sim.events
    .filter((e) => e.kind === 'state' && e.about === about && e.at !== about && e.atMs >= sinceMs)
    .map(({ at, state }) => `${at} ${state}`);
}

/** The active members as one member sees them, itself included, in the order of their numbers. */
export function activeView(sim: Simulation, member: number): unknown[] {
  return sim
    .view(member)
    .filter(({ state }) => state === 'alive' || state === 'suspect')
    .sort((a, b) => (a.id < b.id ? -1 : 1))
    .map(({ id, address, state, tags, metadata }) => ({ id, address, state, tags, metadata }));
}
