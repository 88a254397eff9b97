/** Replicas on a backend. `SEEDS=n` runs that many of each test, from `FROM=n` on, and lists all that fail. */
import { expect, test } from 'vitest';
import { RUN_SEED } from '../../support/effort.js';
import { CHANGES, randomFaults } from './backends/faults.js';
import { runJobs, runOnRelay } from './backends/scenarios.js';

const { SEED, SEEDS } = process.env;
const NO_TIMEOUT = 0;

/** @param known - seeds that fail today. Only the default sample leaves them out. */
function sample(name: string, seeds: number, run: (seed: number) => Promise<void>, known: number[] = []): void {
  test(
    name,
    async ({ task }) => {
      if (SEED) return run(RUN_SEED);
      const failures: string[] = [];
      const all = Array.from({ length: Number(SEEDS ?? seeds) }, (_, n) => RUN_SEED + n);
      for (const seed of all.filter((one) => SEEDS || !known.includes(one)))
        await run(seed).catch(({ message }) => {
          failures.push(`SEED=${seed} ${message.split('\n')[0]}`);
          console.log(failures.at(-1));
        });
      expect(failures.length, `replay one with: SEED=n LOG=1 npx vitest run ${task.file.name} -t '${name}'`).toBe(0);
    },
    NO_TIMEOUT,
  );
}

/** A replica that is declared dead twice in a row stays dead for more than 10 s, because of flap damping. */
const DAMPED = [4];
sample('jobs stay safe and resume in time', 30, (seed) => runJobs(seed, randomFaults), DAMPED);

/** Stores are in memory, and majority writes count killed replicas, so their workload allows one crash. */
const { crash, gracefulUpdate } = CHANGES;
sample('relayed traffic arrives or is reported', 2, (seed) =>
  runOnRelay(seed, (site) => randomFaults(site, [crash, gracefulUpdate])),
);
