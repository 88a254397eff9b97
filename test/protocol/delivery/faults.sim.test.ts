/** Direct messages and requests in whole simulated clusters, with busy handlers, slow links and restarting proxies. */
import { expect } from 'vitest';
import { Random } from '../../../src/protocol/random.js';
import type { Simulation } from '../../../src/testing/index.js';
import { connected, until, upTo } from '../../support/sim/cluster.js';
import { seeded } from '../../support/sim/seeded.js';

const test = seeded();

const numbered = (n: number, bytes = 0) => ({ n, pad: new Uint8Array(bytes) });
const arrived = (sim: Simulation) => sim.deliveries.map(({ data }) => (data as { n: number }).n);

test('awaited sends slow down to a busy handler, and all arrive', 1, (seed) => {
  const sim = connected(seed, 2);
  sim.handlerTime(1, 1);
  for (const n of upTo(5000)) {
    const outcome = sim.send(0, 1, numbered(n));
    until(sim, () => outcome.settled, 5000);
  }
  expect(sim.deliveries.length).toBeGreaterThan(3500);
  sim.run(2000);
  expect(arrived(sim)).toEqual(upTo(5000));
});

test('sends of mixed sizes arrive in order', 2, (seed) => {
  const sim = connected(seed, 2, { network: { loss: 0.05, reorder: 0.3, jitterMs: 20 } });
  for (const n of upTo(200)) sim.send(0, 1, numbered(n, n % 3 === 0 ? 5000 : 10));
  sim.run(20_000);
  expect(arrived(sim)).toEqual(upTo(200));
});

test('messages and requests survive a restart of a proxy', 2, (seed) => {
  const sim = connected(seed, 2);
  const requests = upTo(200).map((n) => {
    if (n === 50) sim.restartProxy(1, 300);
    sim.send(0, 1, numbered(n));
    const request = sim.request(0, 1, n);
    sim.run(10);
    return request;
  });
  sim.run(1000);
  expect(arrived(sim)).toEqual(upTo(200));
  expect(requests.map(({ value }) => value)).toEqual(upTo(200));
  expect(sim.stats(1).requestsReceived).toBe(200);
});

test('a large message arrives at 128 kbit/s, and nobody dies', 2, (seed) => {
  const sim = connected(seed, 3);
  sim.network.throttle(1, 16_000);
  for (const n of [0, 1]) sim.send(0, 1, numbered(n, n === 0 ? 500_000 : 0));
  sim.run(30_000);
  expect(arrived(sim)).toEqual([]);
  sim.run(15_000);
  expect(arrived(sim)).toEqual([0, 1]);
  expect(sim.events.filter(({ state }) => state === 'dead')).toEqual([]);
});

test('a busy member on a slow link survives a transfer', 3, (seed) => {
  const sim = connected(seed, 8, {}, 6000);
  const random = new Random(seed);
  sim.network.throttle(1, 16_000);
  for (const n of upTo(25)) sim.send(0, 1, numbered(n, 30_000));
  for (const endMs = sim.nowMs + 90_000; sim.nowMs < endMs;) {
    const taskMs = 1 + random.below(450);
    sim.suspend(1, taskMs);
    sim.run(taskMs + 1);
  }
  expect(sim.events.filter(({ state }) => state === 'dead')).toEqual([]);
  expect(arrived(sim)).toEqual(upTo(25));
});

test('a first message arrives although it outlasts the history', 1, (seed) => {
  const sim = connected(seed, 2);
  sim.network.throttle(1, 16_000);
  const payload = sim.wire.env.codec.encode(numbered(0, 2_500_000));
  // Without `reliable`, as `cluster.send()` by default.
  sim.at(0).call((ref) => ({ type: 'send', to: sim.id(1), messageType: 128, payload, reliable: undefined, ref }));
  sim.run(220_000);
  expect(arrived(sim)).toEqual([0]);
});

test('each of 1,500 concurrent requests gets a response', 1, (seed) => {
  const sim = connected(seed, 2);
  sim.handlerTime(1, 1);
  const requests = upTo(1500).map((n) => sim.request(0, 1, n));
  sim.run(5000);
  for (const [n, { value, error }] of requests.entries()) expect([n, 'ERR_OVERLOADED']).toContain(error?.code ?? value);
});

test('a member with a long backlog stays alive', 1, (seed) => {
  const sim = connected(seed, 3);
  sim.handlerTime(1, 3);
  for (const n of upTo(3000)) sim.send(0, 1, numbered(n));
  sim.run(8000);
  expect(sim.deliveries.length).toBeLessThan(3000);
  sim.run(2000);
  expect(arrived(sim)).toEqual(upTo(3000));
  expect(sim.events).toEqual([]);
});

test('a paused receiver fills its buffer, and then the send queue', 1, (seed) => {
  const sim = connected(seed, 2, { limits: { sendQueueBytesMax: 100_000 }, network: { receiveBufferBytes: 50_000 } });
  sim.suspend(1, 1000);
  const sends = upTo(20).map((n) => {
    const outcome = sim.send(0, 1, numbered(n, 10_000), { reliable: false });
    sim.run(10);
    return outcome;
  });
  const states = sends.map(({ settled, error }) => error?.code ?? (settled ? 'accepted' : 'waiting'));
  expect([...new Set(states)]).toEqual(['accepted', 'waiting', 'ERR_OVERLOADED']);
  sim.run(1000);
  expect(arrived(sim)).toEqual(upTo(states.indexOf('ERR_OVERLOADED')));
});
