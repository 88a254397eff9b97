/**
 * Passes messages and presence changes to the subscribers of a channel. When that has taken a slice of time, the
 * rest waits for the next turn of the event loop. Each channel keeps its order, and the channels take turns.
 */
import { Queue } from '../../../base/queue.js';
import {
  type Position,
  type PresenceChange,
  RUN_MESSAGES,
  RUN_PAYLOAD_BYTES,
  type Subscriber,
} from '../../../subscriptions/port.js';
import type { HubEnvironment } from './context.js';
import type { Stamped } from './frames.js';

/** A slice ends after this time. Shorter ones would cost more system calls, as sockets are written after each. */
const SLICE_MS = 20;
/** It also ends after this many deliveries, because a virtual clock does not advance. */
const SLICE_DELIVERIES = 65_536;
/** The clock is read, and the next channel gets its turn, after this many deliveries. */
const STEP_DELIVERIES = 512;
/** A channel of this size never waits: queueing a message would cost about as much as delivering it. */
const SMALL_CHANNEL = 16;
/** The memory of all backlogs. Above it, the largest becomes a gap. Source: as a subscription's queue. */
const BYTES_MAX = 64 * 1024 * 1024;
/** The memory overhead of a queued item. Source: estimate. */
const ITEM_BYTES = 1024;

/** A channel with local subscribers. */
interface Audience {
  readonly ready: ReadonlyMap<Subscriber, unknown>;
}

type Content = Stamped | readonly PresenceChange[];

interface Item {
  readonly content: Content;
  readonly number: number;
  readonly bytes: number;
  /** The last position that does not cover it. */
  readonly position: Position;
  readonly done: (() => void) | undefined;
  /** The run that begins with it, and the subscribers that have yet to get that run. */
  run: { readonly items: readonly Item[]; readonly rest: Iterator<Subscriber> } | undefined;
}

interface Backlog {
  items: Queue<Item>;
  bytes: number;
  presenceItems: number;
  /** Subscribers that started later, with the number of the last item that is not for them. */
  readonly later: WeakMap<Subscriber, number>;
}

export class FanOut {
  readonly #backlogs = new Map<Audience, Backlog>();
  #bytes = 0;
  #last = 0;
  /** Deliveries since the clock was read. */
  #step = 0;
  /** The present slice; absent until a turn has made one step. */
  #slice: { readonly untilMs: number; deliveries: number } | undefined;
  #isSpent = false;

  constructor(
    private readonly env: HubEnvironment,
    private readonly hub: { position(): Position; gap(subscriber: Subscriber): void },
  ) {}

