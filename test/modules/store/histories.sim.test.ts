/**
 * Store histories with faults of every kind, after which all replicas must converge. `SEED=n` runs one. `SEEDS=n` runs
 * that many, starting at `FROM=n`, and prints totals.
 */
import { expect, test, vi } from 'vitest';
import type { Write } from '../../../src/modules/store/machine.js';
import { tries } from '../../support/effort.js';
import { runDays } from './days.js';
import { runFull } from './full.js';
import { type History, type HistoryOptions, type Place, runHistory, World } from './world.js';

if (process.env.SEEDS) vi.setConfig({ testTimeout: 3_600_000 });

/** Plays each seed. @returns the sums of the figures. */
function play(
  name: string,
  count: number,
  options: Omit<HistoryOptions, 'seed'>,
  run: (options: HistoryOptions) => History = runHistory,
): Record<string, number> {
  const { SEED, SEEDS = tries(count, Math.ceil(count / 3)), FROM = 1 } = process.env;
  const seeds = SEED ? [Number(SEED)] : Array.from({ length: Number(SEEDS) }, (_, i) => Number(FROM) + i);
  const sums: Record<string, number> = { histories: 0 };
  for (const seed of seeds) {
    try {
      const figures = { histories: 1, ...run({ seed, ...options }) };
      for (const [figure, value] of Object.entries(figures)) sums[figure] = (sums[figure] ?? 0) + value;
    } catch (error) {
      if (error instanceof Error)
        error.message += `\nreplay: SEED=${seed} npx vitest run test/modules/store/histories -t '${name}'`;
      throw error;
    }
  }
  if (process.env.SEEDS) console.log(name, sums);
  return sums;
}

const histories: [name: string, count: number, options: Omit<HistoryOptions, 'seed'>][] = [
  ['all replicas are the same in the end, and nothing that was confirmed is lost', 100, {}],
  ['what was removed is forgotten when all have seen it, and never comes back', 60, { tombstoneMs: 4000 }],
  ['nothing that was removed comes back with who was away for too long', 30, { tombstoneMs: 4000, forgets: true }],
  ['a store that is too small stays within its limits', 20, { limits: { cellsMax: 8 }, small: true }],
];

test.each(histories)('%s', (name, count, options) => {
  const { writes = 0, partitions = 0, collected = 0 } = play(name, count, options);
  expect(writes).toBeGreaterThan(0);
  if (process.env.SEED) return;
  expect(partitions).toBeGreaterThan(0);
  if (options.tombstoneMs) expect(collected).toBeGreaterThan(0);
});

test('days of faults lose and resurrect nothing', () => {
  const name = 'in partitions, sleep and deployments';
  const { partitions } = play(name, 60, {}, runDays);
  if (!process.env.SEED) expect(partitions).toBeGreaterThan(0);
});

test('acknowledged writes survive crashes and long partitions', () => {
  const { acked } = play('what a majority has', 60, { crashes: true }, runDays);
  if (!process.env.SEED) expect(acked).toBeGreaterThan(0);
});

test('a full store refuses no write and loses no key', () => {
  expect(play('a full store refuses', 30, {}, runFull).collected).toBeGreaterThan(0);
});

test('collects nothing until every member has reported', () => {
  const world = new World({ seed: 1, replicas: 3, tombstoneMs: 4000, disks: true });
  const [a, b, c] = world.places as [Place, Place, Place];
  const element = (field: string) => ({ kind: 'set', key: 'k', field }) as const;
  const put = (field: string): Write => ({ type: 'put', ...element(field), value: true, ttlMs: 0 });
  for (const place of world.places) world.start(place);
  world.lookAround();
  world.run(2000);
  world.write(a, put('x'));
  world.run(10_000);
  world.network.partition([[0, 1], [2]]);
  world.lookAround();
  world.write(c, put('of c alone'));
  world.run(2000);
  // All stop, and two restart.
  for (const place of world.places) world.crash(place);
  for (const place of [a, b]) world.start(place);
  world.run(2000);
  world.write(a, { type: 'remove', ...element('x') });
  world.run(60_000);
  expect([a, b].map(({ replica }) => replica?.table.empty)).toEqual([1, 1]);
  world.network.heal();
  world.start(c);
  world.lookAround();
  world.run(60_000);
  for (const { replica } of world.places) {
    const has = (field: string) => replica?.table.visible('set', 'k', field, Date.UTC(2027, 0, 1));
    expect([has('x'), has('of c alone'), replica?.table.size]).toEqual([undefined, true, 1]);
  }
});
