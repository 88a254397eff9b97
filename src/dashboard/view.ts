/** The JSON that the dashboard's handler sends to its page. Strings are ready to be displayed. */
import type { HeldLock } from '../modules/admin/types.js';

export interface MemberRow {
  readonly id: string;
  /** The `name` in its metadata, else its address, else the end of its id. */
  readonly name: string;
  readonly address: string;
  readonly state: string;
  readonly role: 'member' | 'gateway' | 'leaf';
  /** The id of a leaf's gateway. */
  readonly via?: string;
  readonly version: string;
  readonly leader: boolean;
  /** Why a live member reported nothing. */
  readonly note?: string;
  readonly tags: readonly string[];
  readonly metadata: readonly (readonly [key: string, value: string])[];
}

interface LeaderRow {
  readonly kind: string;
  readonly name: string;
  readonly leader: string | null;
  readonly token: number | null;
  readonly voters: readonly string[];
}

interface CallRow {
  readonly request: string;
  readonly calls: number;
  /** The most frequent first. */
  readonly failures: readonly (readonly [code: string, count: number])[];
  /** The callers at which it mostly fails now. Empty if there is none. */
  readonly failingAt: string;
}

interface FindingRow {
  readonly code: string;
  readonly members: string;
  readonly cause: string;
  readonly details: readonly string[];
  readonly fix: string;
}

export interface Findings extends Rows<FindingRow> {
  /** What the doctor has noticed, but does not count as a finding. */
  readonly notes: Rows<string>;
  /** The dead servers or the failing requests have changed since this check. */
  readonly outdated: boolean;
}

export interface EventRow {
  readonly atMs: number;
  /** The name of a sign in shapes.svg. */
  readonly sign: string;
  readonly member: string;
  readonly text: string;
}

/** Totals per second over all members that responded. Each plot has one or two series. */
export type Rates = Readonly<Record<'messages' | 'broadcasts' | 'requests' | 'frames', readonly number[]>>;

/** The first rows of a list that may be too long to send. */
export interface Rows<T> {
  readonly rows: readonly T[];
  readonly total: number;
}

export interface Overview {
  readonly members: Rows<MemberRow>;
  /** The number of servers in each state. Leaves do not count: closing a tab is no fault. */
  readonly states: Readonly<Record<string, number>>;
  /** These three are absent until the members have reported. */
  readonly connections?: number;
  readonly leaders?: Rows<LeaderRow>;
  readonly locks?: Rows<HeldLock>;
  /** Failing rows come first, and `failing` counts them. Absent if no member counts its calls. */
  readonly calls?: Rows<CallRow> & { readonly failing: number };
  /** Absent without a backend. `down` counts the members that cannot use it, and the latency is the highest. */
  readonly backend?: { readonly down: number; readonly errors: number; readonly latencyMs: number };
  /** Absent without locks, stores and gateways, respectively. */
  readonly overdueSchedules?: number;
  readonly unsavedWrites?: number;
  readonly stateFollowers?: number;
}

/** The latest result of one kind of request to the cluster. */
export interface Reading<T> {
  /** Absent until there is a result. */
  readonly value?: T;
  readonly ageMs: number;
  /** How long the value is reused. */
  readonly intervalMs: number;
  /** Why the latest request failed. */
  readonly error?: string;
}

export interface View {
  readonly overview: Reading<Overview>;
  readonly rates: Reading<Rates>;
  readonly findings: Reading<Findings>;
  /** The newest first. */
  readonly timeline: Reading<readonly EventRow[]>;
}