  /** @param done - called when all subscribers have it, or have got a gap. */
  send(room: Audience, content: Content, done?: () => void): void {
    const backlog = this.#backlogs.get(room);
    const { size } = room.ready;
    if (backlog || (size > SMALL_CHANNEL && (this.#isSpent || size > STEP_DELIVERIES))) {
      this.#enqueue(room, backlog, content, done);
      if (!backlog) this.#drain();
      return;
    }
    for (const subscriber of room.ready.keys()) pass(content, subscriber);
    this.#count(size);
    done?.();
  }

  /** A subscriber is ready. It has caught up, so it must skip the current backlog. */
  started(room: Audience, subscriber: Subscriber): void {
    this.#backlogs.get(room)?.later.set(subscriber, this.#last);
  }

  /** Whether presence changes wait. Further ones can then be merged. */
  hasPresence(room: Audience): boolean {
    return !!this.#backlogs.get(room)?.presenceItems;
  }

  /** Moves a position back before every message that waits. */
  limit(position: Position): Position {
    let oldest = position;
    for (const { items } of this.#backlogs.values()) {
      const { first } = items;
      if (first && first.position.time < oldest.time) oldest = first.position;
    }
    return position.epoch === 0 ? { epoch: 0, time: oldest.time } : oldest;
  }

  #enqueue(room: Audience, known: Backlog | undefined, content: Content, done: Item['done']): void {
    const backlog = known ?? { items: new Queue(), bytes: 0, presenceItems: 0, later: new WeakMap() };
    const { epoch, time } = this.hub.position();
    const isMessage = 'op' in content;
    const position = { epoch, time: isMessage ? Math.min(time, content.time - 1) : time };
    const bytes = ITEM_BYTES + (isMessage ? content.payload.length : content.length * ITEM_BYTES);
    backlog.items.push({ content, number: ++this.#last, bytes, position, done, run: undefined });
    backlog.bytes += bytes;
    if (!isMessage) backlog.presenceItems++;
    this.#backlogs.set(room, backlog);
    this.#bytes += bytes;
    if (this.#bytes > BYTES_MAX) this.#shed();
  }

  /** Replaces the messages of the largest backlog with a gap. */
  #shed(): void {
    const [room, backlog] = [...this.#backlogs].reduce((a, b) => (b[1].bytes > a[1].bytes ? b : a));
    const items = backlog.items.toArray();
    if (items.length === backlog.presenceItems) return;
    backlog.items = new Queue();
    for (const item of items) {
      if ('op' in item.content) this.#finish(backlog, item);
      else backlog.items.push(item);
    }
    for (const subscriber of room.ready.keys()) this.hub.gap(subscriber);
  }

  #drain(): void {
    for (const [room, backlog] of this.#backlogs) {
      if (this.#isSpent) return;
      this.#count(this.#advance(room, backlog));
      // To the end of the map, where this loop finds it again.
      this.#backlogs.delete(room);
      if (backlog.items.size > 0) this.#backlogs.set(room, backlog);
    }
  }

  /** Makes one step in a channel. @returns the number of deliveries. */
  #advance({ ready }: Audience, backlog: Backlog): number {
    let count = 0;
    for (let first = backlog.items.first; first && count < STEP_DELIVERIES; first = backlog.items.first) {
      first.run ??= { items: nextRun(backlog.items), rest: ready.keys() };
      const { items, rest } = first.run;
      for (let next = rest.next(); !next.done; next = rest.next()) {
        const subscriber = next.value;
        const after = backlog.later.get(subscriber) ?? 0;
        // A delivery may end the subscription.
        for (const { content, number } of items) if (number > after && ready.has(subscriber)) pass(content, subscriber);
        count += items.length;
        if (count >= STEP_DELIVERIES) return count;
      }
      for (const _ of items) backlog.items.shift();
      for (const item of items) this.#finish(backlog, item);
      count++;
    }
    return count;
  }

  #finish(backlog: Backlog, { content, bytes, done }: Item): void {
    backlog.bytes -= bytes;
    this.#bytes -= bytes;
    if (!('op' in content) && --backlog.presenceItems === 0) this.env.wake();
    done?.();
  }

  #count(deliveries: number): void {
    this.#step += deliveries;
    if (this.#step < STEP_DELIVERIES) return;
    const nowMs = this.env.now();
    if (!this.#slice) {
      this.#slice = { untilMs: nowMs + SLICE_MS, deliveries: 0 };
      this.env.afterTurn(() => {
        this.#slice = undefined;
        this.#isSpent = false;
        this.#drain();
      });
    }
    this.#slice.deliveries += this.#step;
    this.#step = 0;
    this.#isSpent = nowMs >= this.#slice.untilMs || this.#slice.deliveries >= SLICE_DELIVERIES;
  }
}

/** The short messages at the front of a queue, or else its first item alone. */
function nextRun(queue: Queue<Item>): Item[] {
  const items: Item[] = [];
  for (let item = queue.first; item && items.length < RUN_MESSAGES; item = queue.at(items.length)) {
    if (!('op' in item.content) || item.content.payload.length > RUN_PAYLOAD_BYTES) break;
    items.push(item);
  }
  return items.length > 0 ? items : [queue.first as Item];
}

function pass(content: Content, subscriber: Subscriber): void {
  if (!('op' in content)) {
    if (subscriber.watches) subscriber.presence(content);
  } else if (subscriber.reads && subscriber.sender !== content.sender) subscriber.message(content);
}
