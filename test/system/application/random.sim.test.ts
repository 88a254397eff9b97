import { expect } from 'vitest';
import { seeded } from '../../support/sim/seeded.js';
import { lossyLink } from './conditions.js';
import { randomPlan } from './plans.js';
import { simulate } from './simulate.js';

/** `SEEDS=n` may take any time. */
const NO_TIMEOUT = 0;

seeded()(
  'the application recovers from random faults',
  20,
  async (seed) => void (await simulate(seed, randomPlan)),
  NO_TIMEOUT,
);

seeded()('the same seed gives the same run', 1, async (seed) => {
  const run = async () => {
    const { lines, world } = await simulate(seed, (app) => lossyLink(app, app.pick(app.servers), 2000));
    return { lines, traffic: world.traffic };
  };
  expect(await run()).toEqual(await run());
});
