/** Tests that run a range of seeds, and list all that fail. */
import { expect, test } from 'vitest';
import { RUN_SEED, tries } from '../../support/effort.js';

const { SEED, SEEDS } = process.env;
const NO_TIMEOUT = 0;

/** @param seeds - how many CI runs. `SEEDS=n` runs that many from `FROM=n` on, and `SEED=n` runs one. */
export function sample(name: string, seeds: number, run: (seed: number) => Promise<void>): void {
  test(
    name,
    async ({ task }) => {
      if (SEED) return run(RUN_SEED);
      const failures: string[] = [];
      const all = Array.from({ length: Number(SEEDS ?? tries(seeds)) }, (_, n) => RUN_SEED + n);
      for (const seed of all)
        await run(seed).catch(({ message }) => {
          failures.push(`SEED=${seed} ${message.split('\n')[0]}`);
          console.log(failures.at(-1));
        });
      expect(failures.length, `replay one with: SEED=n LOG=1 npx vitest run ${task.file.name} -t '${name}'`).toBe(0);
    },
    NO_TIMEOUT,
  );
}
