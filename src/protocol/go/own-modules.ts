/**
 * Refusals for requests from the Go library's own modules: locks, key-value stores and partitions. These modules call
 * every member, even one that does not run them, and wait two seconds for a response. So we respond at once with the
 * refusal that each module expects.
 */

const NOT_LEADER = 'not leader';
const NOT_OK = { ok: false };
/** The response to a change or a read: unavailable, and nothing was done. */
const UNAVAILABLE = { st: 5 };

/**
 * The refusals, by the request's type. A Go peer reads missing fields as zero. @source github.com/paularlott/gossip,
 * lock, kv and partition
 */
export const REFUSALS: Readonly<Record<number, Readonly<Record<string, unknown>>>> = {
  // Locks: acquire, release, extend, query. Without the reason a query would read as "free".
  74: { g: false, r: NOT_LEADER },
  75: { r: false, rs: NOT_LEADER },
  76: { e: false, r: NOT_LEADER },
  77: { h: false, r: NOT_LEADER },
  // Lock replicas: push, state.
  78: { a: false },
  80: { e: [] },
  // Key-value stores: push, state.
  84: { a: false },
  86: { e: [] },
  // Partitions: heartbeat, promise, write, change, state, claim, read.
  94: NOT_OK,
  95: NOT_OK,
  96: NOT_OK,
  97: UNAVAILABLE,
  98: { c: [], pr: [] },
  102: NOT_OK,
  103: UNAVAILABLE,
};
