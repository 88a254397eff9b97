/** Computes the cluster's traffic per second from the counters in consecutive status reports. */
import type { MemberStatus } from '../modules/admin/types.js';
import type { Rates } from './view.js';

type Counters = MemberStatus['counters'];

/**
 * Returns a function that takes each report, and returns the rates since the previous one. It
 * returns `undefined` for the first report, and for one that follows a gap above `gapMsMax`.
 */
export function createRateMeter(): (
  members: readonly MemberStatus[],
  nowMs: number,
  gapMsMax: number,
) => Rates | undefined {
  let previous = new Map<string, Counters>();
  let previousMs = Number.NEGATIVE_INFINITY;
  return (members, nowMs, gapMsMax) => {
    const [before, gapMs] = [previous, nowMs - previousMs];
    previous = new Map(members.map(({ id, counters }) => [id, counters]));
    previousMs = nowMs;
    if (gapMs <= 0 || gapMs > gapMsMax) return undefined;
    const rate = (name: keyof Counters) => {
      let sum = 0;
      for (const { id, counters } of members) {
        // A new member has no earlier total, and the total of a restarted one has dropped.
        const increase = counters[name] - (before.get(id)?.[name] ?? counters[name]);
        if (increase > 0) sum += increase;
      }
      return (sum * 1000) / gapMs;
    };
    return {
      messages: [rate('messagesSent')],
      // Leaves send no reports, so their broadcasts count only where they are received.
      broadcasts: [rate('broadcastsSent'), rate('broadcastsReceived')],
      requests: [rate('requestsSent'), rate('requestsReceived')],
      frames: [rate('framesSent'), rate('framesReceived')],
    };
  };
}
