/** Logs a failure that keeps repeating only once in a while. */
import { inContextOf } from './async-context.js';
import { copyError } from './copy-error.js';
import { errorMessage, errorStack, hideUrlSecrets, shorten } from './errors.js';
import type { Logger } from './logger.js';

/** Source: guess, so that a log of the last minutes shows a failure that continues. */
const INTERVAL_MS = 60_000;
/** The failures that are remembered. The one that was logged longest ago is forgotten first. Source: guess. */
const FAILURES_MAX = 256;
/**
 * The different failures of one source that are logged in an interval. A message may quote what a peer sent. Source:
 * guess.
 */
const PER_SOURCE_MAX = 20;

/**
 * Describes anything that was thrown, with its causes: `fetch` and Node's connection errors have the reason only there,
 * and some database clients throw plain objects. Hides the secrets of URLs. Never throws itself.
 */
export function describeFailure(error: unknown): string {
  let text = '';
  try {
    for (let depth = 0, one = error; depth < 4 && (depth === 0 || one); depth++) {
      const { message, code, status, cause, errors } = Object(one);
      const part = String(message ?? code ?? status ?? one);
      if (!text.includes(part)) text += text ? `: ${part}` : part;
      one = cause ?? errors?.[0];
    }
  } catch {
    text ||= errorMessage(error);
  }
  return hideUrlSecrets(text);
}

/** Decides when a failure is logged. Clients write their own lines, and load only this class. */
export class RecentFailures {
  readonly #logged = new Map<string, { source: string; atMs: number; repeats: number }>();

  constructor(
    private readonly clock: { now(): number },
    private readonly intervalMs = INTERVAL_MS,
  ) {}

  /**
   * Records a failure. Two are identical if they have the same `source`, error message and place in the code.
   * @returns the number of identical failures that a log line now stands for; 0 if none is due.
   */
  record(source: string, error: unknown = ''): number {
    const key = shorten(`${source} ${errorStack(error)?.match(/:\d+:\d+/)} ${describeFailure(error)}`);
    const atMs = this.clock.now();
    const last = this.#logged.get(key);
    if (last && atMs - last.atMs < this.intervalMs) {
      last.repeats++;
      return 0;
    }
    let recent = 0;
    for (const one of this.#logged.values()) if (one.source === source && atMs - one.atMs < this.intervalMs) recent++;
    if (recent >= PER_SOURCE_MAX) return 0;
    this.#logged.delete(key);
    this.#logged.set(key, { source, atMs, repeats: 0 });
    if (this.#logged.size > FAILURES_MAX) this.#logged.delete(this.#logged.keys().next().value as string);
    return 1 + (last?.repeats ?? 0);
  }
}

export class Failures extends RecentFailures {
  /** Records a failure, and logs it with its stack if that is due. */
  log(write: Logger['error'], message: string, error: unknown, fields?: object, source = message): void {
    if (!this.record(source, error)) return;
    // pino serializes an `Error` only under this name.
    const err = copyError(error);
    inContextOf(error, () =>
      write(message, { ...fields, error: shorten(describeFailure(error)), stack: err.stack, err }),
    );
  }
}
