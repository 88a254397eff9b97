/** Seeded deployments of automatic voters that must need no operator. The world checks safety after every input. */
import { RECOVERY_SKEW_MS } from '../../../src/modules/quorum/clock.js';
import { tries } from '../../support/effort.js';
import { pass, type Scenario, settle, some, start, testScenarios, until } from './replicas-steps.js';
import { LEASE_MS, type Pod, type ReplicasWorld } from './replicas-world.js';

/** Leaves exactly so many established voters. */
async function establish(world: ReplicasWorld, count: number): Promise<void> {
  start(world, Math.max(count, world.expect));
  await settle(world, 20);
  for (const pod of some(world, world.live.length - count)) world.leave(pod);
  await settle(world);
  await pass(world, 6);
}

const led = (world: ReplicasWorld, leases: number) =>
  until(world, 'a leader', leases, () => world.leader !== undefined);

async function chaos(world: ReplicasWorld): Promise<void> {
  const { random } = world.stage;
  Object.assign(world, { loss: random.unit() ** 3 * 0.3, late: random.unit() ** 3 * 0.2 });
  for (let step = 0; step < 12; step++) {
    const [pod = world.start()] = random.unit() < 0.4 && world.leader ? [world.leader] : some(world, 1);
    const sides = 1 + random.below(2);
    const isSpare = world.live.length > 1;
    const faults = [
      () => world.live.length < 6 && world.start(random.below(sides)),
      () => isSpare && world.leave(pod),
      () => isSpare && world.quit(pod),
      () => isSpare && world.stop(pod),
      () => isSpare && world.restart(pod),
      () => isSpare && world.restart(pod),
      () => Object.assign(pod, { pausedUntilMs: world.stage.nowMs + random.unit() * 15 * LEASE_MS }),
      () => world.pods.map((one) => Object.assign(one, { side: random.below(sides) })),
    ];
    faults[random.below(faults.length)]?.();
    await pass(world, 10 * random.unit() ** 3);
  }
  world.loss = world.late = 0;
  for (const pod of world.pods) pod.side = pod.pausedUntilMs = 0;
  start(world, Math.max(0, world.expect - world.live.length));
}

const SCENARIOS: Record<string, Scenario> = {
  'one of three crashes again and again': async (world) => {
    const { random } = world.stage;
    await establish(world, 3);
    let [pod] = some(world, 1) as [Pod];
    for (let crashes = 0; crashes < 5; crashes++) {
      world.stop(pod);
      await pass(world, 4 * random.unit() ** 2);
      pod = random.unit() < 0.5 ? world.start() : world.start(0, pod.address);
      await pass(world, 8 * random.unit() ** 2);
    }
    world.stop(pod);
    await pass(world, 1.2);
    await led(world, 5);
  },
  'one of three crashes just before another leaves': async (world) => {
    const { random } = world.stage;
    await establish(world, 3);
    const [crashing, leaving] = some(world, 2) as [Pod, Pod];
    start(world, random.below(2));
    world.stop(crashing);
    await pass(world, 3 * random.unit() ** 2);
    world.drain(leaving);
    world.leave(leaving);
    await until(world, 'the leave', 6, () => !leaving.running);
    await pass(world, 1.2);
    await led(world, 5);
  },
  'one of three crashes during a fast rolling update': async (world) => {
    const { random } = world.stage;
    await establish(world, 3);
    for (const old of some(world, 1 + random.below(3))) {
      world.start();
      await pass(world, 1.5 + random.unit());
      world.drain(old);
      world.leave(old);
    }
    await pass(world, 0.5 + 6 * random.unit());
    world.stop(some(world, 1)[0] as Pod);
    await pass(world, 1.2);
    await led(world, 5);
  },
  'a release that crashes at its start changes no leader': async (world) => {
    const { random } = world.stage;
    await establish(world, 1 + random.below(4));
    const { leaderships } = world;
    for (let attempt = 0; attempt < 3; attempt++) {
      const bad = start(world, 1 + random.below(4));
      await pass(world, 4.4 * random.unit());
      for (const pod of bad) world.stop(pod);
      await pass(world, 3 * random.unit());
    }
    await pass(world, 2);
    if (!world.leader || world.leaderships !== leaderships) world.stage.broken('the leader has changed');
  },
  'new pods that have caused a recovery do not get their seats back': async (world) => {
    world.recovery = 'default';
    await establish(world, 3);
    const old = some(world, 2);
    let bad = start(world, 2);
    await pass(world, 1.5);
    for (const pod of old) world.leave(pod);
    await pass(world, 1);
    while (world.recoveries === 0 && world.stage.nowMs < 60 * LEASE_MS) {
      for (const pod of bad) world.stop(pod);
      await pass(world, 2);
      bad = bad.map(({ address }) => world.start(0, address));
      await pass(world, 3);
    }
    await pass(world, 1);
    for (const pod of bad) world.stop(pod);
    await led(world, 10);
  },
  'pods that are killed while they drain do no harm': async (world) => {
    await establish(world, 1 + world.stage.random.below(3));
    const old = world.live;
    world.start();
    await pass(world, 2);
    for (const pod of old) world.drain(pod);
    await pass(world, 1);
    for (const pod of old) world.stop(pod);
    await pass(world, 1.2);
    await led(world, 1);
  },
  'a voter that is long gone prevents no later recovery': async (world) => {
    world.recovery = 'default';
    await establish(world, 3);
    world.stop(some(world, 1)[0] as Pod);
    await pass(world, 75);
    world.restart(some(world, 1)[0] as Pod);
    await pass(world, 1.2);
    await led(world, 20);
  },
  'pods that restart in place recover by default': async (world) => {
    const { random } = world.stage;
    Object.assign(world, { recovery: 'default', skewMs: RECOVERY_SKEW_MS - 1 });
    await establish(world, 2 + random.below(3));
    // If all restart at once, they found a new quorum, whose tokens need equal clocks.
    for (const pod of some(world, world.live.length - 1)) {
      random.unit() < 0.3 ? world.quit(pod) : world.restart(pod);
      await pass(world, random.unit() ** 2);
    }
    await pass(world, 1.2);
    await led(world, 20);
  },
  'random faults with autoRecover and lagging DNS need nobody': async (world) => {
    Object.assign(world, { recovery: 'autoRecover', dnsLagMs: world.stage.random.unit() ** 2 * 10_000 });
    await establish(world, 2 + world.stage.random.below(3));
    await chaos(world);
    await pass(world, 1.2);
    await led(world, 60);
  },
  'random faults are safe when DNS omits unreachable pods': async (world) => {
    world.recovery = 'default';
    await establish(world, 2 + world.stage.random.below(3));
    // A pod that knows no quorum stays with the old ones, or it would found another.
    const [known] = world.live as [Pod];
    Object.assign(known, { leaving: true });
    world.isUnready = (pod) => pod !== known && (pod.side !== known.side || pod.pausedUntilMs > world.stage.nowMs);
    await chaos(world);
    await pass(world, 15);
  },
  'a rollout that lowers the lease has one leader': async (world) => {
    world.leaseMs = 4 * LEASE_MS;
    start(world, world.expect);
    await led(world, 20);
    const old = world.leader as Pod;
    world.leaseMs = LEASE_MS;
    start(world, 4);
    await settle(world, 30);
    old.side = 1;
    await until(world, 'another leader', 25, () => (world.leader ?? old) !== old);
  },
};

testScenarios(SCENARIOS, tries(360, 90));
