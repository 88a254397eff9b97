/** When a silent seed is asked for its key. */

/** The part of `joinTimeoutMs` after which a silent seed is checked. The rest is left for the check. */
const SILENT_SHARE = 0.3;
/** The longest such pause. Source: that of the default timeout, well within a store's wait for the seeds. */
const PAUSE_MS_MAX = 1500;

export function pauseMsOf(joinTimeoutMs: number): number {
  return Math.min(joinTimeoutMs * SILENT_SHARE, PAUSE_MS_MAX);
}
