/** Seeded runs of automatic voters, which an operator recovers. */
import { expect, test } from 'vitest';
import { RECOVERY_SKEW_MS } from '../../../src/modules/quorum/clock.js';
import { tries } from '../../support/effort.js';
import { found, pass, type Scenario, settle, some, start, testScenarios, until, worldOf } from './replicas-steps.js';
import { LEASE_MS, type Pod, ReplicasWorld } from './replicas-world.js';

/** Graceful changes keep the one quorum, and nobody has anything to warn of. */
function expectGraceful(world: ReplicasWorld): void {
  const warnings = world.logs.filter((line) => !line.startsWith('info') && !line.includes('founded yet'));
  if (world.roots.size !== 1 || warnings.length > 0) world.stage.broken(`${world.roots.size} quorums; ${warnings}`);
}

/** Ends all faults. An operator recovers the quorum if a pod asks for that. */
async function heal(world: ReplicasWorld): Promise<void> {
  world.loss = world.late = world.lookupsFail = 0;
  for (const pod of world.pods) pod.side = pod.pausedUntilMs = 0;
  start(world, Math.max(0, world.expect - world.live.length));
  await until(world, 'a leader', 40, () => {
    if (world.live.some(({ pilot }) => pilot?.problem?.includes('recover('))) world.recover();
    return world.leader !== undefined && world.pods.every(({ running, leaving }) => !running || !leaving);
  });
}

const SCENARIOS: Record<string, Scenario> = {
  'pods that start together on a bad network found one quorum': async (world) => {
    const { random } = world.stage;
    Object.assign(world, { loss: random.unit() * 0.2, late: random.unit() * 0.1, lookupsFail: random.unit() * 0.3 });
    if (random.unit() < 0.5) world.slowMs = 0;
    for (let n = world.expect + random.below(5); n > 0; n--) {
      world.start(random.unit() < 0.1 ? 1 : 0);
      await pass(world, (random.unit() ** 4 * world.slowMs) / LEASE_MS);
    }
    await pass(world, 3 * random.unit());
    await heal(world);
    await settle(world, 20);
    if (world.roots.size !== 1) world.stage.broken('a second quorum');
  },
  'scaling keeps the quorum, also when most pods leave at once': async (world) => {
    const { random } = world.stage;
    await found(world);
    for (let step = 0; step < 3; step++) {
      const more = 1 + random.below(7) - world.live.length;
      start(world, Math.max(0, more));
      for (const pod of some(world, Math.max(0, -more)))
        world.stage.in(random.unit() ** 4 * 200, () => world.leave(pod));
      await pass(world, 0.25);
      // New pods vote after five leases. Those of the previous step may still be new, if no seat was free then.
      const youngestMs = Math.min(...world.live.map(({ ranMs }) => world.stage.nowMs - ranMs[0]));
      await settle(world, 5 + Math.max(0, 5 - youngestMs / LEASE_MS));
    }
    expectGraceful(world);
  },
  'a rolling deployment keeps the quorum': async (world) => {
    const { random } = world.stage;
    await found(world);
    const old = some(world, world.live.length);
    while (old.length > 0) {
      const batch = old.splice(0, 1 + random.below(old.length));
      const fresh = start(world, batch.length);
      await until(world, 'new pods are ready', 2, () =>
        fresh.every((pod) => pod.pilot && pod.listedMs[0] < world.stage.nowMs),
      );
      for (const pod of batch) world.leave(pod);
    }
    await settle(world, 10);
    expectGraceful(world);
  },
  'pods that start while all others leave need no operator': async (world) => {
    await found(world);
    for (const pod of world.live) world.leave(pod);
    await pass(world, 2 * world.stage.random.unit() ** 3);
    start(world, world.expect);
    await settle(world, 15);
  },
  'crashed voters are replaced while a majority is left': async (world) => {
    await found(world, 3);
    for (let round = 0; round < 2 && world.live.length >= 3; round++) {
      const others = some(world, world.live.length >= 5 ? 1 : 0);
      for (const pod of new Set([world.leader as Pod, ...others])) world.stop(pod);
      start(world, world.stage.random.below(3));
      await settle(world, 25);
    }
    if (world.logs.some((line) => line.startsWith('error'))) world.stage.broken(world.logs.join('\n'));
  },
  'a lost majority grants nothing until it is recovered': async (world) => {
    const { random } = world.stage;
    world.skewMs = RECOVERY_SKEW_MS - 1;
    await found(world, 2);
    for (let round = 1 + random.below(2); round > 0; round--) {
      await pass(world, 2 * random.unit());
      const voters = world.live.filter(({ name }) => world.leader?.pilot?.voters.includes(name));
      const count = Math.min(world.live.length - 1, Math.ceil(voters.length / 2) + random.below(3));
      for (const pod of random.sample(voters, count)) world.stop(pod);
      start(world, 1 + random.below(2));
      await pass(world, 1.2);
      const { leaderships } = world;
      if (random.unit() < 0.5)
        await until(world, 'every pod names the way out', 12, () =>
          world.live.every(({ pilot }) => pilot?.problem?.includes('recover(')),
        );
      if (world.leader || world.leaderships > leaderships) world.stage.broken('a minority leads');
      await until(world, 'a pod knows the quorum', 5, () => world.live.every(({ origin }) => origin));
      world.recover();
      await settle(world, 10);
    }
    if (world.roots.size !== 1) world.stage.broken('a second quorum');
  },
  'partitions, pauses, crashes and leaves never make two leaders': async (world) => {
    const { random } = world.stage;
    await found(world);
    Object.assign(world, { loss: random.unit() ** 2 * 0.3, late: random.unit() ** 2 * 0.2 });
    for (let step = 0; step < 10; step++) {
      const [pod = world.start()] = random.unit() < 0.4 && world.leader ? [world.leader] : some(world, 1);
      const sides = 1 + random.below(2);
      const faults = [
        () => world.live.length < 7 && world.start(random.below(sides)),
        () => world.live.length > 1 && world.leave(pod),
        () => world.live.length > 1 && world.stop(pod),
        () => Object.assign(pod, { pausedUntilMs: world.stage.nowMs + random.unit() * 4 * LEASE_MS }),
        () => world.pods.map((one) => Object.assign(one, { side: random.below(sides) })),
      ];
      faults[random.below(faults.length)]?.();
      await pass(world, 3 * random.unit() ** 2);
    }
    await heal(world);
  },
  'of two quorums that meet, one stops and tokens grow': async (world) => {
    world.isSafe = false;
    world.splitsDns = true;
    for (const side of [0, 1]) {
      const pods = start(world, world.expect + world.stage.random.below(2), side);
      await until(world, 'a leader on each side', 20, () => pods.some((pod) => world.leads(pod)));
    }
    await pass(world, 1);
    const { token } = world.latest;
    world.splitsDns = false;
    for (const pod of world.pods) pod.side = 0;
    await settle(world, 15);
    await until(world, 'a higher token', 8, () => (world.leader?.replica?.term ?? 0) > token);
    for (const text of ['This one stops', 'The other one stops'])
      if (!world.logs.some((line) => line.startsWith('error') && line.includes(text)))
        world.stage.broken(`no "${text}"`);
  },
};

