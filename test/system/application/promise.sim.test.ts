/** A subscriber that stays gets every accepted message, or a `gap` after it. With `SEEDS=n`, each test prints its counts. */
import { badDay, dayWithCrash, ordinaryDay, platformDay } from './promise/check.js';
import { days } from './promise/days.js';

days('after faults, each message arrives or a gap follows', 12, badDay);
days('ordinary days cause no loss and no gap', 6, ordinaryDay);
days('a killed replica causes few gaps', 4, dayWithCrash);
days('rollbacks, DNS caches and workers cause no needless gap', 12, platformDay);
