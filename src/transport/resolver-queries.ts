/**
 * The DNS queries of one record type, and the last answer for each name. The system's lookups cannot be cancelled, and
 * share a few threads with the application's own, so a name has one query at a time.
 */
import { errorMessage, GossipError } from '../base/errors.js';
import { inBackground, PLATFORM_CLOCK } from '../base/io-clock.js';

/** The most names that are remembered. Source: guess; more than a cluster has members. */
export const NAMES_MAX = 4_096;
/** A query that has not ended by then is given up. Source: twice the timeouts of glibc with three servers. */
const GIVE_UP_MS = 60_000;
/** A query that takes this long is reported. Source: guess, above the answer of any working server. */
const SILENT_MS = 2_000;

interface Query<T> {
  readonly answer: Promise<T[]>;
  readonly startMs: number;
}

interface Source<T> {
  /** The record type, for messages. */
  readonly what: string;
  /** Returns the usable records. */
  ask(name: string): Promise<T[]>;
  /** An answer differs from the one before it. */
  changed(): void;
  /** A dial has got no answer. */
  warn(problem: string): void;
}

export class Queries<T> {
  readonly #pending = new Map<string, Query<T>>();
  readonly #last = new Map<string, T[]>();

  constructor(private readonly source: Source<T>) {}

  /** The answer to a query that starts after this call, which voters rely on. @throws {GossipError} `ERR_RESOLVE` */
  async current(name: string): Promise<T[]> {
    const earlier = this.#pending.get(name);
    if (earlier) await earlier.answer;
    return this.#query(name).answer;
  }

  /**
   * The answer of DNS, or the last one if the query fails or has run for `patienceMs`.
   * @throws {GossipError} `ERR_RESOLVE` if there is neither.
   */
  async forDial(name: string, patienceMs: number): Promise<T[]> {
    const { what, warn } = this.source;
    const { answer, startMs } = this.#query(name);
    const ageMs = performance.now() - startMs;
    if (ageMs >= SILENT_MS) warn(`the lookup of the ${what} of ${name} has had no answer for ${Math.round(ageMs)} ms`);
    const last = this.#last.get(name);
    if (last && ageMs >= patienceMs) return last;
    return new Promise((resolve, reject) => {
      const cancel = last && PLATFORM_CLOCK.schedule(patienceMs - ageMs, () => resolve(last));
      const failed = (error: GossipError) => {
        // The name of a pod disappears whenever it is replaced.
        if (!last || isOutage(error)) warn(error.message);
        if (last) resolve(last);
        else reject(error);
      };
      answer.then(resolve, failed).finally(cancel);
    });
  }

  /** The last answer, or a first one. @throws {GossipError} `ERR_RESOLVE` */
  async any(name: string): Promise<T[]> {
    return this.#last.get(name) ?? this.#query(name).answer;
  }

  /** Whether the name has ever had an answer. */
  knows(name: string): boolean {
    return this.#last.has(name);
  }

  #query(name: string): Query<T> {
    let query = this.#pending.get(name);
    if (!query) {
      query = { answer: this.#ask(name).finally(() => this.#pending.delete(name)), startMs: performance.now() };
      this.#pending.set(name, query);
    }
    return query;
  }

  async #ask(name: string): Promise<T[]> {
    const { what, ask, changed } = this.source;
    let cancel = () => {};
    const found = await new Promise<T[]>((resolve, reject) => {
      const giveUp = () => reject(Object.assign(new Error(`no answer within ${GIVE_UP_MS} ms`), { code: 'ETIMEOUT' }));
      cancel = inBackground(PLATFORM_CLOCK, GIVE_UP_MS, giveUp);
      ask(name).then(resolve, reject);
    })
      .catch((cause) => {
        if (cause instanceof GossipError) throw cause;
        throw new GossipError('ERR_RESOLVE', `cannot look up the ${what} of ${name}: ${errorMessage(cause)}`, {
          cause,
        });
      })
      .finally(() => cancel());
    const before = this.#last.get(name);
    this.#last.delete(name);
    this.#last.set(name, found);
    if (this.#last.size > NAMES_MAX) this.#last.delete(this.#last.keys().next().value as string);
    if (before && textOf(before) !== textOf(found)) changed();
    return found;
  }
}

/** Whether a lookup has failed for another reason than that the name has no such record. */
export function isOutage(error: unknown): boolean {
  const { code } = ((error as Error).cause ?? {}) as { code?: unknown };
  return typeof code === 'string' && !/NOTFOUND|NODATA|NONAME/.test(code);
}

/** Servers rotate their records, so the order is ignored. */
function textOf(records: readonly unknown[]): string {
  return String(records.map((record) => JSON.stringify(record)).sort());
}
