/**
 * Tracks what a neighbor has confirmed. After a batch of packets we request a receipt, in which the neighbor states how
 * many packets it got since the previous one. A wrong count or a skipped receipt reveals a loss, even if no connection
 * reported an error.
 */
import type { MemberId } from '../../base/member-id.js';
import type { Context } from '../context.js';
import { SendWindow } from '../delivery/window.js';
import type { Pings } from '../failure/pings.js';

/**
 * A batch that is not full is closed after this time. Source: guess; it only delays the repair of unreported losses.
 */
const CLOSE_MS = 5000;
/** A neighbor that confirms nothing for this long is asked again. Source: guess, above a relay's longest wait. */
const RETRY_MS = 2000;
/** A link without progress for this long counts as broken. Source: as for direct messages. */
export const STALLED_MS = 30_000;
/**
 * The window is at most this share of the queue limits, by default 4 MiB. A relay must be able to
 * queue a whole window after it has begun to delay its receipts.
 */
const QUEUE_SHARE = 1 / 4;

export interface ReceiptContext extends Context {
  readonly pings: Pick<Pings, 'expectAck' | 'verify'>;
}

interface Batch<T> {
  readonly items: T[];
  packets: number;
  bytes: number;
  readonly openedMs: number;
  /** The total of confirmed bytes when the batch was opened. */
  readonly confirmedBefore: number;
  readonly windowBytes: number;
  number: number;
  closedMs: number;
  onConfirmed?: () => void;
}

interface Owner<T> {
  confirmed(items: readonly T[]): void;
  /** Packets were lost, or nothing was confirmed for {@link STALLED_MS}. */
  failed(isStalled: boolean): void;
  /** The neighbor has responded to {@link Receipts.probe}. */
  recovered(): void;
}

export class Receipts<T> {
  window: SendWindow;
  unconfirmedBytes = 0;
  #confirmedBytes = 0;
  #open: Batch<T> | undefined;
  #closed: Batch<T>[] = [];
  #number = 0;
  /** Set after a failure: a receipt with a higher number shows that the link works again. */
  #failedAt: number | undefined;
  #progressMs = 0;
  #timer: object | undefined;
  #timerMs = Number.POSITIVE_INFINITY;

  constructor(
    private readonly context: ReceiptContext,
    private readonly id: MemberId,
    private readonly owner: Owner<T>,
  ) {
    this.window = this.#newWindow();
  }

