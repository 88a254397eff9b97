/** One server's share of a cluster's traffic, and the table of the results. */
import { expect, test } from 'vitest';
import { LOWER_BOUND } from '../../../bench/capacity/results.mjs';
import { sizing } from '../../../bench/page-sizing.mjs';
import { arrivals, placeRoom } from '../../../bench/peers/capacity/share.mjs';

test.each([2, 8, 16, 32])('one of %i servers makes nine deliveries per own message', (size) => {
  let seed = 1;
  const random = () => {
    seed = (seed * 48_271) % (2 ** 31 - 1);
    return seed / 2 ** 31;
  };
  const rooms = Array.from({ length: 2000 }, () => placeRoom(size, 10, random));
  const locals = rooms.map((servers) => servers.filter((server) => server === 0).length);
  // The load generator picks evenly among the senders of a kind.
  const mean = (values: number[]) => values.reduce((a, b) => a + b) / values.length;
  const deliveries = {
    own: mean(locals.flatMap((local) => Array(local).fill(local - 1))),
    shared: mean(locals.flatMap((local) => Array(10 - local).fill(local))),
    foreign: 0,
  };
  for (const receivesAll of [false, true]) {
    const total = arrivals(size, 10, receivesAll).reduce((sum, kind) => sum + deliveries[kind], 0);
    expect(Math.abs(total - 9)).toBeLessThan(0.2);
  }
  expect(arrivals(size, 10, true)).toHaveLength(size);
});

test('the table shows ranges, losses, lower bounds and flags', () => {
  const row = (system: string, values: number[], flag = '') => ({
    system,
    servers: 8,
    searches: values.map((value, i) => ({ value, flag: i === 0 ? flag : '' })),
  });
  const text = sizing([
    row('isogossip', [9000, 8000, 8500]),
    row('Socket.IO', [7000, 7000, 7000], 'the machine was busy'),
    row('Socket.IO sharded', [12_300, 9000, 9500], LOWER_BOUND),
  ]);
  expect(text).toContain('| 8 | 8,000–9,000 | 7,000 † | **≥ 9,000–12,000** |');
  expect(text).toContain('† For at least one system: the machine was busy.');
  expect(text.match(/"[^"]*" had a.*?\./g)).toEqual(['"Socket.IO, sharded" had a higher median on 8 servers.']);
});
