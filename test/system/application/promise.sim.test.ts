/** A subscriber that stays gets every accepted message, or a `gap` after it. With `SEEDS=n`, each test prints its counts. */
import { onTestFinished } from 'vitest';
import { badDay, Counts, dayWithCrash, ordinaryDay, platformDay } from './promise/check.js';
import { sample } from './sample.js';

function days(name: string, seeds: number, day: typeof badDay): void {
  const counts = new Counts();
  const print = () => console.log(`${name}:`, Object.fromEntries([...counts].sort()));
  sample(name, seeds, (seed) => {
    if (process.env.SEEDS && counts.size === 0) onTestFinished(print);
    counts.add('seeds');
    return day(seed, counts);
  });
}

days('after faults, each message arrives or a gap follows', 12, badDay);
days('ordinary days cause no loss and no gap', 6, ordinaryDay);
days('a killed replica causes few gaps', 4, dayWithCrash);
days('rollbacks, DNS caches and workers cause no needless gap', 12, platformDay);
