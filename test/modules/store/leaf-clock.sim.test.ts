/** A visitor with a wrong clock and a server write at random, and end with what one map in real time would hold. */
import { expect } from 'vitest';
import { Random } from '../../../src/protocol/random.js';
import { seeded } from '../../support/sim/seeded.js';
import { DAY, HOUR, MINUTE, visitor } from './visitor.js';

const ERRORS_MS = [0, ...[1.5 * MINUTE, 3 * MINUTE, 7 * HOUR, 30 * DAY].flatMap((ms) => [ms, -ms])];

seeded()('the last write wins, and each increment counts once', 10, async (seed) => {
  const random = new Random(seed);
  const drawError = () => ERRORS_MS[random.below(ERRORS_MS.length)] as number;
  const { h, server, wall, load, warnings } = await visitor(drawError());
  const model = new Map<string, { value: number; untilMs: number }>();
  const elements = new Set<string>();
  let count = 0;
  let page = await load();
  for (let step = 0; step < 200; step++) {
    const store = random.below(3) === 0 ? server : page.store;
    const key = `k${random.below(8)}`;
    const action = random.below(10);
    if (action < 3) {
      const ttlMs = action === 0 ? 21_000 : DAY;
      store.set(key, step, { ttlMs });
      model.set(key, { value: step, untilMs: h.clock.now() + ttlMs });
    } else if (action === 3) {
      store.delete(key);
      model.delete(key);
    } else if (action === 4) {
      store.counter('n').increment();
      count++;
    } else if (action === 5) {
      if (elements.delete(key)) page.store.setOf('s').delete(key);
      else {
        elements.add(key);
        page.store.setOf('s').add(key);
      }
    } else if (action === 6) {
      await page.close();
      page = await load();
    } else if (action === 7) {
      const epochMs = h.clock.epochMs + drawError();
      // Offline, a jump forward cannot be told from a sleep.
      if (page.leaf.status === 'connected' || epochMs < wall.epochMs) wall.epochMs = epochMs;
      page.store.counter('n').increment();
      count++;
    } else if (action === 8) {
      await page.connect();
      await h.clock.advance(16_000);
      const live = [...model].filter(([, { untilMs }]) => untilMs > h.clock.now());
      const expected = [Object.fromEntries(live.map(([name, { value }]) => [name, value])), count, elements];
      for (const one of [server, page.store]) {
        const registers = Object.fromEntries(one.keys().map((name) => [name, one.get(name)]));
        expect([registers, one.counter('n').value, new Set(one.setOf('s').values())], `step ${step}`).toEqual(expected);
      }
    }
    await h.clock.advance(2000);
  }
  expect(warnings()).toEqual([]);
});
