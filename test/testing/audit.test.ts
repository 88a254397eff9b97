/** Every simulation notices messages that are lost silently or delivered twice. Each test breaks the core. */
import { afterEach, expect, test, vi } from 'vitest';
import type { Effect } from '../../src/protocol/effect.js';
import { Core } from '../../src/protocol/member.js';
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

/** Two members. `repeat` makes the second one's core deliver its latest message again. */
function pair() {
  const sim = createSimulation({ seed: 1, members: 2 });
  sim.connectAll();
  sim.run(1000);
  const handle = vi.spyOn(Core.prototype, 'handle');
  const repeat = () => {
    const messages = handle.mock.results.flatMap(({ value }) => value).filter(({ type }) => type === 'message');
    handle.mockReturnValueOnce([{ ...messages.at(-1), credit: undefined }]);
    sim.at(1).input({ type: 'tick' });
    sim.run(0);
  };
  return { sim, repeat };
}

test('finds a message that a restarted receiver gets again', () => {
  const { sim, repeat } = pair();
  sim.send(0, 1, 'once');
  sim.run(500);
  sim.restart(1);
  expect(repeat).toThrow('twice');
});

test('allows each process one copy of a datagram', () => {
  const { sim, repeat } = pair();
  sim.send(0, 1, 'once', { reliable: false });
  sim.run(500);
  sim.restart(1);
  expect(repeat).not.toThrow();
  expect(repeat).toThrow('twice');
});

test('finds a repeated broadcast of a departed sender', () => {
  const { sim, repeat } = pair();
  for (const text of ['first', 'last']) {
    sim.broadcast(0, text);
    sim.run(500);
  }
  sim.leave(0);
  expect(repeat).toThrow('twice');
});

test('finds a loss that a leaving sender does not report', () => {
  const leave = (isReported: boolean) => () => {
    const { sim } = pair();
    sim.cut(0, 1);
    sim.send(0, 1, 'lost');
    if (!isReported) vi.spyOn((sim.at(0).core as Core).delivery, 'close').mockReturnValue();
    sim.leave(0);
    sim.run(500);
  };
  expect(leave(true)).not.toThrow();
  expect(leave(false)).toThrow('without a report');
});
