/**
 * Runs a test with several seeds. A failure prints the command that replays it. `SEED=n` runs only that seed, and
 * `SEEDS=n` runs n seeds, starting at `FROM`. Outside CI only the first seed runs, unless the file asks for more.
 */
import { test } from 'vitest';
import { RUN_SEED, tries } from '../effort.js';

/**
 * @param few - seeds without `CI=1`.
 * @returns a function that declares one test and calls it with each seed.
 */
export function seeded(
  few = 1,
): (name: string, seeds: number, run: (seed: number) => void | Promise<void>, timeoutMs?: number) => void {
  return (name, seeds, run, timeoutMs) => {
    test(
      name,
      async ({ task }) => {
        const { SEED, SEEDS } = process.env;
        const length = Number(SEEDS ?? tries(seeds, few));
        const all = Array.from({ length }, (_, i) => RUN_SEED + i);
        for (const seed of SEED === undefined ? all : [Number(SEED)]) {
          try {
            await run(seed);
          } catch (error) {
            const replay = `SEED=${seed} npx vitest run ${task.file.name} -t '${name.replaceAll("'", '.')}'`;
            if (error instanceof Error) error.message += `\nreplay: ${replay}`;
            throw error;
          }
        }
      },
      timeoutMs,
    );
  };
}
