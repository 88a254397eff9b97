/** A member's connection to its backend. It puts a timeout on each call, and reconnects after any failure. */
import type { Clock } from '../base/clock.js';
import { sleep, within } from '../base/deadline.js';
import { errorMessage, GossipError, shorten } from '../base/errors.js';
import type { Records } from '../modules/lock/record.js';
import type { Backend, Database, Stored } from './backend.js';

/** The timeout of a connect and of a call. Source: guess; a silent connection must be replaced within 10 s. */
export const CALL_MS = 4000;
/** The least time between two connects. Source: guess. */
const RECONNECT_MS = 1000;
/** A failure that lasts is logged again after this time. */
const LOG_AGAIN_MS = 60_000;

interface Attempt {
  /** Aborts with the first failure. */
  readonly ended: AbortController;
  readonly opened: Promise<Database>;
}

export class Connection implements Records {
  /** Why the latest call failed, if it did. */
  problem: string | undefined;
  /** Runs on each new connection, before any call. */
  prepare: (database: Database) => Promise<void> = async () => {};
  log: (problem: string) => void = () => {};
  #attempt: Attempt | undefined;
  #connectAtMs = Number.NEGATIVE_INFINITY;
  #logged = { problem: '', atMs: 0 };
  #isClosed = false;

  constructor(
    private readonly backend: Backend,
    private readonly clusterName: string,
    readonly clock: Clock,
  ) {}

  get label(): string {
    return this.backend.label;
  }

  /** Aborts when the present connection ends. */
  get ended(): AbortSignal {
    return this.#attempt?.ended.signal ?? AbortSignal.abort();
  }

  /** @throws GossipError `ERR_UNREACHABLE`, after which the call may still take effect. `ERR_CLOSED`. */
  async use<T>(call: (database: Database) => Promise<T>): Promise<T> {
    if (this.#isClosed) throw closed();
    if (!this.#attempt || this.#attempt.ended.signal.aborted) this.#attempt = this.#connect();
    const { ended, opened } = this.#attempt;
    try {
      const database = await opened;
      ended.signal.throwIfAborted();
      const result = await this.limit(call(database), ended.signal);
      this.problem = undefined;
      return result;
    } catch (error) {
      ended.abort(error);
      throw this.#isClosed ? closed() : this.#fail(ended.signal.reason);
    }
  }

  read(name: string, known: string | undefined): Promise<Stored> {
    return this.use((database) => database.read(name, known));
  }

  write(name: string, expected: string | undefined, value: string): Promise<string | undefined> {
    return this.use((database) => database.write(name, expected, value));
  }

  /** Puts the timeout of one call on a step of the present connection. */
  limit<T>(work: Promise<T>, signal = this.ended): Promise<T> {
    return within(this.clock, CALL_MS, { work, signals: [signal] }, `no response in ${CALL_MS / 1000} s`);
  }

  close(): void {
    this.#isClosed = true;
    this.#attempt?.ended.abort();
  }

  #connect(): Attempt {
    const { backend, clusterName, clock } = this;
    const ended = new AbortController();
    const { signal } = ended;
    const open = async () => {
      const waitMs = this.#connectAtMs - clock.now();
      if (waitMs > 0) await sleep(clock, waitMs, { signals: [signal] });
      signal.throwIfAborted();
      this.#connectAtMs = clock.now() + RECONNECT_MS;
      const lost = (error: Error) => ended.abort(error);
      const database = await this.limit(backend.connect({ clusterName, signal, lost }), signal);
      await within(clock, 2 * CALL_MS, { work: this.prepare(database), signals: [signal] });
      return database;
    };
    return { ended, opened: open() };
  }

  /** The error has no `cause`, because a driver's error may contain the password. */
  #fail(error: unknown): GossipError {
    const problem = `cannot use the backend ${this.label}: ${shorten(errorMessage(error))}`;
    const atMs = this.clock.now();
    this.problem = problem;
    if (problem !== this.#logged.problem || atMs - this.#logged.atMs >= LOG_AGAIN_MS) {
      this.#logged = { problem, atMs };
      this.log(problem);
    }
    return new GossipError('ERR_UNREACHABLE', problem);
  }
}

function closed(): GossipError {
  return new GossipError('ERR_CLOSED', 'the connection to the backend is closed');
}
