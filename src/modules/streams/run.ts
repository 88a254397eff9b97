/** One run of a stream's handler: its encoded chunks, and the reads that wait for them. */
import type { Clock } from '../../base/clock.js';
import { GossipError, shorten } from '../../base/errors.js';
import { afterTurn } from '../../base/turns.js';
import { toHandlerFailure } from '../../subscriptions/calls.js';
import type { Failure } from '../../wire/client-packets.js';
import { emptyPage, PAGE, PAGE_CHUNKS_MAX, type Read } from '../../wire/stream-reads.js';

/** The encoded chunks of a kept stream. Source: guess, a million tokens. */
const KEPT_BYTES_MAX = 8 * 1024 * 1024;
/** The memory of a chunk beside its bytes. */
const CHUNK_BYTES = 8;
/** Above this, reads that a new chunk wakes get an empty page. Their repetitions pass the limits of the gateway. */
const WOKEN_BYTES_MAX = 1024 * 1024;
/** A read that finds no chunk gets an empty page after this time. A browser's former connection waits for that. */
const EMPTY_PAGE_MS = 2000;

/** What a run needs of its producer. */
export interface RunOwner {
  readonly clock: Clock;
  /** Counts memory. @throws GossipError above a limit. */
  charge(bytes: number): void;
  ended(failure: GossipError | undefined): void;
  /** The last page of a stream that is not kept has gone. */
  finished(): void;
}

/** Makes the encoded page when it can be sent. It must be called once. */
export type TakePage = () => Uint8Array;

interface Waiter extends Pick<Read, 'after' | 'bytesMax'> {
  readonly sinceMs: number;
  resolve(take: TakePage): void;
}

/** `fetch` and SDKs recognize an abort by its name. This makes a copy, because the error may be the application's. */
function asAbortError(error: GossipError): GossipError {
  const copy = Object.assign(new Error(error.message), error, { name: 'AbortError' });
  return Object.setPrototypeOf(copy, Object.getPrototypeOf(error));
}

export class Run {
  readonly controller = new AbortController();
  /** When it ended, if it is kept. Otherwise when its reader was last heard of. */
  sinceMs: number;
  isEnded = false;
  /** When a reader last learned that more follows, unless one has taken the last page since. */
  unreadSinceMs: number;
  #failure: Failure | undefined;
  /** All chunks share one buffer, because an object for each token would take twenty times its size. */
  #bytes = new Uint8Array();
  /** Where each chunk ends in that buffer. */
  #ends: number[] = [];
  /** The number of the first chunk in it. */
  #first = 0;
  #chargedBytes = 0;
  /** A stream that is not kept runs one page ahead of its reader. */
  #pageBytes = 0;
  #resume: (() => void) | undefined;
  #waiters: Waiter[] = [];
  #isServeDue = false;
  /** The next page of a stream that is not kept belongs to a read that has not taken it yet. */
  #isOffered = false;

  constructor(
    readonly isKept: boolean,
    private readonly owner: RunOwner,
  ) {
    this.sinceMs = owner.clock.now();
    this.unreadSinceMs = this.sinceMs;
  }

