/**
 * One seed determines a whole run, so a refactoring must leave the run's fingerprint unchanged. After an intended change of behavior, `npx
 * vitest run test/protocol/trace.sim.test.ts -u` writes the new fingerprints, here and for the other runtimes.
 */
import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import type { Simulation } from '../../src/testing/index.js';
import { TRACE_SEED, traceOf } from '../support/contract/trace.js';
import { world } from '../support/sim/cluster.js';
import { mixed } from '../support/sim/mixed.js';

const LOSSY = { delayMs: 5, jitterMs: 30, loss: 0.05, duplicate: 0.05, reorder: 0.05, corrupt: 0.05 };

/** One hash each for the network traffic with its timing, the application's events, and the counters. */
function fingerprint(sim: Simulation): string {
  const hash = (value: unknown) =>
    createHash('sha256')
      .update(JSON.stringify(value, (_, part) => (typeof part === 'bigint' ? `${part}` : part)))
      .digest('hex')
      .slice(0, 8);
  const told = hash([sim.events, sim.deliveries]);
  return `frames ${sim.traceHash}, told ${told}, counters ${hash(sim.running().map((member) => sim.stats(member)))}`;
}

test('the cross-runtime trace: joins, failures, partitions and recovery', async () => {
  const file = `/** See \`trace.ts\`; written by \`npx vitest run test/protocol/trace.sim.test.ts -u\`. */\nexport const TRACE_HASH = '${traceOf(TRACE_SEED)}';\n`;
  await expect(file).toMatchFileSnapshot('../support/contract/trace-hash.ts');
});

test('a broadcast flood with crashes, partitions and joins', () => {
  const { sim } = mixed(1, 10, 0, { network: LOSSY });
  const talk = (rounds: number) => {
    for (let i = 0; i < rounds; i++) {
      for (const from of sim.running().filter((member) => (member + i) % 5 === 0)) {
        for (let n = 0; n < 1 + ((i * 7) % 20); n++) sim.broadcast(from, 'x'.repeat((i * 97) % 2000));
      }
      sim.run(i % 4 === 0 ? 0.4 : 17);
    }
  };
  talk(20);
  sim.crash(3);
  sim.crash(7, 'silent');
  talk(10);
  sim.partition([
    [0, 1, 2],
    [4, 5, 6, 8, 9],
  ]);
  sim.run(9000);
  sim.heal();
  talk(10);
  sim.join(sim.addMember({ tags: ['late'] }), 0);
  sim.leave(5);
  sim.run(10_000);
  expect(fingerprint(sim)).toMatchInlineSnapshot(`"frames eab0bdb1a739eebe, told bec9be21, counters 87cafe11"`);
});

test('Go peers among members', () => {
  const { sim, gos } = mixed(1, 5, 2, { network: { delayMs: 3, jitterMs: 9, loss: 0.02 } });
  for (let i = 0; i < 20; i++) {
    sim.broadcast(i % 5, { i });
    gos[i % 2]?.broadcast({ go: i });
    sim.run(i % 5 ? 3 : 150);
  }
  sim.crash(1);
  sim.run(10_000);
  expect(fingerprint(sim)).toMatchInlineSnapshot(`"frames 76b9da2b0ddd9035, told a86a9e98, counters 69a9b312"`);
});

test('leaves whose gateway dies', () => {
  const { sim, leaves } = world(1, { members: 5, gateways: 2, leaves: 4 });
  for (let i = 0; i < 20; i++) {
    sim.broadcast(i % 5, { i });
    sim.broadcast(leaves[i % 4] as number, { leaf: i });
    sim.run(i % 5 ? 3 : 150);
  }
  sim.crash(1);
  sim.run(10_000);
  expect(fingerprint(sim)).toMatchInlineSnapshot(`"frames 3b71e217cac224f2, told f8336e56, counters 26297133"`);
});
