/**
 * Keeps the lock table in one record of a backend, in place of the voters' log. Each member reads the record, applies
 * its waiting commands, and writes it back if its version is unchanged. Each also expires sessions, by its own clock.
 * All commands can be applied twice, so a write with an unknown outcome is simply repeated on the latest record.
 */
import { sleep } from '../../base/deadline.js';
import { abortError, errorMessage, GossipError } from '../../base/errors.js';
import type { MemberId } from '../../index.js';
import { termAt } from '../quorum/clock.js';
import type { ProposeOptions } from '../quorum/index.js';
import { type Command, LOCK_LIMITS, type LockResponse, type Query } from './commands.js';
import { Firings } from './firings.js';
import type { LocksHost } from './locks.js';
import { decodeRecord, encodeRecord, type LockRecord, type LockRecords } from './record.js';
import { isRolledBack } from './rollback.js';
import { SessionExpiry } from './session-expiry.js';
import { LockTable } from './table.js';
import type { LockKeeper } from './table-client.js';
import { isGone, runQuery } from './voter.js';

/** Polls in each session TTL. With the default TTL, that is one a second. */
const POLLS = 15;
/** Commands and queries that may wait. Source: guess, above what locks and schedules have in flight. */
const CALLS_MAX = 4096;
/** The schedules that are remembered, twice a member's limit. Removed ones stay, and slow down every write. */
const ROWS_MAX = 4000;
/**
 * A busy member makes every write of a more distant one conflict. So after conflicts for this fraction of the TTL, a
 * member asks the others to pause. Source: guess; with the default TTL it is 500 ms.
 */
const STARVED = 1 / 30;
/** The longest pause or retry delay, as a fraction of the TTL. Source: guess, well within a client's attempt. */
const PAUSE_MAX = 1 / 10;
/** Commands that follow a round within this time are written without another read. Source: guess, a few turns. */
const FOLLOWS_MS = 10;
/** How long a claim waits for that of an earlier firing, whose member may have crashed. Source: as in schedules. */
const YIELD_MS = 5000;

interface Call {
  readonly command?: Command;
  readonly query?: Query;
  /** Of a claim: the schedule's latest firing when the call was made, and until when it yields to a newer one. */
  readonly yields?: { readonly seenMs: number; readonly untilMs: number };
  resolve(result: { readonly value: unknown }): void;
}

interface KeeperOptions {
  readonly name: string;
  readonly sessionTtlMs: number;
  readonly random: () => number;
  /** Notifies a member that its session was granted a lock. */
  notify(member: MemberId, response: LockResponse): void;
  requestPause(member: MemberId, pauseMs: number): void;
}

export class RecordKeeper implements LockKeeper {
  readonly voters = [];
  /** Each turn rewrites the whole record, and is never sent or stored. So one may take or release all of a session. */
  readonly operationsMax = LOCK_LIMITS.claimsPerSessionMax;
  readonly #table = new LockTable(new Firings(ROWS_MAX), this.operationsMax);
  readonly #expiry = new SessionExpiry(this.#table);
  readonly #calls = new Set<Call>();
  /** By session. A verdict has no effect once the session has made another call, so it can wait for a write. */
  readonly #verdicts = new Map<number, Command>();
  readonly #sleepers = new Set<() => void>();
  readonly #closing = new AbortController();
  /** The record that the table equals. It is absent while the table has changes that may not be stored. */
  #stored: { readonly version: string; readonly value: string } | undefined;
  /** What each later open record must follow from. */
  #latest: LockRecord | undefined;
  #head = { term: 0, longestMs: 0 };
  /** The longest session that this member knows. */
  #longestMs: number;
  /** The latest closed record, and since when this member has seen it. */
  #closed: { readonly version: string; readonly sinceMs: number } | undefined;
  #failure: string | undefined;
  /** When a round last failed. */
  #failedMs: number;
  /**
   * When the previous round ended, if it has read. Only every second one may skip that, so that others get to write.
   */
  #previousMs = Number.NEGATIVE_INFINITY;
  /** When the first of the present series of conflicting writes began. */
  #conflictMs: number | undefined;
  #pauseUntilMs = 0;
  #hasWork = false;

