/**
 * A full member's bounded log of membership and leadership changes, for `isogossip events` and
 * `isogossip doctor`. Leaves are left out, because they come and go by the thousand.
 */
import type { Clock } from '../base/clock.js';
import type { Evidence, Observed, Observer } from '../protocol/context.js';

export type ChangeType = 'joined' | 'suspect' | 'alive' | 'dead' | 'left';

/** One change. `atMs` is the member's monotonic time. */
export type JournalEntry = { readonly atMs: number } & (
  | {
      readonly type: ChangeType | 'forgotten';
      readonly id: string;
      readonly address: string;
      readonly incarnation: string;
      readonly by?: string | undefined;
      /** Only at the member that found the evidence. */
      readonly evidence?: Evidence | undefined;
    }
  | { readonly type: 'stalled'; readonly ms: number }
  | {
      readonly type: 'leader';
      readonly of: string;
      readonly leader: string | null;
      readonly token: number | null;
      /** This member recovers the quorum, for this reason. */
      readonly recovery?: string;
    }
);

/** Source: guess; some 40 kB when it is full. */
const ENTRIES_MAX = 256;
const JOINERS_MAX = 16;
/** An unreachable joiner is reported for this long. Source: guess, above the pauses between its attempts. */
const JOINER_MS = 120_000;

const EVIDENCE = {
  silence: 'no response to pings',
  connection: 'its connection closed or failed, and no response to pings',
  refused: 'its port refuses connections',
  timeout: 'it did not refute the suspicion in time',
};

export function evidenceText({ kind, helpers = 0 }: Evidence): string {
  return `${EVIDENCE[kind]}${helpers > 0 ? `, confirmed by ${helpers} more` : ''}`;
}

export class Journal implements Observer {
  /** Oldest first. */
  readonly entries: JournalEntry[] = [];
  readonly #left = new WeakSet<Observed>();
  readonly #joiners = new Map<string, { id: string; address: string; atMs: number }>();
  #found: { row: Observed; evidence: Evidence } | undefined;

  /** @param log - gets each change of a member's state, also of a leaf's. */
  constructor(
    private readonly clock: Clock,
    private readonly log?: { write(type: ChangeType, row: Observed, by?: string, evidence?: Evidence): void },
  ) {}

  /** Whether a member that is gone had announced its leave. */
  hasLeft(row: Observed): boolean {
    return row.state === 'leaving' || this.#left.has(row);
  }

  /** The processes that recently tried to join, and did not respond at their address. */
  unreachableJoiners(): { id: string; address: string }[] {
    const recent = [...this.#joiners.values()].filter(({ atMs }) => this.clock.now() - atMs < JOINER_MS);
    return recent.map(({ id, address }) => ({ id, address }));
  }

  found(row: Observed, evidence: Evidence): void {
    this.#found = { row, evidence };
  }

  changed(row: Observed, previous: string, by?: string): void {
    const { state } = row;
    const evidence = this.#found?.row === row ? this.#found.evidence : undefined;
    this.#found = undefined;
    const isBack = state === 'alive' && (previous === 'leaving' || this.#left.has(row));
    if (state === 'dead' && previous === 'leaving') this.#left.add(row);
    else if (state !== 'dead') this.#left.delete(row);
    const isNew = previous === 'unknown';
    if (state === previous || this.#left.has(row) || (isNew && state !== 'alive')) return;
    const type = isNew ? 'joined' : state === 'leaving' ? 'left' : state;
    this.log?.write(isBack ? 'joined' : type, row, by, evidence);
    if (row.via) return;
    if (state === 'alive') this.#joiners.delete(row.address);
    this.#addChange(type, row, isNew ? undefined : by, evidence);
  }

  forgot(row: Observed): void {
    if (!row.via) this.#addChange('forgotten', row);
  }

  stalled(ms: number): void {
    this.#add({ atMs: this.clock.now(), type: 'stalled', ms: Math.round(ms) });
  }

  unreachable({ id, address }: Observed): void {
    this.#joiners.delete(address);
    this.#joiners.set(address, { id, address, atMs: this.clock.now() });
    for (const oldest of this.#joiners.keys()) if (this.#joiners.size > JOINERS_MAX) this.#joiners.delete(oldest);
  }

  /** @param of - the kind and name of an election, a set of locks or a quorum. */
  led(of: string, leader: string | null, token: number | null, recovery?: string): void {
    this.#add({ atMs: this.clock.now(), type: 'leader', of, leader, token, ...(recovery && { recovery }) });
  }

  #addChange(
    type: Extract<JournalEntry, { id: string }>['type'],
    { id, address, incarnation }: Observed,
    by?: string,
    evidence?: Evidence,
  ): void {
    this.#add({ atMs: this.clock.now(), type, id, address, incarnation: String(incarnation), by, evidence });
  }

  #add(entry: JournalEntry): void {
    if (this.entries.push(entry) > ENTRIES_MAX) this.entries.shift();
  }
}
