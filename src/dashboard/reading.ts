/**
 * Shares one kind of request to the cluster among all open tabs. Only a tab's poll starts a request,
 * so a dashboard without tabs has no timer and sends nothing.
 */
import { errorMessage } from '../base/errors.js';
import type { Reading } from './view.js';

export interface Reader<T> {
  /** Starts a request, unless one is in flight or the last is recent. Never rejects. */
  refresh(): Promise<void>;
  latest(): Reading<T>;
}

/** Creates a reader that calls `read` at most once per interval, also if it fails. */
export function createReader<T>(read: () => Promise<T>, intervalMs: () => number, now: () => number): Reader<T> {
  let value: T | undefined;
  let error: string | undefined;
  let valueMs = 0;
  let startedMs = Number.NEGATIVE_INFINITY;
  let inFlight: Promise<void> | undefined;

  async function run(): Promise<void> {
    startedMs = now();
    try {
      value = await read();
      valueMs = now();
      error = undefined;
    } catch (cause) {
      error = `The cluster could not be read: ${errorMessage(cause)}.`;
    }
  }

  return {
    async refresh() {
      // A tab that polls once per interval must not be turned away for arriving a little early.
      if (!inFlight && now() - startedMs >= 0.9 * intervalMs()) {
        inFlight = run().then(() => {
          inFlight = undefined;
        });
      }
      await inFlight;
    },
    latest: () => ({ value, error, ageMs: value === undefined ? 0 : now() - valueMs, intervalMs: intervalMs() }),
  };
}