  constructor(
    private readonly host: LocksHost,
    private readonly records: LockRecords,
    private readonly options: KeeperOptions,
  ) {
    this.#longestMs = options.sessionTtlMs;
    this.#failedMs = host.clock.now();
    // The member itself reports a backend that it cannot use.
    const problems = () => (this.#failure && !records.problem ? [this.#failure] : []);
    const shown = { automatic: false, leader: null, token: null, leads: true, voters: [] };
    const describe = () => ({ backend: records.label, ...shown, problems: problems(), held: this.#table.held() });
    host.operate({ problems, describe });
    void this.#run();
  }

  get silence(): string {
    const { label, problem } = this.records;
    const waits = `grants no lock for the first ${this.#longestMs / 1000} s, because its record is new`;
    return problem ?? this.#failure ?? `the backend ${label} ${this.#closed ? waits : 'did not respond in time'}`;
  }

  propose(command: Command, options?: ProposeOptions): Promise<LockResponse> {
    if (command.type !== 'fire') return this.#submit({ command }, options) as Promise<LockResponse>;
    const seenMs = Number(this.#table.firings.latest(command.schedule).atMs);
    const untilMs = this.host.clock.now() + YIELD_MS;
    return this.#submit({ command, yields: { seenMs, untilMs } }, options) as Promise<LockResponse>;
  }

  query(query: Query, options?: ProposeOptions): Promise<unknown> {
    return this.#submit({ query }, options);
  }

  /** Delays the next round for another member, unless this one is starved too. */
  pause(pauseMs: number): void {
    if (this.#isStarved) return;
    this.#pauseUntilMs = this.host.clock.now() + Math.min(pauseMs, this.options.sessionTtlMs * PAUSE_MAX);
  }

  get #isStarved(): boolean {
    const nowMs = this.host.clock.now();
    return nowMs - (this.#conflictMs ?? nowMs) >= this.options.sessionTtlMs * STARVED;
  }

  /** There is no majority to lose. */
  async recover(): Promise<boolean> {
    return false;
  }

  stats(): Record<string, number> {
    return { ...this.#table.stats(), sessionsWatched: this.#expiry.size };
  }

  async close(): Promise<void> {
    this.#closing.abort();
  }

  async #submit(what: Omit<Call, 'resolve'>, { timeoutMs = 10_000, signal }: ProposeOptions = {}): Promise<unknown> {
    if (this.#calls.size >= CALLS_MAX) throw new GossipError('ERR_OVERLOADED', 'too many calls wait for the backend');
    const call: Call = { ...what, resolve() {} };
    const work = new Promise<{ value: unknown }>((resolve) => {
      call.resolve = resolve;
    });
    const signals = [signal, this.#closing.signal];
    this.#calls.add(call);
    this.#hasWork = true;
    for (const wake of this.#sleepers) wake();
    try {
      const result = await sleep(this.host.clock, timeoutMs, { work, signals });
      if (result) return result.value;
      if (signal?.aborted) throw abortError(signal);
      if (this.#closing.signal.aborted) throw new GossipError('ERR_CLOSED', 'the locks were closed');
      // The wait for a new record must neither fail `acquire()` nor count toward its session. So the client starts
      // again.
      if (call.command?.type === 'open' && this.#closed && !this.#failure && !this.records.problem)
        return { type: 'gone' };
      throw new GossipError('ERR_NO_QUORUM', this.silence);
    } finally {
      this.#calls.delete(call);
    }
  }

  async #run(): Promise<void> {
    const { clock, closed } = this.host;
    const signals = [this.#closing.signal, closed];
    const pollMs = this.options.sessionTtlMs / POLLS;
    const pauseMaxMs = this.options.sessionTtlMs * PAUSE_MAX;
    while (!signals.some(({ aborted }) => aborted)) {
      if (this.#pauseUntilMs > clock.now()) await sleep(clock, this.#pauseUntilMs - clock.now(), { signals });
      this.#hasWork = false;
      try {
        const retryMs = await this.#round();
        this.#failure = undefined;
        if (retryMs !== undefined) await sleep(clock, Math.min(retryMs, pauseMaxMs), { signals });
        else if (!this.#hasWork) await sleep(clock, pollMs, { signals, sleepers: this.#sleepers });
      } catch (error) {
        const failure = errorMessage(error);
        if (failure !== this.#failure && (error as GossipError).code === 'ERR_STORAGE') this.host.log('error', failure);
        this.#failure = failure;
        this.#failedMs = clock.now();
        // The connection paces its own retries.
        await sleep(clock, this.records.problem ? 0 : pollMs, { signals });
      }
    }
  }

  /** Reads the record, and serves the calls that were made before. @returns when to try again, if it has to. */
  async #round(): Promise<number | undefined> {
    const { clock } = this.host;
    const startMs = clock.now();
    const waiting = [...this.#calls];
    const known = this.#stored?.version;
    const skipsRead =
      startMs - this.#previousMs < FOLLOWS_MS && waiting.some((call) => call.command && !this.#wouldOvertake(call));
    this.#previousMs = Number.NEGATIVE_INFINITY;
    // Only a closed record needs `nowMs`, and that is always read.
    const {
      nowMs,
      version,
      value,
      isOutdated = false,
    } = skipsRead ? { nowMs: 0, version: known, value: undefined } : await this.records.read(this.#recordName, known);
    // The read may have waited for a connection, so only the write tells how long a round takes.
    const readMs = clock.now();
    const retry = () => this.options.random() * 2 * (clock.now() - readMs);
    // A missing record may have had holders. It is never rebuilt from memory, which may be out of date.
    if (version === undefined) return this.#replace(undefined, this.records.losesNothing ? 1 : 0).then(retry);
    if (value !== undefined && !this.#load(version, value, nowMs, isOutdated))
      return this.#discard(version, isOutdated).then(retry);
    const calls = waiting.filter((call) => this.#calls.has(call) && !this.#wouldOvertake(call));
    const { term, longestMs } = this.#head;
    if (term === 0) {
      // The others must also wait for a session that only this member knows.
      if (longestMs < this.#longestMs) return this.#replace(version, 0).then(retry);
      if (this.#closed?.version !== version) this.#closed = { version, sinceMs: clock.now() };
      if (startMs - this.#closed.sinceMs >= longestMs) return this.#replace(version, termAt(nowMs)).then(retry);
      for (const call of calls) this.#refuse(call, nowMs);
      const leftMs = Math.max(1, Math.ceil(this.#closed.sinceMs + longestMs - clock.now()));
      return leftMs < this.options.sessionTtlMs / POLLS ? leftMs : undefined;
    }
    this.#closed = undefined;
    this.#judge();
    // Queries do not wait for a write that keeps conflicting.
    if (this.#conflictMs !== undefined && !skipsRead)
      for (const call of calls) if (call.query) this.#respond(call, term);
    const hasCommands = this.#verdicts.size > 0 || calls.some(({ command }) => command);
    if (hasCommands && !(await this.#commit(calls, !skipsRead))) return this.#conflicted(readMs) + retry();
    this.#conflictMs = undefined;
    if (!skipsRead) this.#previousMs = clock.now();
    for (const call of calls) if (call.query) this.#respond(call, term);
    return undefined;
  }

  /** A claim waits for that of an earlier firing which has won the race for the record. Otherwise neither would run. */
  #wouldOvertake({ command, yields }: Call): boolean {
    if (command?.type !== 'fire' || !yields || this.host.clock.now() >= yields.untilMs) return false;
    const { atMs, isPending } = this.#table.firings.latest(command.schedule);
    return isPending === true && Number(atMs) > yields.seenMs && Number(atMs) < command.atMs;
  }

  #judge(): void {
    const { clock, cluster } = this.host;
    for (const verdict of this.#expiry.judge(clock.now(), (id) => isGone(cluster, id)).verdicts)
      if ('session' in verdict) this.#verdicts.set(verdict.session, verdict);
    if (this.#table.stats().sessions < LOCK_LIMITS.sessionsMax) return;
    // Scripts that exit without leaving may all be too short to expire a session. An idle one can end at any time.
    for (const { number: session, beats, claims } of this.#table.sessions())
      if (beats > 0 && claims.size === 0) this.#verdicts.set(session, { type: 'expire', session, beats });
  }

  get #recordName(): string {
    return `locks/${this.options.name}`;
  }

  /**
   * @returns false if the record has lost writes, or may have. Its sessions still tell how long to wait.
   * @throws GossipError `ERR_STORAGE`
   */
  #load(version: string, value: string, nowMs: number, isOutdated: boolean): boolean {
    this.#stored = undefined;
    const record = decodeRecord(value);
    const { term, longestMs, table } = record;
    this.#longestMs = Math.max(
      this.#longestMs,
      term === 0 ? longestMs : 0,
      ...table.sessions.map(({ ttlMs }) => ttlMs),
    );
    if (isOutdated || (term > 0 && isRolledBack(record, this.#latest))) return false;
    // A closed record opens with a higher term than the last, unless the backend's clock was set back.
    this.#latest = { ...record, term: term || Math.min((this.#latest?.term ?? 0) + 1, termAt(nowMs)) };
    this.#table.restore(table);
    this.#stored = { version, value };
    this.#head = { term, longestMs };
    // The member that wrote a grant may not have reached this one.
    for (const { number, member, grants } of table.sessions)
      if (member === this.host.cluster.id && grants.length > 0) this.#notify(number);
    return true;
  }

  /** A record that has lost writes may lack holders, tokens and firings, so it is treated like a missing one. */
  async #discard(version: string, isOutdated: boolean): Promise<void> {
    if (!(await this.#replace(version, 0))) return;
    const cause = isOutdated ? 'has restarted from a snapshot' : 'has returned to an older state';
    const effect = `so all locks end and none is granted for ${this.#longestMs / 1000} s`;
    const fix = 'make it keep acknowledged writes (Redis: appendonly yes and appendfsync always)';
    this.host.warn(`the backend ${this.records.label} ${cause}, ${effect}; ${fix}`);
  }

  /** Writes an empty table. The next round reads the outcome. @returns false if another write came first. */
  async #replace(version: string | undefined, term: number): Promise<boolean> {
    this.#stored = undefined;
    const value = encodeRecord({ term, longestMs: this.#longestMs, table: new LockTable().snapshot() });
    const written = await this.records.write(this.#recordName, version, value);
    if (written !== undefined && term === 0) this.#closed = { version: written, sinceMs: this.host.clock.now() };
    return written !== undefined;
  }

  /** Responds for a closed record, which has no session and skips each firing. New sessions go on waiting. */
  #refuse(call: Call, nowMs: number): void {
    const type = call.command?.type;
    if (call.query) this.#respond(call, termAt(nowMs + this.#longestMs));
    else if (type === 'fire') this.#resolve(call, { type: 'fired', outcome: 'skipped' });
    else if (type === 'run') this.#resolve(call, { type: 'ran', wasOpen: false });
    else if (type === 'turn') this.#resolve(call, { type: 'gone' });
  }

  #respond(call: Call, term: number): void {
    this.#resolve(call, runQuery(this.#table, call.query, term, this.host.clock.now() - this.#failedMs));
  }

  #resolve(call: Call, value: unknown): void {
    this.#calls.delete(call);
    call.resolve({ value });
  }

  /** Asks the members with a session to pause, if this one is starved. @returns how long that takes to arrive. */
  #conflicted(writeMs: number): number {
    this.#conflictMs ??= writeMs;
    if (!this.#isStarved) return 0;
    const tripMs = this.host.clock.now() - writeMs;
    // The pause covers that time, the random delay, a read and a write.
    for (const { member } of this.#table.sessions())
      if (member !== this.host.cluster.id) this.options.requestPause(member as MemberId, 5 * tripMs);
    return tripMs;
  }

  /** Applies the verdicts and commands in one write. @returns false if another write came first. */
  async #commit(calls: readonly Call[], hasRead: boolean): Promise<boolean> {
    const before = this.#stored as { version: string; value: string };
    const table = this.#table;
    this.#stored = undefined;
    const { term } = this.#head;
    const verdicts = [...this.#verdicts.values()].map((verdict) => table.apply(verdict, term));
    const commands = calls.flatMap((call) => (call.command ? { call, ...table.apply(call.command, term) } : []));
    const record = { ...this.#head, table: table.snapshot() };
    const value = encodeRecord(record);
    // Without a read, only the write shows that the table is up to date.
    const isSame = hasRead && value === before.value;
    const version = isSame ? before.version : await this.records.write(this.#recordName, before.version, value);
    if (version === undefined) return false;
    this.#stored = { version, value };
    this.#latest = record;
    this.#verdicts.clear();
    for (const { call, response } of commands) this.#resolve(call, response);
    for (const session of new Set([...verdicts, ...commands].flatMap(({ granted }) => granted))) this.#notify(session);
    return true;
  }

  #notify(session: number): void {
    const view = this.#table.view(session);
    if (view) this.options.notify(view.member as MemberId, view.view);
  }
}
