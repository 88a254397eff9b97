/**
 * A member that may have lost a handler's response marks its leave, so that no caller takes its call for one that has
 * not run. The mark is a full counter in the incarnation, which every release passes on unchanged.
 */
import type { Hlc, HlcTime } from '../../base/hlc.js';

const COUNTER = 1023n;

export function isMarked(incarnation: HlcTime): boolean {
  return (incarnation & COUNTER) === COUNTER;
}

/** Advances the clock so that its next time has the mark, or does not have it. */
export function prepareMark(hlc: Hlc, nowMs: number, marks: boolean): void {
  const next = hlc.now(nowMs) + 1n;
  if (marks) hlc.observe((next | COUNTER) - 1n);
  else if (isMarked(next)) hlc.observe(next);
}
