/** Every simulation notices messages that are lost silently or delivered twice. Each test breaks the core. */
import { afterEach, expect, test, vi } from 'vitest';
import type { Effect } from '../../src/protocol/effect.js';
import { createSimulation } from '../../src/testing/index.js';

afterEach(() => void vi.restoreAllMocks());

/** Sends five numbers. The receiver's core delivers the fourth so many `times`. */
function run(how: 'send' | 'broadcast' | 'tagged broadcast', times: number): void {
  const sim = createSimulation({ seed: 1, members: 1 });
  sim.addMember({ tags: ['web'] });
  sim.connectAll();
  sim.run(1000);
  const { core } = sim.at(1);
  const handle = core.handle.bind(core);
  const distort = (effect: Effect): Effect[] => {
    if (effect.type !== 'message' || effect.payload[0] !== 3) return [effect];
    const { credit, ...copy } = effect;
    if (credit) handle({ type: 'consumed', credits: [credit] }, sim.nowMs);
    return Array(times).fill(copy);
  };
  vi.spyOn(core, 'handle').mockImplementation((...input) => handle(...input).flatMap(distort));
  for (let n = 0; n < 5; n++) {
    if (how === 'send') sim.send(0, 1, n);
    else sim.broadcast(0, n, { tag: how === 'broadcast' ? '' : 'web' });
    sim.run(500);
  }
}

test.each(['send', 'broadcast', 'tagged broadcast'] as const)('finds a %s that is lost or repeated', (how) => {
  expect(() => run(how, 1)).not.toThrow();
  expect(() => run(how, 0)).toThrow('without a report');
  expect(() => run(how, 2)).toThrow('twice');
});
