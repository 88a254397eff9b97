/**
 * Random faults of gateways and leaf connections. No member ever declares a running leaf dead while it can reach a
 * running gateway, unless a cut has lost its ack. Every member has one row for it, and all member lists converge.
 */
import { expect, vi } from 'vitest';
import { Random } from '../../../src/protocol/random.js';
import type { Simulation } from '../../../src/testing/index.js';
import { activeView, until, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded(8);

const GATEWAYS = 3;
const MEMBERS = 6;
const LEAVES = 6;
const JITTER_MS = 20;

/** Starts a temporary fault, and returns the function that ends it. */
type Fault = (sim: Simulation, random: Random, leaves: readonly number[]) => () => void;

const nothing = () => {};
const oneOf = <T>(random: Random, items: readonly T[]): T => items[random.below(items.length)] as T;
const rejoin = (sim: Simulation, gateway: number) => {
  sim.restart(gateway);
  sim.join(gateway, MEMBERS - 1);
};

/** Pauses a gateway. It resumes with stale state about its leaves. */
const pause: Fault = (sim, random) => {
  const gateway = random.below(GATEWAYS);
  sim.suspend(gateway, 500 + random.below(10_000));
  return nothing;
};

/** Applied one at a time, so that some gateway is always healthy. */
const GATEWAY_FAULTS: readonly Fault[] = [
  (sim, random) => {
    const gateway = random.below(GATEWAYS);
    sim.crash(gateway, oneOf(random, ['killed', 'silent']));
    return () => rejoin(sim, gateway);
  },
  (sim, random) => {
    const gateway = random.below(GATEWAYS);
    sim.leave(gateway);
    return () => rejoin(sim, gateway);
  },
  (sim, random) => {
    rejoin(sim, random.below(GATEWAYS));
    return nothing;
  },
  (sim, random) => {
    const gateway = random.below(GATEWAYS);
    sim.closeGateway(gateway);
    return () => sim.gateway(gateway);
  },
  pause,
  (sim, random, leaves) => {
    const gateway = random.below(GATEWAYS);
    for (const leaf of leaves) if (random.below(2)) sim.cut(leaf, gateway);
    return () => sim.heal();
  },
];

/** Several of these may overlap. */
const LEAF_FAULTS: readonly Fault[] = [
  (sim, random, leaves) => {
    sim.disconnect(oneOf(random, leaves));
    return nothing;
  },
  (sim, random, leaves) => {
    sim.suspend(oneOf(random, leaves), random.below(700));
    return nothing;
  },
  (sim, random, leaves) => {
    const leaf = oneOf(random, leaves);
    sim.page(leaf, oneOf(random, ['hidden', 'visible']));
    return () => sim.page(leaf, 'visible');
  },
  (sim, random, leaves) => {
    const leaf = oneOf(random, leaves);
    sim.narrow(leaf, 2000);
    return () => sim.narrow(leaf, Number.POSITIVE_INFINITY);
  },
  (sim, random, leaves) => {
    sim.setMetadata(oneOf(random, leaves), { n: random.below(1000) });
    return nothing;
  },
];

/**
 * When a leaf has moved after a cut that fell between a ping and its ack. The gateway has then counted one more ping
 * interval of silence than the leaf, and cannot tell it from a sleeping computer.
 */
function backAfterLostAck(sim: Simulation, leaf: number, cutMs: number): number | undefined {
  const resumed = sim.at(leaf).log.find(({ message, fields }) => {
    const lastPacketMs = Number(fields?.atMs) - Number(fields?.awayMs);
    return message === 'resumed' && lastPacketMs >= cutMs && lastPacketMs <= cutMs + JITTER_MS + 1;
  });
  return resumed && Number(resumed.fields?.atMs);
}

test('no running leaf is declared dead under random faults', 8, (seed) => {
  const { sim, leaves } = world(seed, { members: MEMBERS, gateways: GATEWAYS, leaves: LEAVES });
  const random = new Random(seed);
  sim.network.change({ jitterMs: JITTER_MS, loss: 0.02 });
  // A page in the back-forward cache dies, and the others need a moment to learn that it is back.
  const absences: { leaf: number; fromMs: number; untilMs: number }[] = [];
  const sleep: Fault = () => {
    const [leaf, fromMs] = [oneOf(random, leaves), sim.nowMs];
    sim.page(leaf, 'asleep');
    return () => {
      sim.page(leaf, 'visible');
      absences.push({ leaf, fromMs, untilMs: sim.nowMs + 5000 });
    };
  };
  const cuts: { leaf: number; fromMs: number }[] = [];
  const cut = sim.cut.bind(sim);
  vi.spyOn(sim, 'cut').mockImplementation((leaf, gateway) => {
    if (sim.gatewayOf(leaf) === gateway) cuts.push({ leaf, fromMs: sim.nowMs });
    cut(leaf, gateway);
  });
  for (let round = 0; round < 8; round++) {
    const gatewayFault = oneOf(random, GATEWAY_FAULTS);
    const leafFaults = gatewayFault === pause ? [...LEAF_FAULTS, sleep, sleep] : LEAF_FAULTS;
    const endGateway = gatewayFault(sim, random, leaves);
    const endLeaves: (() => void)[] = [];
    for (let i = random.below(6); i > 0; i--) {
      sim.run(random.below(3000));
      endLeaves.push(oneOf(random, leafFaults)(sim, random, leaves));
    }
    sim.run(random.below(30_000));
    for (const end of endLeaves) end();
    endGateway();
    sim.run(5000 + random.below(20_000));
  }
  for (const { leaf, fromMs } of cuts) {
    const untilMs = backAfterLostAck(sim, leaf, fromMs);
    // The gateway waits 8.5 s from the previous ack, which is 5 s old, and the leaf moves after 8.5 s.
    if (untilMs) absences.push({ leaf, fromMs: fromMs + 3000, untilMs: Math.min(untilMs, fromMs + 10_000) });
  }
  const dead = sim.events
    .filter((e) => leaves.includes(e.about) && e.state === 'dead')
    .filter(
      (e) => !absences.some(({ leaf, fromMs, untilMs }) => e.about === leaf && e.atMs > fromMs && e.atMs < untilMs),
    );
  expect(dead.map(({ atMs, at, about }) => `${Math.round(atMs)} ms: ${about} at ${at}`)).toEqual([]);
  until(sim, () => sim.converged(), 60_000);
  sim.run(60_000);
  expect(sim.running()).toHaveLength(MEMBERS + LEAVES);
  for (const member of sim.running()) {
    expect(activeView(sim, member)).toEqual(activeView(sim, MEMBERS - 1));
    expect(activeView(sim, member)).toHaveLength(MEMBERS + LEAVES);
  }
  const heard = sim.deliveries.length;
  for (const leaf of leaves) sim.broadcast(leaf, 'well');
  sim.run(2000);
  expect(sim.deliveries.length - heard).toBe(LEAVES * (MEMBERS + LEAVES - 1));
});
