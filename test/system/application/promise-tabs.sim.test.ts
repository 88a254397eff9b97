/** What a tab sends arrives once or rejects, and what it is sent arrives once or is reported. */

import { days } from './promise/days.js';
import { badTabDay, ordinaryTabDay } from './promise/tabs/days.js';

days('a tab loses nothing silently on bad days', 8, badTabDay);
days('short faults of a tab cause no report', 3, ordinaryTabDay);
