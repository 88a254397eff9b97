/** The replica as its parts see it. A part that needs more extends this interface in its own file. */
import type { CounterOf } from '../metrics.js';
import type { Entry, EntryData } from './entry.js';
import type { HybridClock } from './hybrid-clock.js';
import type { Effect, ReplicaOptions } from './machine.js';
import type { EntriesMessage } from './messages.js';
import type { Seen } from './seen.js';
import type { Table } from './table.js';
import type { VersionVectors } from './version-vectors.js';

export interface ReplicaContext {
  readonly options: ReplicaOptions;
  readonly effects: Effect[];
  readonly table: Table;
  readonly vectors: VersionVectors;
  readonly seen: Seen;
  readonly clock: HybridClock;
  readonly unixMs: number;
  readonly alive: readonly string[];
  readonly all: readonly string[];
  /** Those of `alive` that are no leaves. */
  readonly servers: readonly string[];
  mint(): number;
  nextRef(): number;
  messageOf(entries: readonly Entry[], first?: readonly string[]): EntriesMessage;
  save(put: readonly EntryData[], drop: readonly EntryData[]): void;
  count(name: CounterOf<'store'>, times?: number): void;
}
