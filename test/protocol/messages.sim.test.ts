/** Direct messages and requests over good and bad networks. `test/cluster/messaging/messages.test.ts` tests the application's view. */
import { expect } from 'vitest';
import { createSimulation } from '../../src/testing/index.js';
import { joined, upTo } from '../support/sim/cluster.js';
import { seeded } from '../support/sim/seeded.js';

const test = seeded();

test('finished and cancelled requests leave no timers behind', 1, (seed) => {
  const sim = joined(seed, 2);
  const { core } = sim.at(0);
  const timeoutMs = 3_600_000;
  const asked = upTo(100).map((i) => sim.request(0, 1, i, { timeoutMs }));
  for (const one of asked.slice(50)) one.cancel();
  sim.run(100);
  expect(asked.filter(({ value }) => value !== undefined)).toHaveLength(50);
  const due: number[] = [];
  for (let atMs = core.timers.nextMs; core.timers.takeDue(atMs); atMs = core.timers.nextMs) due.push(atMs);
  expect(due.filter((atMs) => atMs >= timeoutMs)).toEqual([]);
});

test('messages and responses arrive once despite network faults', 2, (seed) => {
  const sim = joined(seed, 3, { duplicate: 1, reorder: 0.5 });
  for (const i of upTo(100)) sim.send(1, 2, i, { reliable: i >= 50 });
  sim.run(1000);
  const arrived = sim.deliveries.map(({ data }) => Number(data));
  expect([...arrived].sort((a, b) => a - b)).toEqual(upTo(100));
  expect(sim.deliveries.every(({ direct, from, to }) => direct && from === 1 && to === 2)).toBe(true);
  // Reliable messages also arrive in order.
  expect(arrived.filter((i) => i >= 50)).toEqual(upTo(100, 50));
  sim.network.change({ loss: 0.2 });
  const asked = upTo(50).map((i) => sim.request(0, 1 + (i % 2), { question: i }));
  sim.run(10_000);
  expect(asked.map(({ value }) => value)).toEqual(upTo(50).map((i) => ({ question: i })));
});

test("accepts only the target's response to an open request", 1, (seed) => {
  const sim = createSimulation({ seed });
  sim.addMember();
  sim.addMember({ answer: () => undefined });
  sim.addMember();
  sim.joinAll();
  sim.run(1000);
  const outcome = sim.request(0, 1, 'hello', { timeoutMs: 1000 });
  const payload = sim.wire.env.codec.encode('lie');
  // A message id is a timestamp, so try every possible one.
  const nowUs = BigInt(Math.floor((Date.UTC(2026, 0, 1) - 1_735_689_600_000 + sim.nowMs) * 1000));
  const reply = (from: number) => {
    for (let counter = 0n; counter < 1024n; counter++) {
      const messageId = (nowUs << 10n) | counter;
      sim.inject(0, { type: 'reply', from: sim.id(from), to: sim.id(0), messageId, status: 'ok', payload });
    }
  };
  reply(2);
  expect(outcome.settled).toBe(false);
  expect(sim.stats(0).repliesNobodyAskedFor).toBe(1024);
  reply(1);
  expect(outcome.value).toBe('lie');
});
