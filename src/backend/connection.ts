/** A member's connection to its backend. It puts a timeout on each call, and reconnects after a failure. */

import type { Clock } from '../base/clock.js';
import { cutError } from '../base/cut.js';
import { sleep, within } from '../base/deadline.js';
import { whenAborted } from '../base/drive.js';
import { errorMessage, GossipError, shorten } from '../base/errors.js';
import { UNTRACED } from '../base/tracing.js';
import type { LogPage, LogPosition, Logs } from '../modules/backend-logs.js';
import type { BackendStats, Records } from '../modules/lock/record.js';
import {
  type Backend,
  type Database,
  type Hints,
  RefusedError,
  type Registration,
  type SavingRisk,
  type Stored,
} from './backend.js';

/** The timeout of a connect and of a call. Source: guess; a silent connection must be replaced within 10 s. */
export const CALL_MS = 4000;
/** How long a connect that has timed out may still succeed. Source: two name servers that time out after 5 s each. */
const SLOW_CONNECT_MS = 15_000;
/** The least time between two connects, and the delay of a refused call's error. Source: guess. */
const RECONNECT_MS = 1000;
/** A failure that lasts is logged again after this time. */
const LOG_AGAIN_MS = 60_000;
/** How soon advice ends after the database's settings were corrected. Source: guess. */
const CHECK_AGAIN_MS = 60_000;

interface Attempt {
  /** Aborts with the first failure. */
  readonly ended: AbortController;
  readonly opened: Promise<Database>;
}

/** One call of the adapter's `connect`. */
interface Dial {
  readonly startMs: number;
  /** Closes its sockets. */
  readonly ended: AbortController;
  readonly opened: Promise<Database>;
}

/** One check of the database's settings. */
interface Check {
  readonly database: Database;
  /** The end of that connection. */
  readonly ended: AbortSignal;
  readonly risk: Promise<SavingRisk | undefined>;
  readonly atMs: number;
}

export class BackendConnection implements Records, Logs {
  /** Runs on each new connection, before any call. It must limit its steps, and a second connect to `connectMs`. */
  prepare: (database: Database, connectMs: number) => Promise<void> = async () => {};
  log: (problem: string) => void = () => {};
  warn: (advice: string) => void = () => {};
  /** Why the database may lose the writes of durable stores. */
  advice: string | undefined;
  allowsLossy = false;
  /** Wraps each call, with the connect and `prepare` that it causes. */
  tracer = UNTRACED;
  #attempt: Attempt | undefined;
  /** Why the latest call failed, unless it was only refused. */
  #failure: string | undefined;
  /** Why the database refuses writes. Reads and the relay may succeed meanwhile. */
  #refusal: string | undefined;
  /**
   * A connect that has timed out, and competes with the next ones. So a slow server is reached without a longer
   * timeout, which would delay the recovery from a silent one.
   */
  #slow: Dial | undefined;
  #connectAtMs = Number.NEGATIVE_INFINITY;
  #logged = { problem: '', atMs: 0 };
  #checked: Check | undefined;
  /** The last store that asked was told of lossy settings. */
  #wasLossy = false;
  /** The running checks. Stores that retry together share one. */
  #checks = 0;
  /** The adapter's latest warning. */
  #warning: string | undefined;
  #isClosed = false;
  readonly #hints: Hints = {};
  readonly #counts = { calls: 0, errors: 0, totalMs: 0, latencyMs: 0 };
  /** The end of the latest connection on which a call has succeeded. */
  #working: AbortSignal | undefined;

  constructor(
    private readonly backend: Backend,
    private readonly clusterName: string,
    readonly clock: Clock,
  ) {}

  get label(): string {
    return this.backend.label;
  }

  /** Why the backend cannot be used, or only in part. */
  get problem(): string | undefined {
    return this.#failure ?? this.#refusal;
  }

  get hasSlowConnect(): boolean {
    return this.#slow !== undefined;
  }

  get isDown(): boolean {
    return this.#failure !== undefined;
  }

  /** Aborts when the present connection ends. */
  get ended(): AbortSignal {
    return this.#attempt?.ended.signal ?? AbortSignal.abort();
  }

