/** The record in which a backend keeps one set of locks. Its format is stored data: later releases must read it. */
import { GossipError } from '../../base/errors.js';
import { perMember } from '../../cluster/module-host.js';
import type { Cluster } from '../../index.js';
import { LOCK_LIMITS, readState, type TableState } from './commands.js';

const FORMAT = 1;

/** The state of a member's connection to its backend. Counts are since the member's start. */
export interface BackendStats {
  /** A connection is open, and a call has succeeded on it. */
  readonly connected: boolean;
  /** Calls that succeeded. */
  readonly calls: number;
  /** Calls that failed, timed out, were refused or got no connection. */
  readonly errors: number;
  /** The total duration of the calls that succeeded, without connects. */
  readonly totalMs: number;
  /** The duration of the latest of them. */
  readonly latencyMs: number;
}

/** The records of a member's backend. `Database` in `backend/` describes the two calls. */
export interface Records {
  readonly label: string;
  /** Why the latest call failed, if it did. */
  readonly problem: string | undefined;
  stats(): BackendStats;
  read(
    name: string,
    known: string | undefined,
  ): Promise<{
    readonly nowMs: number;
    readonly version?: string | undefined;
    readonly value?: string | undefined;
    readonly isOutdated?: boolean;
  }>;
  write(name: string, expected: string | undefined, value: string): Promise<string | undefined>;
}

/** What locks need of {@link Records}. */
export interface LockRecords extends Omit<Records, 'stats'> {
  /** A missing record has never had holders, as in a test cluster. */
  readonly losesNothing?: boolean;
}

export interface LockRecord {
  /** All tokens are above it. It is 0 while the record is closed, and grants no lock. */
  readonly term: number;
  /** How long the record stays closed: the longest `sessionTtlMs` that its writer knew. */
  readonly longestMs: number;
  readonly table: TableState;
}

/** @returns `undefined` if the member has no backend. */
export function recordsOf(cluster: Cluster): Records | undefined {
  return perMember<Records | undefined>(cluster, 'records', () => undefined);
}

export function setRecords(cluster: Cluster, records: Records): void {
  perMember(cluster, 'records', () => records);
}

/** The result is ASCII. A database with an encoding such as LATIN1 would refuse all writes because of one name. */
export function encodeRecord({ term, longestMs, table }: LockRecord): string {
  const escaped = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify({ format: FORMAT, term, longestMs, table }).replace(/[^ -~]/g, escaped);
}

/** @throws GossipError `ERR_STORAGE` */
export function decodeRecord(value: string): LockRecord {
  let why = 'is damaged; delete it, and the replicas create a new one';
  try {
    const { format, term, longestMs, table } = JSON.parse(value);
    const isValid = Number.isSafeInteger(term) && term >= 0 && longestMs > 0 && longestMs <= LOCK_LIMITS.ttlMsMax;
    if (format === FORMAT && isValid) return { term, longestMs, table: readState(table) };
    if (format > FORMAT) why = 'was written by a newer release of isogossip; upgrade this replica';
  } catch {
    // Reported below.
  }
  throw new GossipError('ERR_STORAGE', `its record in the backend ${why}`);
}
