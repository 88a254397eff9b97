/** Notices that a backend has lost acknowledged writes. */
import type { LockRecord } from './record.js';

/** Whether an open record cannot have followed from one that was stored earlier. */
export function isRolledBack({ term, table }: LockRecord, earlier: LockRecord | undefined): boolean {
  if (!earlier || term > earlier.term) return false;
  const { last, sessions } = earlier.table;
  if (term < earlier.term || table.last < last) return true;
  const known = new Map(sessions.map((session) => [session.number, session]));
  return table.sessions.some(({ number, key, turn }) => {
    const session = known.get(number);
    return number <= last && (session?.key !== key || turn < session.turn);
  });
}
