/**
 * Backpressure for callers of `broadcast()`. The core decides when they wait
 * (`protocol/broadcast/feeds.ts`); this file has the promises.
 */
import type { Clock } from '../../base/clock.js';
import { GossipError } from '../../base/errors.js';

const NO_WAIT = Promise.resolve();
/**
 * After so many broadcasts, a caller that awaits them continues in the next turn of the event loop.
 * Source: guess, a few milliseconds.
 */
const TURN_AFTER = 256;

/** The state of the queues to all neighbors. */
interface Queues {
  readonly isFull: boolean;
  readonly backlogBytes: number;
  readonly queuedBytes: number;
}

export class Pressure {
  /** What all waiting callers await. */
  #room: Promise<void> | undefined;
  #endWait = (_?: GossipError) => {};
  #broadcasts = 0;
  /** The queues were full at the last broadcast. A caller that awaits each one is never refused. */
  #wasFull = false;

  constructor(
    private readonly queues: Queues,
    private readonly bytesMax: number,
    private readonly clock: Pick<Clock, 'afterTurn'>,
  ) {}

  get bytes(): number {
    return this.queues.queuedBytes;
  }

  /**
   * Refuses a broadcast when the limit has no room for it.
   * @param drop - counts the refusal.
   * @returns the rejection for the caller, who need not await it. `undefined`: there is room.
   */
  refuse(bytes: number, drop: (why: string) => void): Promise<never> | undefined {
    const isOver = (this.#wasFull ? this.queues.backlogBytes : 0) + bytes > this.bytesMax;
    this.#wasFull = this.queues.isFull;
    if (!isOver) return undefined;
    const why = 'the broadcast queue is full (limits.broadcastQueueBytesMax); await broadcast()';
    drop(why);
    const refused = Promise.reject(new GossipError('ERR_OVERLOADED', why));
    refused.catch(() => {});
    return refused;
  }

  /** Resolves when more may be sent, mostly at once. */
  room(): Promise<void> {
    if (!this.queues.isFull) {
      // Without this pause, a loop that awaits each broadcast would block timers and sockets until the queue is full.
      const { afterTurn } = this.clock;
      return afterTurn && ++this.#broadcasts % TURN_AFTER === 0 ? new Promise(afterTurn) : NO_WAIT;
    }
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
    this.#wasFull = false;
  }
}
