/** Message ids stay unique while another member's clock holds the hybrid clock ahead. */
import { expect, test } from 'vitest';
import { Hlc } from '../../src/base/hlc.js';
import type { Core } from '../../src/protocol/member.js';
import { Random } from '../../src/protocol/random.js';
import { createSimulation } from '../../src/testing/index.js';
import { upTo } from '../support/sim/cluster.js';
import { seeded } from '../support/sim/seeded.js';

test('a followed time advances until the wall clock overtakes it', () => {
  const hlc = new Hlc(Date.UTC(2026, 0, 1));
  const ahead = hlc.physical(15_000);
  hlc.follow(ahead, 0);
  // Learning it again does not set it back.
  hlc.follow(ahead, 1000);
  expect([hlc.now(1600), hlc.now(20_000)]).toEqual([hlc.physical(15_100), hlc.physical(20_000)]);
});

test('a corrected clock follows no earlier time', () => {
  const hlc = new Hlc(Date.UTC(2026, 0, 1));
  hlc.follow(hlc.now(0), 0);
  hlc.set(hlc.epochMs - 3_600_000, 0);
  expect(hlc.aheadMs(hlc.now(1000), 1000)).toBeCloseTo(0);
});

seeded()('a restart beside a fast clock loses no message', 10, (seed) => {
  const random = new Random(seed);
  const [receiver, sender] = [0, 1];
  const sim = createSimulation({ seed, members: 2 });
  sim.addMember({ clockAheadMs: 8000 + random.below(40_000) });
  sim.joinAll();
  let sent = 0;
  for (let life = 0; life < 3; life++) {
    sim.run(200 + random.below(500));
    for (let count = 1 + random.below(4); count > 0; count--) {
      sim.send(sender, receiver, sent++);
      sim.broadcast(sender, sent++);
      sim.run(random.below(20));
    }
    sim.run(500);
    sim.restart(sender);
    sim.join(sender, receiver);
  }
  sim.run(10_000);
  const received = sim.deliveries.filter(({ to }) => to === receiver).map(({ data }) => data as number);
  expect(received.sort((a, b) => a - b)).toEqual(upTo(sent));
});

test.each([
  ['the fast member', 2],
  ['another member', 0],
])('a successor that joins through %s continues above its predecessor', (_, seed) => {
  const sim = createSimulation({ seed: 1, members: 2 });
  sim.addMember({ clockAheadMs: 30_000 });
  sim.joinAll();
  sim.run(5000);
  const before = sim.at(1).core.mint();
  sim.restart(1);
  sim.run(300);
  sim.join(1, seed);
  sim.run(50);
  expect(sim.at(1).core.mint()).toBeGreaterThan(before);
});

test('a member follows its own new incarnation', () => {
  const sim = createSimulation({ seed: 1, members: 2 });
  sim.joinAll();
  sim.run(5000);
  const core = sim.at(0).core as Core;
  core.members.renewSelf('alive');
  expect(core.hlc.followed(core.nowMs)).toBe(core.self.incarnation);
});
