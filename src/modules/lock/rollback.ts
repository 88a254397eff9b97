/** Notices that a backend has lost acknowledged writes. It needs no counter of its own, which 0.4.0 would not keep. */
import type { LockRecord } from './record.js';

/** Whether an open record cannot have followed from one that was stored earlier. */
export function isRolledBack({ term, table }: LockRecord, earlier: LockRecord | undefined): boolean {
  // Both count a session's calls, unless a member of 0.4.0 has continued after some were lost.
  if (table.sessions.some(({ turn, beats }) => turn > beats)) return true;
  if (!earlier || term > earlier.term) return false;
  const { last, sessions } = earlier.table;
  if (term < earlier.term || table.last < last) return true;
  const known = new Map(sessions.map((session) => [session.number, session]));
  return table.sessions.some(({ number, key, turn }) => {
    const session = known.get(number);
    return number <= last && (session?.key !== key || turn < session.turn);
  });
}