test.each([
  [947, 'scaling keeps the quorum, also when most pods leave at once'],
  [684698732, 'scaling keeps the quorum, also when most pods leave at once'],
  [1404, 'crashed voters are replaced while a majority is left'],
])('seed %i: %s', (seed, name) => (SCENARIOS[name] as Scenario)(worldOf(seed)));

/** An older quorum and a newer one with one voter, at the moment when the older one notices the other. */
async function meeting({ seed = 1, voters = 1, pauseMs = 0, aheadMs = 0 }) {
  const world = Object.assign(new ReplicasWorld(seed, 1), { isSafe: false, splitsDns: true });
  const older = start(world, voters, 0);
  await settle(world, 40);
  const rival = Object.assign(world.start(1), { skewMs: aheadMs });
  await until(world, 'a second leader', 20, () => world.leads(rival));
  const { token } = world.latest;
  for (const pod of older) pod.pausedUntilMs = world.stage.nowMs + pauseMs;
  rival.side = 0;
  const hasMet = () => world.logs.some((line) => line.includes('The other one stops'));
  for (let ms = 0; ms < 10 * LEASE_MS && !hasMet(); ms++) await pass(world, 1 / LEASE_MS);
  return { world, rival, token };
}

test.each([{}, { pauseMs: 2 * LEASE_MS }, { aheadMs: 2 * RECOVERY_SKEW_MS }, { voters: 3 }])(
  'the next token exceeds those of a crashed rival: %j',
  async (setup) => {
    const { world, rival, token } = await meeting(setup);
    const { leaderships } = world;
    world.stop(rival);
    await pass(world, 5);
    // Lock tokens count up from the rival's term.
    expect(world.leader?.replica?.term).toBeGreaterThan(token + 1000);
    if (setup.pauseMs) expect(world.leaderships).toBe(leaderships + 1);
  },
);

test('a rival stops without waiting for the next poll', async () => {
  for (let seed = 1; seed <= 30; seed++) {
    const { world, rival, token } = await meeting({ seed, voters: 3 });
    await pass(world, 0.2);
    expect(world.leads(rival), `seed ${seed}`).toBe(false);
    expect(world.leader?.replica?.term).toBeGreaterThan(token);
  }
});

testScenarios(SCENARIOS, tries(400, 160));
