/** A connection that was used during an outage stays silent long afterwards. Members replace it instead of waiting. */
import { expect } from 'vitest';
import type { Simulation } from '../../../src/testing/index.js';
import { some, tries } from '../../support/effort.js';
import { connected, until, upTo } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

/** Members that use their connections all the time, as applications do. */
function talking(seed: number, members: number): Simulation {
  const sim = connected(seed, members, { record: false }, 3000);
  const talk = () => {
    for (const member of sim.running()) sim.send(member, (member + 1) % members, 'hello');
    sim.transport.at(500, talk);
  };
  talk();
  sim.run(3000);
  return sim;
}

// Each case is a test of its own, because together they would come close to the timeout on a busy host.
for (const members of some([3, 8, 100], 2)) {
  for (const lastsMs of [10_000, 60_000, tries(600_000, 200_000)]) {
    // These cases take ten seconds of CPU, and a connection's silence does not depend on the cluster's size.
    if (members === 100 && lastsMs > 60_000) continue;
    for (const cutOff of new Set([1, Math.floor(members / 2)])) {
      const outage = `${cutOff} of ${members} for ${lastsMs / 1000} s`;
      test(`the cluster converges within 5 s after any outage: ${outage}`, 3, (seed) => {
        const sim = talking(seed, members);
        sim.partition([upTo(cutOff), upTo(members, cutOff)]);
        sim.run(lastsMs);
        sim.heal();
        until(sim, () => sim.converged(), 5000);
      });
    }
  }
}

test('requests succeed as soon as a partition has healed', 3, (seed) => {
  const members = upTo(8);
  for (const lastsMs of [10_000, 15_000, 20_000, 25_000, 30_000]) {
    const sim = connected(seed * lastsMs, members.length, { record: false }, 3000);
    const ask = () =>
      members.flatMap((member) =>
        members.filter((to) => to !== member).map((to) => sim.request(member, to, 'hello', { timeoutMs: 1000 })),
      );
    ask();
    sim.run(3000);
    sim.partition([members.slice(0, 4), members.slice(4)]);
    sim.run(lastsMs);
    sim.heal();
    until(sim, () => sim.converged(), 5000);
    const answers = ask();
    sim.run(1000);
    expect(answers.filter(({ settled, error }) => error || !settled)).toEqual([]);
  }
});

test('a request succeeds as soon as a suspicion is refuted', 1, () => {
  const sim = connected(1, 3, { record: false }, 3000);
  sim.request(0, 1, 'hello');
  sim.run(3000);
  sim.partition([[0, 2], [1]]);
  until(sim, () => sim.state(0, 1) === 'suspect', 5000);
  sim.run(300);
  sim.heal();
  until(sim, () => sim.state(0, 1) !== 'suspect', 5000);
  expect(sim.state(0, 1)).toBe('alive');
  const answer = sim.request(0, 1, 'hello');
  sim.run(50);
  expect([answer.settled, answer.error]).toEqual([true, undefined]);
});
