/**
 * Reads a streamed response by requesting one page of chunks after the other. A request waits at the producer until
 * there are chunks. So the reader sets the pace, and can go on through any gateway.
 */
import { sleep } from '../base/deadline.js';
import { whenAborted } from '../base/drive.js';
import { abortError, GossipError } from '../base/errors.js';
import { type StreamType, validate } from '../messages/message.js';
import { keyOf } from '../messages/message-types.js';
import { toError } from '../subscriptions/calls.js';
import { PAGE, type Page, type Read } from '../wire/stream-reads.js';
import type { StreamConnection } from './port.js';

/** The chunks of a response. If it was cut short, reading fails after the last chunk that has arrived. */
export type ChunkStream<T> = ReadableStream<T> & AsyncIterable<T>;

/** How long the reader of a kept stream tries to reach it. Source: as long as a finished stream is kept. */
const KEPT_READ_MS = 300_000;
/** The same for other streams, whose reads cannot be repeated. */
const READ_MS = 60_000;
const RETRY_MS = 250;
/** The producer ends a stream that is not kept when it has had no request for 90 s. */
const TOUCH_MS = 20_000;
/** More is requested ahead only while pages arrive within this time, which bounds the queue of a slow link. */
const PROMPT_MS = 500;
/** A page that is read within this time needs no yield, which would cost as much as its few tokens. */
const BRIEF_MS = 5;

const lost = () =>
  new GossipError('ERR_UNREACHABLE', 'the stream was cut short: its server has stopped, or a connection broke');

class Pages {
  readonly #stop = new AbortController();
  readonly #reads: Promise<Page>[] = [];
  /** By their first chunk. Reads can overtake each other when a browser changes gateways. */
  readonly #arrived = new Map<number, Page>();
  #readsMax = 1;

  /** @param next - the number of the next chunk. */
  constructor(
    private readonly connection: StreamConnection,
    private readonly stream: Pick<Read, 'run' | 'type'>,
    private readonly isKept: boolean,
    private next: number,
  ) {
    if (!isKept) void this.#keepTouching();
  }

  async take(): Promise<Page> {
    for (;;) {
      const page = this.#arrived.get(this.next);
      if (page) {
        this.#arrived.delete(this.next);
        this.next += page.lengths.length;
        if (page.state === 'ended') this.#stop.abort();
      }
      while (this.#arrived.size === 0 && this.#reads.length < this.#readsMax && !this.#stop.signal.aborted) {
        const read = this.#read();
        read.catch(() => {});
        this.#reads.push(read);
      }
      if (page) return page;
      const read = await this.#reads.shift();
      if (!read) throw lost();
      // A later read may have taken the last page, after which the producer forgets the stream.
      if (read.state === 'lost') this.#stop.abort();
      if (read.lengths.length > 0 || read.state === 'ended') this.#arrived.set(read.first, read);
    }
  }

  /** Resolves when the user of a browser is known again after `reconnect()`. @throws if it has changed. */
  async checkUser(): Promise<void> {
    while (this.connection.checkUser?.()) await this.#request('touch');
  }

  close(): void {
    if (!this.isKept && !this.#stop.signal.aborted) this.#request('close').catch(() => {});
    this.#stop.abort();
  }

  async #read(): Promise<Page> {
    const { clock, pageBytes, windowBytes } = this.connection;
    const sinceMs = clock.now();
    const inFlight = this.#reads.length + 1;
    const page = PAGE.decode(await this.#request('read'));
    const tookMs = clock.now() - sinceMs;
    const grown = this.#readsMax + Number(!this.isKept && page.state === 'full');
    const wanted = tookMs < PROMPT_MS ? grown : Math.floor((inFlight * PROMPT_MS) / tookMs);
    const fitting = Math.floor(windowBytes / Math.max(pageBytes, page.bytes.length));
    this.#readsMax = Math.max(1, Math.min(wanted, fitting));
    return page;
  }

  async #request(action: Read['action']): Promise<Uint8Array> {
    const { connection, isKept } = this;
    const { clock, owner, pageBytes: bytesMax } = connection;
    const { run, type } = this.stream;
    const read = { run, type, action, owner, after: isKept ? this.next : undefined, bytesMax };
    const untilMs = clock.now() + (isKept ? KEPT_READ_MS : READ_MS);
    for (;;) {
      try {
        return await connection.read(read, untilMs - clock.now());
      } catch (error) {
        const mayRepeat = (isKept || action !== 'read') && (error as GossipError).temporary;
        if (!mayRepeat || clock.now() + RETRY_MS >= untilMs || this.#stop.signal.aborted) throw error;
        await sleep(clock, RETRY_MS, { signals: [connection.closed] });
      }
    }
  }

  /** A failure shows at the next read. */
  async #keepTouching(): Promise<void> {
    const signals = [this.connection.closed, this.#stop.signal];
    for (;;) {
      await sleep(this.connection.clock, TOUCH_MS, { signals });
      if (signals.some(({ aborted }) => aborted)) return;
      this.#request('touch').catch(() => {});
    }
  }
}

/** @param after - only for a kept stream: the number of chunks to skip. */
export function readStream<T>(
  connection: StreamConnection,
  definition: StreamType<unknown, T, unknown, unknown>,
  run: string,
  after: number | undefined,
  signal?: AbortSignal,
): ChunkStream<T> {
  const pages = new Pages(connection, { run, type: keyOf(definition) }, after !== undefined, after ?? 0);
  let page: Page | undefined;
  let index = 0;
  let offset = 0;
  let takenMs = 0;
  const next = async (): Promise<{ chunk: T } | undefined> => {
    // Thousands of chunks may have arrived, and a loop over them would never reach the event loop.
    if (page?.state === 'full' || connection.clock.now() - takenMs >= BRIEF_MS) await connection.turns.yield();
    while (!page || index === page.lengths.length) {
      if (page?.failure) throw toError(page.failure);
      if (page?.state === 'ended') return undefined;
      page = await pages.take();
      takenMs = connection.clock.now();
      index = offset = 0;
    }
    const start = offset;
    offset += page.lengths[index++] as number;
    return { chunk: await validate(definition.chunkSchema, connection.decode(page.bytes.subarray(start, offset))) };
  };
  let stopListening: (() => void) | undefined;
  const close = (error?: unknown) => {
    stopListening?.();
    pages.close();
    connection.ended?.(error);
  };
  const start = (controller: ReadableStreamDefaultController<T>) => {
    stopListening =
      signal &&
      whenAborted(signal, () => {
        const error = abortError(signal);
        controller.error(error);
        close(error);
      });
  };
  const pull = async (controller: ReadableStreamDefaultController<T>) => {
    try {
      // A change of user takes the place of a chunk, of the end, and of the error that it has caused.
      const result = await (connection.checkUser ? next().finally(() => pages.checkUser()) : next());
      if (result) return controller.enqueue(result.chunk);
      controller.close();
      close();
    } catch (error) {
      close(error);
      throw error;
    }
  };
  // An error would discard queued chunks, so none is queued.
  const stream = new ReadableStream<T>({ start, pull, cancel: () => close() }, { highWaterMark: 0 }) as ChunkStream<T>;
  // Safari lacks it.
  stream[Symbol.asyncIterator] ??= () => iterate(stream);
  return stream;
}

/** Reads a stream, and cancels it if the loop ends early. */
async function* iterate<T>(stream: ReadableStream<T>): AsyncGenerator<T, undefined> {
  const reader = stream.getReader();
  try {
    for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value;
  } finally {
    await reader.cancel().finally(() => reader.releaseLock());
  }
}
