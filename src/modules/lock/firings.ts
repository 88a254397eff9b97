/** The latest firing and the unfinished runs of each schedule, replicated beside the lock table. */
import type {
  FireCommand,
  FireResponse,
  FiringRow,
  FiringsState,
  OpenRun,
  RunCommand,
  RunResponse,
} from './commands.js';

/** The schedules that are remembered. `once` allows 10,000 on each member. */
export const ROWS_MAX = 12_000;
/** The unfinished runs of one schedule that are remembered. Only `overlap: 'allow'` has more than a few. */
const RUNS_MAX = 256;
/** The latest run that is done and the latest firing that was skipped are firings of these schedules. */
const MARK = /^once-(done|skipped)\//;

interface Row {
  readonly atMs: number;
  readonly key: string;
  readonly confirms: boolean;
  readonly firstMs: number;
  readonly previousMs: number;
  readonly doneMs: number;
  readonly skippedMs: number;
  readonly runs: readonly OpenRun[];
}

const NO_RUNS = { doneMs: 0, skippedMs: 0, runs: [] } as const;

export class Firings {
  /** Oldest firing first. The rows are in the form of a snapshot, because one is taken every 64 commands. */
  readonly #rows = new Map<string, FiringRow>();
  /** Firings up to this time may have run without a record here. */
  #unknownUntilMs = 0;

  constructor(private readonly rowsMax = ROWS_MAX) {}

  get unknownUntilMs(): number {
    return this.#unknownUntilMs;
  }

  /** Gives a firing to the first client that asks. That client may repeat the command. */
  fire({ schedule, atMs, key, confirms }: FireCommand): FireResponse {
    if (this.#mark(schedule, atMs)) return { type: 'fired', outcome: 'taken' };
    const latest = this.#get(schedule);
    if (latest && atMs < latest.firstMs) return { type: 'fired', outcome: 'skipped' };
    if (latest && atMs <= latest.atMs && (atMs < latest.atMs || key !== latest.key))
      return { type: 'fired', outcome: 'taken' };
    if (atMs <= this.#unknownUntilMs) return { type: 'fired', outcome: 'skipped' };
    const previousMs = latest?.confirms && latest.atMs < atMs ? latest.atMs : (latest?.previousMs ?? atMs - 1);
    this.#rows.delete(schedule);
    this.#set(schedule, {
      ...(latest ?? NO_RUNS),
      atMs,
      key,
      firstMs: latest?.firstMs ?? atMs,
      previousMs,
      confirms: confirms === true || (latest?.atMs === atMs && latest.confirms),
    });
    if (this.#rows.size > this.rowsMax) this.#dropOldest();
    return { type: 'fired', outcome: 'yours', previousMs };
  }

  /** Records the start or the end of a run. */
  run({ schedule, atMs, token }: RunCommand): RunResponse {
    const row = this.#get(schedule);
    const before = row?.runs.find(([runMs]) => runMs === atMs);
    const [, tokenBefore = 0, starts = 0] = before ?? [];
    if (row && (token === 0 || token > tokenBefore)) {
      const runs = row.runs.filter((run) => run !== before);
      if (token > 0) runs.push([atMs, token, starts + 1]);
      this.#set(schedule, { ...row, runs: runs.slice(-RUNS_MAX) });
    }
    return { type: 'ran', wasOpen: before !== undefined };
  }

  /** Records that a run is done or a firing was skipped. @returns false if the name is that of a schedule itself. */
  #mark(name: string, atMs: number): boolean {
    const mark = markOf(name);
    const row = mark && this.#get(mark.schedule);
    if (row) {
      const runs = row.runs.filter(([runMs]) => runMs !== atMs);
      this.#set(mark.schedule, { ...row, runs, [mark.field]: Math.max(row[mark.field], atMs) });
    }
    return mark !== undefined;
  }

  #get(schedule: string): Row | undefined {
    const row = this.#rows.get(schedule);
    if (!row) return undefined;
    const [, atMs, key, confirms, firstMs, previousMs, doneMs, skippedMs, runs] = row;
    return { atMs, key, confirms, firstMs, previousMs, doneMs, skippedMs, runs };
  }

  #set(schedule: string, { atMs, key, confirms, firstMs, previousMs, doneMs, skippedMs, runs }: Row): void {
    this.#rows.set(schedule, [schedule, atMs, key, confirms, firstMs, previousMs, doneMs, skippedMs, runs]);
  }

  #dropOldest(): void {
    const [schedule, atMs] = this.#rows.values().next().value as FiringRow;
    this.#rows.delete(schedule);
    this.skipUntil(atMs);
  }

  /** Refuses all firings up to a time, because records of them may be lost. */
  skipUntil(atMs: number): void {
    this.#unknownUntilMs = Math.max(this.#unknownUntilMs, Math.floor(atMs));
  }

  /** `isPending`: the client that took the firing has not confirmed it yet. */
  latest(name: string): Record<string, unknown> {
    const mark = markOf(name);
    const row = this.#get(mark?.schedule ?? name);
    if (mark) return { atMs: row?.[mark.field] || null };
    const { doneMs, skippedMs, runs } = row ?? NO_RUNS;
    const firing = { atMs: row?.atMs ?? null, firstMs: row?.firstMs ?? null, isPending: row?.confirms === false };
    return { ...firing, key: row?.key ?? null, doneMs, skippedMs, runs };
  }

  snapshot(): FiringsState {
    const unknownUntilMs = this.#unknownUntilMs;
    return { unknownUntilMs, latest: [], all: { unknownUntilMs, rows: [...this.#rows.values()] } };
  }

  restore({ unknownUntilMs, latest, all }: FiringsState): void {
    this.#unknownUntilMs = all?.unknownUntilMs ?? unknownUntilMs;
    this.#rows.clear();
    for (const row of all?.rows ?? []) this.#rows.set(row[0], row);
    for (const { schedule, confirms, runs = [], ...record } of latest)
      if (!markOf(schedule)) this.#set(schedule, { ...record, ...NO_RUNS, confirms: confirms === true, runs });
    for (const { schedule, atMs } of latest) this.#mark(schedule, atMs);
  }
}

function markOf(name: string): { schedule: string; field: 'doneMs' | 'skippedMs' } | undefined {
  const [, kind] = MARK.exec(name) ?? [];
  return kind ? { schedule: name.replace(MARK, 'once/'), field: kind === 'done' ? 'doneMs' : 'skippedMs' } : undefined;
}
