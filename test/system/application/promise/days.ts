/** A test that runs many days. With `SEEDS=n`, it prints how often each thing happened. */
import { onTestFinished } from 'vitest';
import { sample } from '../sample.js';
import { Counts } from './check.js';

export function days(name: string, seeds: number, day: (seed: number, counts: Counts) => Promise<void>): void {
  const counts = new Counts();
  const print = () => console.log(`${name}:`, Object.fromEntries([...counts].sort()));
  sample(name, seeds, (seed) => {
    if (process.env.SEEDS && counts.size === 0) onTestFinished(print);
    counts.add('seeds');
    return day(seed, counts);
  });
}
