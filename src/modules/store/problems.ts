/** What `health()` reports about a store that refuses writes, or soon will. */
import type { Replica } from './replica.js';

/** The share of a limit at which a store is nearly full. Source: guess. */
const NEARLY_FULL = 0.9;
/** How long a refusal is reported. Source: several syncs, each of which repeats the refusal of another's entry. */
const REFUSAL_MS = 60_000;

/** @param unixMs - the wall clock. */
export function problemsOf(replica: Replica, unixMs: number): string[] {
  const ofClock = replica.leafClock?.problems() ?? [];
  return [capacityProblem(replica, unixMs), ...ofClock].filter((one) => one !== undefined);
}

function capacityProblem(replica: Replica, unixMs: number): string | undefined {
  const { table, options } = replica;
  // Tombstones do not count until an entry is refused, because a healthy cache collects them only when it is full.
  const share = Math.max(
    (table.size - table.empty) / options.limits.cellsMax,
    table.liveBytes / options.limits.bytesMax,
  );
  const isFull = Math.abs(unixMs - replica.refusedAtMs) < REFUSAL_MS;
  if (!isFull && share < NEARLY_FULL) return undefined;
  return `it is ${isFull ? 'full' : 'nearly full'}: ${replica.usage()}; ${adviceFor(replica, share)}`;
}

/** @param share - how much of the limits the live entries use. */
function adviceFor({ table, options }: Replica, share: number): string {
  const raise = 'raise option limits on all replicas';
  if (share >= NEARLY_FULL || table.empty === 0) return `${raise}, or delete keys and old counters`;
  return `they make room once they are saved and clockDriftMaxMs (${options.clockDriftMaxMs}) old; if this recurs, ${raise}`;
}
