/** The clock that a test cluster gives to its members' locks, elections and quorums. */
import { perMember } from '../cluster/module-host.js';
import type { Clock, Cluster } from '../index.js';

/** @returns `undefined` unless the member belongs to a test cluster. */
export function testClockOf(cluster: Cluster): Clock | undefined {
  return perMember<Clock | undefined>(cluster, 'testClock', () => undefined);
}

/** Call it before the member opens a module. */
export function setTestClock(cluster: Cluster, clock: Clock): void {
  perMember(cluster, 'testClock', () => clock);
}
