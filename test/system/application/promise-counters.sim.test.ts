/** A durable counter under a lock or leader never repeats a confirmed value. With `SEEDS=n`, it prints its counts. */
import { dayOfCounting } from './promise/counters.js';
import { days } from './promise/days.js';

days('a guarded durable counter never repeats a confirmed value', 6, dayOfCounting);