  #newWindow(): SendWindow {
    const { broadcastQueueBytesMax, sendQueueBytesMax } = this.context.limits;
    return new SendWindow(Math.min(sendQueueBytesMax, broadcastQueueBytesMax) * QUEUE_SHARE);
  }

  get hasRoom(): boolean {
    // The link may have become slow while it was idle.
    if (this.unconfirmedBytes === 0 && this.context.nowMs - this.#progressMs > STALLED_MS)
      this.window = this.#newWindow();
    return this.#failedAt === undefined && (this.unconfirmedBytes < this.window.bytes || this.#closed.length === 0);
  }

  get isResponsive(): boolean {
    return this.#failedAt === undefined && this.context.nowMs - this.#progressMs < RETRY_MS;
  }

  get hasFailed(): boolean {
    return this.#failedAt !== undefined;
  }

  /** Asks for the receipt of an empty batch, which confirms all before it. `done` is not called if the link fails. */
  confirmAll(done: () => void): void {
    if (this.hasFailed) return;
    if (this.#open) this.#close();
    this.#batch().onConfirmed = done;
    this.#close();
  }

  /** Records a packet that was just sent. */
  sent(bytes: number, items: readonly T[]): void {
    const batch = this.#batch();
    batch.packets++;
    batch.bytes += bytes;
    for (const item of items) batch.items.push(item);
    this.unconfirmedBytes += bytes;
    if (batch.bytes >= this.window.batchBytes) this.#close();
    else if (batch.packets === 1) this.#arm(CLOSE_MS);
  }

  #batch(): Batch<T> {
    const { nowMs: openedMs } = this.context;
    const confirmedBefore = this.#confirmedBytes;
    this.#open ??= {
      items: [],
      packets: 0,
      bytes: 0,
      openedMs,
      confirmedBefore,
      windowBytes: this.window.bytes,
      number: 0,
      closedMs: 0,
    };
    return this.#open;
  }

  #close(): void {
    const batch = this.#batch();
    this.#open = undefined;
    batch.closedMs = this.context.nowMs;
    if (this.#closed.push(batch) === 1) this.#progressMs = batch.closedMs;
    batch.number = this.probe(batch.packets);
    this.#arm(RETRY_MS);
  }

  /** Asks for a receipt. @returns its number. */
  probe(packets = 0): number {
    const { context, id } = this;
    const number = ++this.#number;
    const row = context.members.get(id);
    const from = context.self.id;
    if (row) context.send(row, { type: 'receipt', from, isRequest: true, number, packets }, true);
    return number;
  }

  receive(number: number, packets: number): void {
    if (number > this.#number) return;
    if (this.#failedAt !== undefined) {
      if (number <= this.#failedAt) return;
      this.#failedAt = undefined;
      this.owner.recovered();
      return;
    }
    const batch = this.#closed[0];
    if (!batch || number < batch.number) return;
    if (number > batch.number || packets !== batch.packets) {
      this.owner.failed(false);
      // A surplus is left from a link that only we have replaced. The path works, so resending needs no pause.
      if (number === 1 && packets > batch.packets) this.probe();
      return;
    }
    const { nowMs } = this.context;
    this.context.members.markReceived(this.id);
    this.#closed.shift();
    this.#progressMs = nowMs;
    this.unconfirmedBytes -= batch.bytes;
    this.#confirmedBytes += batch.bytes;
    const bytesPerMs = (this.#confirmedBytes - batch.confirmedBefore) / Math.max(1, nowMs - batch.openedMs);
    const { bytes, closedMs: sentMs, windowBytes } = batch;
    // The first packets of a batch may have arrived long before it was closed.
    const flightBytes = Math.floor(bytesPerMs * Math.max(1, nowMs - sentMs));
    const last = { sentMs, flightBytes, windowBytes };
    this.window.acknowledged(nowMs, { bytes, batches: 1, first: last, last });
    if (this.#closed.length === 0 && !this.#open) this.#disarm();
    this.owner.confirmed(batch.items);
    batch.onConfirmed?.();
  }

  /** Blocks sending until a probe gets a response. @returns the items that were not confirmed. */
  fail(): T[] {
    const items = [...this.#closed, this.#open].flatMap((batch) => batch?.items ?? []);
    this.#failedAt = this.#number;
    this.#closed = [];
    this.#open = undefined;
    this.unconfirmedBytes = 0;
    this.#disarm();
    return items;
  }

  #arm(delayMs: number): void {
    const { context } = this;
    if (context.nowMs + delayMs >= this.#timerMs) return;
    this.#disarm();
    this.#timerMs = context.nowMs + delayMs;
    this.#timer = context.schedule(delayMs, () => this.#check());
  }

  #disarm(): void {
    if (this.#timer) this.context.timers.cancel(this.#timer);
    this.#timer = undefined;
    this.#timerMs = Number.POSITIVE_INFINITY;
  }

  #check(): void {
    const { members, nowMs, pausedUntilMs, pings } = this.context;
    this.#timer = undefined;
    this.#disarm();
    if (this.#closed.length === 0) {
      if (this.#open) this.#close();
      return;
    }
    // If this process was paused, receipts may be waiting to be read.
    if (nowMs < pausedUntilMs) this.#progressMs = nowMs;
    const silentMs = nowMs - this.#progressMs;
    const row = members.get(this.id);
    if (silentMs >= STALLED_MS) this.owner.failed(true);
    else if (silentMs < RETRY_MS || !row) this.#arm(RETRY_MS);
    else {
      // Without a response to the ping, the connection is replaced.
      pings.verify(row);
      this.#close();
    }
  }
}
