/** Checks that a scripted simulation gives the hash in `trace-hash.ts` on every runtime. Imports no test runner. */
import { createSimulation } from '../../../src/testing/index.js';
import type { TestApi } from './assert.js';
import { TRACE_HASH } from './trace-hash.js';

/** The seed of the run that is compared. */
export const TRACE_SEED = 1;

/** Defines the suite's tests. */
export function traceContract({ test, assert }: TestApi): void {
  test('trace: a seed gives the same hash on every runtime', () => {
    const hash = traceOf(TRACE_SEED);
    assert.equal(
      hash,
      TRACE_HASH,
      'was the protocol changed on purpose? npx vitest run test/protocol/trace.sim.test.ts -u',
    );
  });

  test('trace: another seed gives another hash', () => {
    assert.ok(traceOf(TRACE_SEED + 1) !== TRACE_HASH);
  });
}

/** Simulates ten members for a minute with loss, delay, cuts, crashes, a slow member, messages and metadata. */
export function traceOf(seed: number): string {
  const sim = createSimulation({
    seed,
    members: 9,
    network: {
      delayMs: (random) => 1 + random.below(10),
      jitterMs: 30,
      loss: 0.05,
      duplicate: 0.05,
      reorder: 0.05,
      corrupt: 0.05,
    },
  });
  sim.addMember({ tags: ['web', 'eu'], metadata: { zone: 'eu', big: 2n ** 60n, load: 0.1 }, clockAheadMs: 1500 });
  sim.joinAll();
  sim.slow(1, 20);
  sim.run(5_000);
  sim.broadcast(2, { text: 'grüße 🎉', list: [1, -2.5, null] });
  sim.broadcast(3, 'to the web', { tag: 'web', reliable: true });
  sim.setMetadata(3, { role: 'leader', at: new Date(0), bytes: new Uint8Array(2_000) });
  sim.request(2, 9, { question: 1 });
  sim.cut(0, 1, 'one');
  sim.crash(4, 'silent');
  sim.crash(5);
  sim.run(10_000);
  sim.partition([
    [0, 1, 2, 9],
    [3, 6, 7, 8],
  ]);
  sim.run(20_000);
  sim.heal();
  sim.restart(4, { address: 'm4-again', tags: ['new'] });
  sim.join(4, 0);
  sim.leave(6);
  sim.suspend(7, 5_000);
  sim.run(25_000);
  return sim.traceHash;
}