  stats(): BackendStats {
    return { connected: this.#working?.aborted === false, ...this.#counts };
  }

  /** @throws GossipError `ERR_UNREACHABLE`, after which the call may still take effect. `ERR_CLOSED`. */
  use<T>(call: (database: Database) => Promise<T>): Promise<T> {
    return this.tracer.run('backend', this.label, () => this.#use(call));
  }

  async #use<T>(call: (database: Database) => Promise<T>): Promise<T> {
    if (this.#isClosed) throw closed();
    if (!this.#attempt || this.#attempt.ended.signal.aborted) this.#attempt = this.#connect();
    const { ended, opened } = this.#attempt;
    try {
      const database = await opened;
      ended.signal.throwIfAborted();
      const startMs = this.clock.now();
      const result = await this.limit(call(database), ended.signal);
      this.#failure = undefined;
      this.#working = ended.signal;
      this.#counts.calls++;
      this.#counts.latencyMs = this.clock.now() - startMs;
      this.#counts.totalMs += this.#counts.latencyMs;
      return result;
    } catch (error) {
      this.#counts.errors++;
      // The errors have no `cause`, because a driver's error may contain the password.
      if (error instanceof RefusedError) {
        const refusal = this.#report(error);
        this.#refusal = refusal;
        // Callers retry at once.
        await sleep(this.clock, RECONNECT_MS, { signals: [ended.signal] });
        throw new GossipError('ERR_UNREACHABLE', refusal);
      }
      ended.abort(error);
      if (this.#isClosed) throw closed();
      this.#failure = this.#report(ended.signal.reason);
      throw this.#working === ended.signal
        ? cutError(this.#failure)
        : new GossipError('ERR_UNREACHABLE', this.#failure);
    }
  }

  /** Each renewal also finds out whether the database still refuses writes. */
  async register(entry: Registration, ttlMs: number): Promise<void> {
    const refusal = await this.use((database) => database.register(entry, ttlMs));
    this.#refusal = refusal && this.#report(refusal);
  }

  read(name: string, known: string | undefined): Promise<Stored> {
    return this.use((database) => database.read(name, known));
  }

  write(name: string, expected: string | undefined, value: string): Promise<string | undefined> {
    return this.use((database) => database.write(name, expected, value));
  }

  appendLog(name: string, bytes: Uint8Array): Promise<void> {
    return this.use((database) => database.appendLog(name, bytes));
  }

  async readLog(name: string, after: LogPosition | undefined): Promise<LogPage> {
    const page = await this.use((database) => {
      this.#checkSaving(database);
      return database.readLog(name, after);
    });
    const first = after && page.continues ? after.number + 1 : (page.items[0]?.number ?? 0);
    const gap = page.items.findIndex(({ number, id }, at) => number !== first + at || !id);
    if (gap < 0) return page;
    const cause = `item ${first + gap} of the log "${name}" in ${this.label} is missing or damaged`;
    throw new GossipError('ERR_STORAGE', `${cause}; restore a backup, or delete the whole log`);
  }

  /** Each piece has its own timeout, and other calls run between them. */
  async trimLog(name: string, before: LogPosition): Promise<void> {
    while (await this.use((database) => database.trimLog(name, before)));
  }

  hasRoom(bytes: number): Promise<boolean> {
    return this.use(async (database) => database.hasRoom?.(bytes) ?? true);
  }

  async lossySettings(): Promise<string | undefined> {
    // The caller may try again as soon as the settings are corrected.
    if (this.#wasLossy) await this.use(async (database) => this.#checkSaving(database, this.#checks ? undefined : 0));
    const check = this.#checked;
    const risk = await check?.risk;
    // A database that has gone away looks like one that hides its settings.
    if (!check || check.ended.aborted)
      throw new GossipError('ERR_UNREACHABLE', 'the connection to the backend has ended');
    this.#wasLossy = risk?.isLossy === true;
    return risk?.isLossy ? risk.cause : undefined;
  }

  /** Puts the timeout of one call on a step of the present connection. */
  limit<T>(work: Promise<T>, signal = this.ended, ms = CALL_MS): Promise<T> {
    return within(this.clock, ms, { work, signals: [signal] }, `no response in ${Math.round(ms / 1000)} s`);
  }

  close(): void {
    this.#isClosed = true;
    this.#attempt?.ended.abort();
    this.#slow?.ended.abort();
  }

  /** Asks once for each connection, and again while there is advice. */
  #checkSaving(database: Database, againMs = CHECK_AGAIN_MS): void {
    const atMs = this.clock.now();
    if (this.#checked?.database === database && (!this.advice || atMs - this.#checked.atMs < againMs)) return;
    this.#checked = { database, atMs, ended: this.ended, risk: this.#advise(database, this.ended) };
  }

  async #advise(database: Database, ended: AbortSignal): Promise<SavingRisk | undefined> {
    this.#checks++;
    const risk = await Promise.resolve(database.checkSaving?.(CALL_MS)).finally(() => this.#checks--);
    if (ended.aborted) return undefined;
    const advice =
      risk && `the backend ${this.label} does not save every write, so durable stores can lose data: ${risk.cause}`;
    if (advice && advice !== this.advice) this.warn(advice);
    this.advice = advice;
    return risk;
  }

  #connect(): Attempt {
    const { clock } = this;
    const ended = new AbortController();
    const { signal } = ended;
    const open = async () => {
      const waitMs = this.#connectAtMs - clock.now();
      if (waitMs > 0) await sleep(clock, waitMs, { signals: [signal] });
      signal.throwIfAborted();
      this.#connectAtMs = clock.now() + RECONNECT_MS;
      const dial = await this.#firstDial(signal);
      whenAborted(signal, () => dial.ended.abort());
      whenAborted(dial.ended.signal, () => ended.abort(dial.ended.signal.reason));
      const database = await dial.opened;
      await this.prepare(database, CALL_MS + Math.min(clock.now() - dial.startMs, SLOW_CONNECT_MS));
      return database;
    };
    return { ended, opened: open() };
  }

  /** Starts a connect. Resolves with it or with the slow one, whichever ends first, and closes the other. */
  async #firstDial(signal: AbortSignal): Promise<Dial> {
    const { backend, clusterName, clock } = this;
    const ended = new AbortController();
    let fix: string | undefined;
    const opened = backend.connect({
      clusterName,
      signal: ended.signal,
      hints: this.#hints,
      lost: (error) => ended.abort(error),
      warn: (text) => {
        if (text !== this.#warning) this.warn(`the backend ${this.label}: ${text}`);
        this.#warning = text;
      },
      ifSilent: (text) => {
        fix = text;
      },
    });
    const dials = [...(this.#slow ? [this.#slow] : []), { startMs: clock.now(), ended, opened }];
    this.#slow = undefined;
    let kept: Dial | undefined;
    try {
      kept = await this.limit(Promise.race(dials.map((dial) => dial.opened.then(() => dial))), signal);
      return kept;
    } catch (error) {
      if ((error as GossipError).code !== 'ERR_TIMEOUT' || this.#isClosed) throw error;
      kept = this.#slow = dials.find(({ startMs }) => clock.now() - startMs < SLOW_CONNECT_MS);
      // If the URL has worked before, this is an outage.
      throw fix && !this.#working ? new GossipError('ERR_TIMEOUT', `${errorMessage(error)}. ${fix}`) : error;
    } finally {
      for (const dial of dials) if (dial !== kept) dial.ended.abort();
    }
  }

  /** Logs a problem unless it has just been logged. @returns its text. */
  #report(error: unknown): string {
    const problem = `cannot use the backend ${this.label}: ${shorten(errorMessage(error))}`;
    const atMs = this.clock.now();
    if (problem !== this.#logged.problem || atMs - this.#logged.atMs >= LOG_AGAIN_MS) {
      this.#logged = { problem, atMs };
      this.log(problem);
    }
    return problem;
  }
}

function closed(): GossipError {
  return new GossipError('ERR_CLOSED', 'the connection to the backend is closed');
}
