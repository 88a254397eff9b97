/** A gateway accepts messages only from a subscription, so `publish` holds one for each channel for a while. */
import type { Clock } from '../base/clock.js';
import type { Entry } from './entry.js';

/** How long the subscription of `publish` outlives its last message. */
const IDLE_MS = 2000;

export class Publishers {
  readonly #byChannel = new Map<string, Entry>();
  /** Calls with a lower number were made before a publisher last freed its place at the gateway. */
  #freed = 0;

  constructor(
    private readonly clock: Clock,
    private readonly unsubscribe: (entry: Entry) => void,
  ) {}

  get(channel: string): Entry | undefined {
    return this.#byChannel.get(channel);
  }

  /** Keeps a subscription until it has been idle after this message. */
  keep(entry: Entry, published: Promise<void>): void {
    entry.isPublisher = true;
    this.#byChannel.set(entry.channel, entry);
    const settled = () => {
      entry.stopIdleTimer?.();
      if (this.get(entry.channel) === entry)
        entry.stopIdleTimer = this.clock.schedule(IDLE_MS, () => this.#dropIfIdle(entry));
    };
    published.then(settled, settled);
  }

  /** Forgets a subscription that has ended. @param call - a number above those of all calls so far. */
  remove(entry: Entry, call: number): void {
    this.#byChannel.delete(entry.channel);
    if (entry.isReady) this.#freed = call;
    entry.stopIdleTimer?.();
  }

  /** Frees places at a gateway that has no more for this connection. */
  dropIdle(): void {
    for (const entry of this.#byChannel.values()) this.#dropIfIdle(entry);
  }

  /** Whether publishers may be why a gateway was too overloaded for a subscription. They count against its limits. */
  mayHaveCrowded({ subscribeCall }: Entry, isFull: boolean): boolean {
    const publishers = [...this.#byChannel.values()];
    if (!isFull) return publishers.length > 0;
    // An earlier one may hold its place while it is being authorized.
    return (
      subscribeCall < this.#freed ||
      publishers.some((one) => one.isReady || (one.call && one.subscribeCall < subscribeCall))
    );
  }

  #dropIfIdle(entry: Entry): void {
    if (entry.publishing.size === 0) this.unsubscribe(entry);
  }
}
