/** Which leaves get a gap when their gateway learns of a broadcast from before its join. */
import { expect } from 'vitest';
import type { Core } from '../../../src/protocol/member.js';
import { until, world } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

/** The leaf has moved to gateway 1. */
function start(seed: number, options: Parameters<typeof world>[2] = {}) {
  const { sim, leaves } = world(seed, { members: 3 }, options);
  const [leaf = 0] = leaves;
  sim.handOver(0);
  until(sim, () => sim.gatewayOf(leaf) === 1, 5000);
  const core = sim.at(1).core as Core;
  const addSender = (afterMs: number) => {
    sim.run(afterMs);
    const sender = sim.addMember();
    sim.join(sender, 1);
    sim.run(1000);
    return sender;
  };
  /** @returns the leaf's gaps so far. */
  const learn = (sender: number, messageId: bigint) => {
    core.schedule(0, () => core.broadcasts.noteSkipped([{ origin: sim.id(sender), messageId }]));
    sim.run(2000);
    return sim.losses.filter(({ at, kind }) => at === leaf && kind === 'gap').length;
  };
  return { sim, core, addSender, learn };
}

test('reports only skipped broadcasts, once for each return', 1, (seed) => {
  const { core, addSender, learn } = start(seed);
  const sender = addSender(6000);
  expect([0n, core.broadcasts.sinceId + 1n, 1n, 2n].map((id) => learn(sender, id))).toEqual([0, 0, 1, 1]);
});

test('ignores a sender that appeared during the join', 1, (seed) => {
  const { addSender, learn } = start(seed);
  expect(learn(addSender(100), 1n)).toBe(0);
});

test('does not report a hidden sender', 1, (seed) => {
  const { addSender, learn } = start(seed, { sees: (_, member) => member < 4 });
  expect(learn(addSender(6000), 1n)).toBe(0);
});

test('waits until the sender is alive', 1, (seed) => {
  const { sim, addSender, learn } = start(seed);
  const sender = addSender(6000);
  sim.crash(sender);
  sim.run(20_000);
  expect(learn(sender, 1n)).toBe(0);
  sim.restart(sender);
  sim.join(sender, 1);
  expect(learn(sender, 0n)).toBe(1);
});
