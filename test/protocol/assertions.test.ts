/** What a failed assertion of the core does: in production, in users' tests, and in ours. */
import { expect, test } from 'vitest';
import { defineRequest } from '../../src/index.js';
import type { Core } from '../../src/protocol/member.js';
import { createSimulation } from '../../src/testing/index.js';
import { checkAssertions } from '../support/assertions.js';
import { pair, recorder } from '../support/cluster-harness.js';

const echo = defineRequest<number, number>('echo');
const LENT = 'a stream is not used while it is lent to the short path';

test('failed assertions are counted, logged once, and stop nothing', async () => {
  const logger = recorder();
  const [h, a, b] = await pair({ logger }, {});
  b.handle(echo, ({ data }) => data);
  await h.within(a.request(b.id, echo, 0), 1000);
  expect(a.stats().assertionsFailed).toBe(0);

  const { delivery, members } = a.shell.core as Core;
  expect(delivery.lend(members.get(b.id) ?? expect.unreachable())).toBeDefined();
  for (const n of [1, 2, 3]) expect(await h.within(a.request(b.id, echo, n), 1000)).toBe(n);
  delivery.endLoans();

  expect(a.stats().assertionsFailed).toBeGreaterThanOrEqual(3);
  expect(logger.lines.filter((line) => line.includes('assert'))).toEqual([
    'warn: isogossip: dropped: assertionsFailed',
  ]);
  expect(logger.fields).toContainEqual({ counter: 'assertionsFailed', detail: LENT });
  expect(checkAssertions).toThrow(LENT);
});

test('a simulation counts a failed assertion, and continues', () => {
  const sim = createSimulation({ seed: 1, members: 2 });
  const { capacity, limits } = sim.at(0).core;
  const free = capacity.outgoing.reserve(128, 0);
  free?.();
  free?.();
  let reserved = 0;
  while (capacity.outgoing.reserve(128, 0)) reserved++;
  expect(reserved).toBe(limits.pendingRequestsMax);
  sim.run(1000);
  expect(sim.stats(0).assertionsFailed).toBe(1);
  expect(checkAssertions).toThrow('a request ends once');
});
