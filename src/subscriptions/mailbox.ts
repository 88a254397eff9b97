/**
 * The messages and events of one subscription that wait for its handlers. It keeps their order, and calls no handler.
 *
 *     push ──► held ──► queue ──► batch ──► the handlers
 *                         ▲         │
 *                         └─ early ◄┘
 *
 * Only messages and gaps pass through `held`, while a snapshot loads, and through `early`, until the first handler.
 */
import { isolate } from '../base/async-context.js';
import type { ChannelMessage } from './port.js';

export type Received = Omit<ChannelMessage, 'channel'>;

export interface QueuedEvent {
  readonly event: string;
  value?: unknown;
  readonly onEmit?: (() => void) | undefined;
}

type Queued = Received | QueuedEvent;

/** Memory of the messages that wait for handlers; beyond it there is a gap. Source: as for `cluster.on`. */
const QUEUE_BYTES_MAX = 64 * 1024 * 1024;
/** The same for those that wait for a subscription's first handler, which may never come. Source: guess. */
const EARLY_BYTES_MAX = 256 * 1024;
/** Memory of a queued message beside its payload. Source: estimate. */
const ENTRY_BYTES = 256;

const bytesOf = (item: Queued) => ('event' in item ? 0 : item.payload.length + ENTRY_BYTES);
const isMessageOrGap = (item: Queued) => !('event' in item) || item.event === 'gap';

export class Mailbox {
  /** It takes nothing more, but what is queued is still emitted. */
  isClosed = false;
  readonly #drain: () => void;
  /** `new`: nothing is emitted before the first `take`, so that the application can add its handlers. */
  #state: 'new' | 'idle' | 'draining' = 'new';
  #held: Queued[] | undefined;
  #queue: Queued[] = [];
  #batch: Queued[] = [];
  /** Absent once there was a handler. */
  #early: { items: Queued[]; bytes: number } | undefined = { items: [], bytes: 0 };
  /** What was waiting at the latest `discard`. */
  #discarded: WeakSet<Queued> | undefined;
  /** Of the messages in `held`, `queue` and `batch`. */
  #bytes = 0;

  /** @param drain - called soon after an item has reached an idle mailbox. It must `take` until nothing is left. */
  constructor(drain: () => void) {
    this.#drain = drain;
  }

  get isHolding(): boolean {
    return !!this.#held;
  }

  /** The newest item of the queue, if that is this event. */
  last(event: string): QueuedEvent | undefined {
    const last = ((event === 'gap' && this.#held) || this.#queue).at(-1) as QueuedEvent | undefined;
    return last?.event === event ? last : undefined;
  }

  /** The events of one name that wait or are being emitted. */
  waiting(event: string): Queued[] {
    return [...this.#batch, ...this.#queue].filter((item) => 'event' in item && item.event === event);
  }

  /** Adds a message, or a gap in its place if the mailbox is full. */
  message(message: Received): void {
    if (this.#bytes > QUEUE_BYTES_MAX) this.emit('gap');
    else {
      this.#bytes += bytesOf(message);
      this.push(message);
    }
  }

  /** Adds an event, unless it would directly follow one of the same name. */
  emit(event: string, value?: unknown): void {
    if (!this.last(event)) this.push({ event, value });
  }

  push(item: Queued): void {
    if (this.isClosed) return;
    if (this.#held && isMessageOrGap(item)) {
      this.#held.push(item);
      return;
    }
    this.#queue.push(item);
    if (this.#state !== 'idle') return;
    this.#state = 'draining';
    // Later, so that no handler runs inside a state machine.
    void isolate(() => Promise.resolve().then(() => this.#drain()));
  }

  /** Makes the queue the batch. @returns `undefined` if it is empty, which ends the drain. */
  take(): Queued[] | undefined {
    this.#batch = this.#queue;
    this.#queue = [];
    this.#state = this.#batch.length > 0 ? 'draining' : 'idle';
    return this.#state === 'idle' ? undefined : this.#batch;
  }

  /** An item of the batch goes to the handlers now. If there has been none yet, it is kept for the first. */
  taken(item: Queued): void {
    const early = this.#early;
    this.#bytes -= bytesOf(item);
    if (!early || !isMessageOrGap(item)) return;
    early.bytes += bytesOf(item) || ENTRY_BYTES;
    if (early.bytes > EARLY_BYTES_MAX) early.items = [{ event: 'gap' }];
    else early.items.push(item);
  }

  /** A handler was added. What was kept for the first one goes to the front of the queue. */
  start(): void {
    const items = this.#early?.items ?? [];
    this.#early = undefined;
    if (items.length === 0) return;
    for (const item of items) this.#bytes += bytesOf(item);
    for (const item of [...items, ...this.#queue.splice(0)]) this.push(item);
  }

  /** Holds further messages and gaps until `release`. */
  hold(): void {
    this.#held ??= [];
  }

  /** If nothing was emitted yet, holds also the messages and gaps that are queued. */
  holdIfNew(): void {
    if (this.#state !== 'new') return;
    this.hold();
    for (const item of this.#queue.splice(0)) this.push(item);
  }

  /** Stops holding. @returns what was held, to be pushed behind the snapshot. */
  release(): Queued[] {
    const held = this.#held ?? [];
    this.#held = undefined;
    return held;
  }

  /** Marks all that waits. It keeps its place, because a `gap` is emitted for some of it. */
  discard(): void {
    this.#discarded = new WeakSet([this.#batch, this.#queue, this.#held ?? [], this.#early?.items ?? []].flat());
  }

  isDiscarded(item: Queued): boolean {
    return !!this.#discarded?.has(item);
  }

  /** Adds the last event, and drops what is held or early. */
  close(error: unknown): void {
    this.#held = this.#early = undefined;
    this.emit('closed', error);
    this.isClosed = true;
  }
}
