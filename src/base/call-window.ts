/**
 * The calls of a leaf or client that its gateway has not confirmed, in order. It limits how many
 * are in flight, and keeps them for the next connection.
 */

/** The size of a packet beside its payload, rounded up. */
export const HEAD_BYTES = 100;
/**
 * A call waits while more than this has not reached the gateway, so that its deadline does not run in the queue of
 * a slow link. Source: 16 s at 128 kbit/s; with a message of 1 MiB, less than the deadline.
 */
const AHEAD_BYTES_MAX = 256 * 1024;

export class CallWindow<Call> {
  /** The calls that were sent on this connection, with their number on it, counted from 1. */
  readonly sent = new Map<Call, { readonly place: number; readonly bytes: number }>();
  /** The calls that wait for a connection or for capacity, with their sizes. */
  readonly waiting = new Map<Call, number>();
  /** How many calls were sent on this connection. */
  count = 0;
  waitingBytes = 0;
  #sentBytes = 0;
  /** The last place that has reached the gateway, and the total size of the later calls in `sent`. */
  #arrived = 0;
  #aheadBytes = 0;

  constructor(private readonly bytesOf: (call: Call) => number) {}

  get calls(): Call[] {
    return [...this.sent.keys(), ...this.waiting.keys()];
  }

  get next(): Call | undefined {
    return this.waiting.keys().next().value;
  }

  /** Whether calls wait because the link may still be busy with earlier ones. */
  get isAhead(): boolean {
    return this.#aheadBytes > AHEAD_BYTES_MAX;
  }

  /** Whether the waiting calls would exceed a limit with this one. A single call always fits. */
  overflows(call: Call, callsMax: number, bytesMax: number): boolean {
    const { size } = this.waiting;
    return size >= callsMax || (size > 0 && this.waitingBytes + this.bytesOf(call) > bytesMax);
  }

  add(call: Call): void {
    const bytes = this.bytesOf(call);
    this.waiting.set(call, bytes);
    this.waitingBytes += bytes;
  }

  /** Whether the gateway's terms allow this call now. @param isUrgent - it will overtake the calls in flight. */
  hasRoom(call: Call, terms: { messages: number; bytes: number }, isUrgent = false): boolean {
    if (!isUrgent && this.isAhead) return false;
    const { size } = this.sent;
    const bytes = this.#sentBytes + this.bytesOf(call) + (size + 1) * HEAD_BYTES;
    return size === 0 || (size < terms.messages && bytes <= terms.bytes);
  }

  /** Records that a waiting call is sent. */
  send(call: Call): void {
    const bytes = this.bytesOf(call);
    this.remove(call);
    this.sent.set(call, { place: ++this.count, bytes });
    this.#sentBytes += bytes;
    this.#aheadBytes += bytes;
  }

  /** Records that the calls up to this place have reached the gateway, although they may have no result yet. */
  arrived(count: number): void {
    this.#arrived = count;
    this.#aheadBytes = 0;
    for (const { place, bytes } of this.sent.values()) if (place > count) this.#aheadBytes += bytes;
  }

  remove(call: Call): void {
    const { place = 0, bytes = 0 } = this.sent.get(call) ?? {};
    this.#sentBytes -= bytes;
    if (place > this.#arrived) this.#aheadBytes -= bytes;
    this.waitingBytes -= this.waiting.get(call) ?? 0;
    this.sent.delete(call);
    this.waiting.delete(call);
  }

  /** Starts a new connection, on which these calls will be sent. The others are forgotten. */
  restart(calls: readonly Call[]): void {
    this.sent.clear();
    this.waiting.clear();
    this.count = this.#arrived = this.#aheadBytes = this.#sentBytes = this.waitingBytes = 0;
    for (const call of calls) this.add(call);
  }
}
