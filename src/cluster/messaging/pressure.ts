/**
 * Backpressure for broadcasts. It counts the bytes that the carriers have not taken yet. Above a low mark, callers that
 * await `broadcast()` wait. Above the limit, broadcasts are refused.
 */
import { GossipError } from '../../base/errors.js';

/** Callers that wait continue below this share of the limit. Source: guess. */
const LOW_SHARE = 0.25;
const NO_WAIT = Promise.resolve();

export class Pressure {
  /** Bytes that the carriers have not taken yet. */
  bytes = 0;
  /** What all waiting callers await. */
  #room: Promise<void> | undefined;
  #endWait = (_?: GossipError) => {};

  constructor(protected readonly bytesMax: number) {}

  /**
   * Refuses a broadcast when the limit has no room for it.
   * @param drop - counts the refusal.
   * @returns the rejection for the caller, who need not await it. `undefined`: there is room.
   */
  refuse(bytes: number, drop: (why: string) => void): Promise<never> | undefined {
    if (this.bytes + bytes <= this.bytesMax) return undefined;
    const why = 'the broadcast queue is full (limits.broadcastQueueBytesMax); await broadcast()';
    drop(why);
    const refused = Promise.reject(new GossipError('ERR_OVERLOADED', why));
    refused.catch(() => {});
    return refused;
  }

  /** The carrier has taken so many bytes. */
  taken(bytes: number): void {
    this.bytes -= bytes;
    if (this.isLow) this.free();
  }

  /** Resolves when more may be sent, mostly at once. */
  room(): Promise<void> {
    if (this.isLow) return NO_WAIT;
    if (!this.#room) {
      this.#room = new Promise((resolve, reject) => {
        this.#endWait = (why) => (why ? reject(why) : resolve());
      });
      // Callers that do not await `broadcast()` must not get an unhandled rejection.
      this.#room.catch(() => {});
    }
    return this.#room;
  }

  /** Releases all waiting callers. @param why - rejects them with this. */
  free(why?: GossipError): void {
    this.#endWait(why);
    this.#room = undefined;
  }

  /** Whether nobody needs to wait. */
  get isLow(): boolean {
    return this.bytes < this.bytesMax * LOW_SHARE;
  }
}