  /** @returns a promise if the handler must wait for the reader. @throws GossipError above a limit. */
  add(chunk: Uint8Array): Promise<void> | undefined {
    const start = this.#ends.at(-1) ?? 0;
    const end = start + chunk.length;
    if (this.isKept && end > KEPT_BYTES_MAX)
      throw new GossipError('ERR_TOO_LARGE', `a stream with an id is limited to ${KEPT_BYTES_MAX} bytes`);
    const { length } = this.#bytes;
    const capacity = end > length ? Math.max(end, Math.floor(1.5 * length)) : length;
    const neededBytes = capacity + (this.#ends.length + 1) * CHUNK_BYTES;
    if (neededBytes > this.#chargedBytes) this.owner.charge(neededBytes - this.#chargedBytes);
    this.#chargedBytes = Math.max(neededBytes, this.#chargedBytes);
    if (capacity > length) {
      const bytes = new Uint8Array(capacity);
      bytes.set(this.#bytes.subarray(0, start));
      this.#bytes = bytes;
    }
    this.#bytes.set(chunk, start);
    this.#ends.push(end);
    this.#serveFull();
    return this.#isAhead ? new Promise((resolve) => (this.#resume = resolve)) : undefined;
  }

  /** Readers still get the chunks so far. With an error, it aborts the handler. */
  end(error?: GossipError): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.#failure = error && { ...toHandlerFailure(error), message: shorten(String(error.message)) };
    if (this.isKept) this.sinceMs = this.owner.clock.now();
    this.owner.ended(error);
    this.#serve();
    if (error) this.controller.abort(asAbortError(error));
    this.#resume?.();
  }

  read({ after, bytesMax }: Read): Promise<TakePage> {
    return new Promise((resolve) => {
      this.#pageBytes = bytesMax;
      this.#waiters.push({ after, bytesMax, resolve, sinceMs: this.owner.clock.now() });
      if (this.isKept || this.isEnded) this.#serve();
      else this.#serveFull();
    });
  }

  /** Responds to the reads that have waited long enough. */
  tick(nowMs: number): void {
    if (this.#waiters.length > 0) this.#serve(nowMs - EMPTY_PAGE_MS);
  }

  get #isAhead(): boolean {
    const { length } = this.#ends;
    return !this.isKept && length > 0 && (length >= PAGE_CHUNKS_MAX || (this.#ends.at(-1) ?? 0) >= this.#pageBytes);
  }

  /** Sends full pages now. Other chunks wait for the end of the turn, in which more may follow. */
  #serveFull(): void {
    if (this.#isAhead && !this.#isOffered && this.#waiters.length > 0) this.#offer(this.#waiters.shift() as Waiter, 0);
    this.#resumeIfBehind();
    if (this.#isServeDue || this.#isOffered || this.#waiters.length === 0 || this.#ends.length === 0) return;
    this.#isServeDue = true;
    afterTurn(this.owner.clock, () => {
      this.#isServeDue = false;
      this.#serve();
    });
  }

  #serve(expiredMs = Number.NEGATIVE_INFINITY): void {
    let bytes = 0;
    this.#waiters = this.#waiters.filter((waiter) => {
      const from = this.isKept ? (waiter.after ?? 0) : 0;
      if (this.#isOffered || (from >= this.#ends.length && !this.isEnded && waiter.sinceMs > expiredMs)) return true;
      if (bytes > WOKEN_BYTES_MAX) waiter.resolve(() => emptyPage('open'));
      else this.#offer(waiter, from);
      bytes += (this.#ends.at(-1) ?? 0) - (this.#ends[from - 1] ?? 0);
      return false;
    });
    this.#resumeIfBehind();
  }

  #offer({ resolve, bytesMax }: Waiter, from: number): void {
    this.#isOffered = !this.isKept;
    resolve(() => {
      const page = this.#page(from, bytesMax);
      this.#isOffered = false;
      if (this.isKept) return page;
      if (this.isEnded || this.#ends.length === 0) this.tick(this.owner.clock.now());
      this.#serveFull();
      return page;
    });
  }

  #resumeIfBehind(): void {
    if (this.#isAhead) return;
    this.#resume?.();
    this.#resume = undefined;
  }

  #page(from: number, bytesMax: number): Uint8Array {
    const ends = this.#ends;
    const start = ends[from - 1] ?? 0;
    const lengths: number[] = [];
    let end = start;
    for (let at = from; at < ends.length && lengths.length < PAGE_CHUNKS_MAX; at++) {
      if (at > from && (ends[at] as number) - start > bytesMax) break;
      lengths.push((ends[at] as number) - end);
      end = ends[at] as number;
    }
    // A failure gets its own page after a large chunk, because a frame may have no room for both.
    const isLast = from + lengths.length >= ends.length && !(this.#failure && end - start > bytesMax);
    const state = isLast && this.isEnded ? 'ended' : !isLast || this.#isAhead ? 'full' : 'open';
    const failure = state === 'ended' ? this.#failure : undefined;
    const bytes = this.#bytes.subarray(start, end);
    const page = PAGE.encode({ state, first: this.#first + from, lengths, bytes, failure });
    this.unreadSinceMs = state === 'ended' ? Number.NEGATIVE_INFINITY : this.owner.clock.now();
    if (this.isKept) return page;
    this.#first += lengths.length;
    this.#bytes.copyWithin(0, end, ends.at(-1) ?? 0);
    this.#ends = ends.slice(lengths.length).map((one) => one - end);
    if (state === 'ended') this.owner.finished();
    return page;
  }
}
