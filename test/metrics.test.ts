/** One table describes everything that members count and measure. The compiler checks the names that they count. */

import { expect, test } from 'vitest';
import { noStats } from '../src/cluster/stats.js';
import { metrics } from '../src/metrics.js';
import { alone } from './support/cluster-harness.js';

test('stats() starts with exactly the names of the metrics table', async () => {
  const [, member] = await alone();
  expect(Object.keys(member.stats()).sort()).toEqual(Object.keys(metrics).sort());
  expect(member.stats()).toMatchObject({ replays: 0, 'transport.badFrames': 0, 'store.cells': 0 });
});

test('a page reads 0 for what was not counted yet, without a list of names', () => {
  const stats = Object.assign(noStats([]), { members: 2 });
  expect([stats.members, stats.replays, stats.waiting]).toEqual([2, 0, 0]);
  expect(`${JSON.stringify(stats)} ${stats}`).toBe('{"members":2} [object Object]');
});
