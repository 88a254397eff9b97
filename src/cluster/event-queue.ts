/**
 * The iterator of `cluster.events()`. When it is full, it skips only events that later ones have made obsolete, so a
 * slow loop still ends with the right members. The member table then bounds its growth.
 */
import type { ClusterEvent } from './events.js';

/** The metadata in a full queue. */
const BYTES_MAX = 16 * 1024 * 1024;

export class EventQueue implements AsyncIterableIterator<ClusterEvent> {
  #items: { readonly event: ClusterEvent; readonly bytes: number }[] = [];
  #bytes = 0;
  readonly #readers: ((result: IteratorResult<ClusterEvent>) => void)[] = [];
  #hasEnded = false;

  /** @param queues - has this queue until it ends. */
  constructor(
    private readonly max: number,
    private readonly skipped: () => void,
    private readonly queues: Set<EventQueue>,
  ) {
    queues.add(this);
  }

  /** @param bytes - the size of the member's metadata. */
  push(event: ClusterEvent, bytes = 0): void {
    this.#items.push({ event, bytes });
    this.#bytes += bytes;
    this.#serve();
    if (this.#items.length > this.max || this.#bytes > BYTES_MAX) this.#skipBefore(event);
  }

  /** Skips the member's previous event of this type, or all its events if it has come and gone unread. */
  #skipBefore(latest: ClusterEvent): void {
    const visit: number[] = [];
    for (let at = this.#items.length - 1; at >= 0; at--) {
      const event = this.#items[at]?.event as ClusterEvent;
      if (event.member.id !== latest.member.id) continue;
      visit.push(at);
      if ('previous' in event && event.previous === 'unknown') {
        if (latest.type === 'removed') for (const one of visit) this.#skip(one);
        return;
      }
      if (event === latest || kindOf(event) !== kindOf(latest)) continue;
      this.#skip(at);
      return;
    }
  }

  #skip(at: number): void {
    this.#take(at);
    this.skipped();
  }

  #take(at: number): ClusterEvent | undefined {
    const item = at === 0 ? this.#items.shift() : this.#items.splice(at, 1)[0];
    this.#bytes -= item?.bytes ?? 0;
    return item?.event;
  }

  /** Ends the queue. Queued events can still be read. */
  end(): void {
    this.#hasEnded = true;
    this.queues.delete(this);
    this.#serve();
  }

  next(): Promise<IteratorResult<ClusterEvent>> {
    return new Promise((resolve) => {
      this.#readers.push(resolve);
      this.#serve();
    });
  }

  #serve(): void {
    while (this.#readers.length > 0 && (this.#hasEnded || this.#items.length > 0)) {
      const value = this.#take(0);
      this.#readers.shift()?.(value ? { done: false, value } : { done: true, value });
    }
  }

  return(): Promise<IteratorResult<ClusterEvent>> {
    this.#items = [];
    this.end();
    return this.next();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}

/** Only another report of missed messages can replace one. */
function kindOf(event: ClusterEvent): string {
  return event.type === 'resumed' && event.missedMs > 0 ? 'missed' : event.type;
}
