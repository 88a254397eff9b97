/** The records that a test cluster gives to its members' locks. Unlike a backend, they change no other default. */
import { perMember } from '../cluster/module-host.js';
import type { Cluster } from '../index.js';
import type { LockRecords } from './lock/record.js';

/** @returns `undefined` unless the member belongs to a test cluster. */
export function testRecordsOf(cluster: Cluster): LockRecords | undefined {
  return perMember<LockRecords | undefined>(cluster, 'testRecords', () => undefined);
}

/** Call it before the member opens its locks. */
export function setTestRecords(cluster: Cluster, records: LockRecords): void {
  perMember(cluster, 'testRecords', () => records);
}
