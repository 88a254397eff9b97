/** Derives the state of a leaf from how long it has been silent. */

/**
 * The ping intervals of silence until a leaf is suspect, and until it is dead. All members then know within two
 * intervals.
 */
const SUSPECT_INTERVALS = 1.4;
const DEAD_INTERVALS = 1.7;
/** A hidden page may run only once a minute. Source: Chromium's intensive throttling, plus a margin. */
const HIDDEN_MS = 75_000;

export function judge(
  { lastReceivedMs, hidden }: { readonly lastReceivedMs: number; readonly hidden: boolean },
  nowMs: number,
  pingIntervalMs: number,
): 'alive' | 'suspect' | 'dead' {
  const silentMs = nowMs - lastReceivedMs;
  const suspectMs = hidden ? Math.max(HIDDEN_MS, pingIntervalMs) : pingIntervalMs * SUSPECT_INTERVALS;
  if (silentMs < suspectMs) return 'alive';
  return silentMs < suspectMs + pingIntervalMs * (DEAD_INTERVALS - SUSPECT_INTERVALS) ? 'suspect' : 'dead';
}
