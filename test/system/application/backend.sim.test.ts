/** Replicas on a backend. `SEEDS=n` runs that many of each test, from `FROM=n` on, and lists all that fail. */
import { test } from 'vitest';
import { BACKEND_FAULTS, CHANGES, randomFaults } from './backends/faults.js';
import { runJobs, runOnRelay } from './backends/scenarios.js';
import { sample } from './sample.js';

sample('jobs stay safe and resume in time', 30, (seed) => runJobs(seed, randomFaults));

test.each([
  ['a ready replica stays ready when its only peer leaves', 491],
  ['a replica stays ready while it still waits for a dead seed', 209379870],
  ['a replica whose new listener is silent joins in time', 754],
  ['a slow connect does not delay the new record', 56],
  ['a distant replica runs jobs after a long pause', 398],
  ['two distant replicas take turns on a new record', 1054],
  ['two replicas meet again after silent listeners', 234],
])('%s', (_name, seed) => runJobs(seed, randomFaults));

const DISTANT = { usesRelay: true, latenciesMs: [80] };

sample('a lone replica notices its silent listener in time', 8, (seed) =>
  runJobs(
    seed,
    async (site) => {
      await site.app.sleep(site.between(4000, 9000));
      await BACKEND_FAULTS.silentListeners(site);
      site.start();
    },
    { ...DISTANT, replicas: 1 },
  ),
);

sample('distant replicas meet again after silent listeners', 2, (seed) =>
  runJobs(seed, (site) => site.app.sleep(site.between(4000, 9000)).then(() => BACKEND_FAULTS.silentListeners(site)), {
    ...DISTANT,
    replicas: 2,
  }),
);

/** Stores are in memory, and a confirmed write is on two servers, so their workload allows one crash. */
const { crash, gracefulUpdate } = CHANGES;
sample('relayed traffic arrives or is reported', 2, (seed) =>
  runOnRelay(seed, (site) => randomFaults(site, [crash, gracefulUpdate])),
);
