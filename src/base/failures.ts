/** What the log is told when an application's own code fails, or an effect: one that repeats word for word is told once in a while. */
import { errorMessage } from './errors.js';

interface Log {
  warn(message: string, fields?: Record<string, unknown>): void;
  error(message: string, fields?: Record<string, unknown>): void;
}

/** A failure that goes on is told again after this. Source: guess, so that a log of the last minutes has it. */
const AGAIN_MS = 60_000;

export class Failures {
  /** What each kind was last. */
  readonly #told = new Map<string, { text: string; atMs: number }>();

  /** @param now - milliseconds that never go back. */
  constructor(
    private readonly log: Log,
    private readonly now: () => number,
  ) {}

  /** @param message - what has failed, in words of ours: each is remembered. */
  tell(message: string, error: unknown, level: 'warn' | 'error' = 'error'): void {
    const text = errorMessage(error);
    const atMs = this.now();
    const last = this.#told.get(message);
    if (last?.text === text && atMs - last.atMs < AGAIN_MS) return;
    this.#told.set(message, { text, atMs });
    const stack = error instanceof Error ? error.stack : undefined;
    this.log[level](message, { error: text, stack });
  }
}
