/** `isogossip/schedule`: runs a function on a cron schedule, on one member of the cluster at each firing. */
import { GossipError } from '../../base/errors.js';
import { hasLoadingStores } from '../../cluster/module-host.js';
import type { Locks } from '../lock/index.js';
import { checkArguments, readSettings, type ScheduledRun, type ScheduleOptions } from './options.js';
import { Schedule } from './schedule.js';

export type { ScheduledRun, ScheduleEvents, ScheduleOptions } from './options.js';
export type { Schedule };

/**
 * Runs a function at the times of a cron expression. Call it on every replica: each firing starts at
 * most once in the cluster, even if clocks differ or the runner exits right afterwards. A firing needs
 * the backend or a majority of the voters of `locks`. An exception of `run` is logged and emitted as `failed`.
 *
 * @param name - identifies the job in the cluster: 1 to 64 characters, without control characters.
 * @param expression - five fields, six with seconds first, or a nickname such as `@daily`.
 * @throws GossipError `ERR_OPTION` for an invalid expression, time zone or option, or if this member
 *   already has a schedule of this name. `ERR_OVERLOADED` if it already has 10,000 schedules on these
 *   locks, or 2,000 with a backend. `ERR_CLOSED` if the locks are closed.
 * @example
 * ```ts
 * import { once } from 'isogossip/schedule';
 *
 * const report = once(locks, 'report', '30 2 * * *', ({ at, token }) => console.log(at, token));
 * report.on('skipped', ({ at, reason }) => console.warn(at, reason));
 * ```
 */
export function once(
  locks: Locks,
  name: string,
  expression: string,
  run: (run: ScheduledRun) => unknown,
  options?: ScheduleOptions,
): Schedule {
  if (typeof locks?.claimFiring !== 'function')
    throw new GossipError('ERR_OPTION', 'the first argument must be the result of await createLocks()');
  checkArguments(name, expression, run);
  return new Schedule(locks, name, expression, run, {
    ...readSettings(options),
    mustWait: () => hasLoadingStores(locks.cluster),
  });
}
