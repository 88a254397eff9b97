/**
 * The outgoing frames of one browser. The queue may hold `limits.queueBytesMax` plus its largest frame, so that
 * one large message disconnects nobody. Above that the connection ends, and no later frame is sent.
 */
import { isolate } from '../base/async-context.js';
import { Cadence } from '../base/cadence.js';
import type { Clock } from '../base/clock.js';
import { BUFFER_BYTES } from '../base/memory-costs.js';
import { type WebSocketConnection, type WebSocketLike, WRITTEN } from '../transport/websocket/connection.js';
import { hasOnePayload } from '../wire/client-packets.js';
import type { Batches } from './batches.js';
import type { GatewayCompression } from './compression.js';
import type { Account } from './limits/accounts.js';
import { type Frame, QueuedFrames } from './limits/shared-frames.js';

/**
 * - `plain` is written at once, after the batch.
 * - `batched` may wait for one tick while the connection is busy.
 * - `following` joins a batch, but never begins one that waits. So a loop of awaited publishes is not held to one per
 *   tick.
 * - `response` was requested, so it counts toward the user's memory, not the backlog.
 * - `bye` says why the connection ends. No other frame is sent after the end of access.
 */
type FrameKind = 'plain' | 'batched' | 'following' | 'response' | 'bye';

/** A batch of this size is sent without waiting. Source: measured, the write is then a small part of its cost. */
const BATCH_BYTES = 16_384;
/** A send queue is long above this share of `queueBytesMax`. Source: guess. */
const SLOW_SHARE = 16;
/** A shorter send queue is not counted against its user. */
export const COUNTED_BYTES_MIN = 32 * 1024;
const RECOUNT_MS = 100;

/** What a send queue needs of its connection. */
interface SendQueueOwner {
  readonly socket: WebSocketConnection;
  readonly limits: { readonly queueBytesMax: number };
  readonly channels: object | undefined;
  readonly host: { clock: Clock; batches: Batches; drop(name: 'leaf.sendQueueFull', detail: string): void };
  readonly isOpen: boolean;
  end(why: 'slow', reason: string): void;
}

export class SendQueue extends Cadence {
  /** Set at admission. */
  account: Account | undefined;
  /** Set at admission, if the browser has the member's compressor. */
  compression: GatewayCompression | undefined;
  countedBytes = 0;
  /** {@link Batches} will flush it. */
  isScheduled = false;
  /** The largest frame since the queue was short. */
  #largestBytes = 0;
  /** Responses exempt from `limits.queueBytesMax`. */
  #responseBytes = 0;
  /** Created when the queue first gets long, if its user has other connections. */
  #frames: QueuedFrames | undefined;
  /** The promise after which `#frames` is trimmed. */
  #drained: Promise<void> | undefined;
  #releaseShort: (() => void) | undefined;
  #hasOverflowed = false;
  /** The frames that will be written together. */
  #batch: Frame[] | undefined;
  #batchBytes = 0;

  /** @param source - the socket that is paused when its user sends too much; for a tab, the shared one. */
  constructor(
    private readonly connection: SendQueueOwner,
    private readonly own: WebSocketLike,
    private readonly source: WebSocketLike,
    private readonly socketOptions: { highWaterBytes?: number; readonly limits: { sendQueueBytesMax: number } },
  ) {
    super();
    this.applyLimits();
  }

  /** The part that counts against `limits.queueBytesMax`. */
  get backlogBytes(): number {
    return Math.max(0, this.connection.socket.retainedBytes - this.#responseBytes);
  }

  /** The bytes charged to its user, excluding `sharedBytes`. Releases shared frames that were sent. */
  get queuedBytes(): number {
    const { backlogBytes } = this;
    this.#frames?.trim(backlogBytes);
    return Math.max(0, backlogBytes - this.#largestBytes - this.sharedBytes);
  }

  get sharedBytes(): number {
    return this.#frames?.bytes ?? 0;
  }

  /**
   * Queues a frame, which must not be changed afterwards.
   * @param isUrgent - a small frame may overtake those that wait for a slow link.
   * @param hasPayload - it is a leaf's packet with a payload, and may be compressed.
   * @returns a promise that resolves when the queue is short, or `undefined` if the frame was batched or dropped.
   */
  send(original: Frame, kind: FrameKind = 'plain', isUrgent = false, hasPayload = false): Promise<void> | undefined {
    const frame =
      this.compression && (hasPayload || hasOnePayload(original))
        ? this.compression.compress(original, kind === 'response' ? this.account : undefined)
        : original;
    if (kind === 'batched' || kind === 'following') {
      if (this.#batch) this.#batch.push(frame);
      else this.#batch = [frame];
      this.#batchBytes += frame.length;
      if (this.#batchBytes >= BATCH_BYTES) this.flush();
      else if (!this.isScheduled) this.connection.host.batches.schedule(this, kind === 'batched');
      return undefined;
    }
    this.flush();
    return kind === 'response' ? this.#respond(frame, isUrgent) : this.#write(frame, kind, isUrgent);
  }

  /** Writes the batch now. */
  flush(): void {
    const { connection, own, source } = this;
    const { socket } = connection;
    const batch = this.#batch;
    if (!batch) return;
    this.#batch = undefined;
    this.#batchBytes = 0;
    // A non-empty queue does not merge frames, so that the queues of one user can share them.
    const merges = batch.length > 1 && connection.channels && socket.retainedBytes === 0;
    const frames = merges ? connection.host.batches.merge(batch) : batch;
    let bytes = 0;
    for (const frame of frames) bytes += frame.length;
    const write = () => {
      for (const frame of frames) this.#write(frame, 'batched');
    };
    // A short batch on an empty queue cannot exceed a limit.
    const isClear =
      own.sendNow && own.bufferedAmount === 0 && socket.usable && connection.isOpen && !this.#hasOverflowed;
    if (isClear && socket.passes(bytes)) own.sendNow?.(frames);
    else if (frames.length > 1 && source.cork) source.cork(write);
    else write();
  }

  /** Ends the connection without sending what is queued, because the send queues of its user hold too much. */
  overflow(reason: string): void {
    this.#hasOverflowed = true;
    this.close();
    this.connection.host.drop('leaf.sendQueueFull', reason);
    // This may run inside the hub or the state machine.
    void Promise.resolve().then(() => this.connection.socket.destroy(reason));
  }

  setPaused(isPaused: boolean): void {
    if (isPaused) this.source.pause?.();
    else this.source.resume?.();
  }

  /** Leaves its account. */
  close(): void {
    this.#releaseShort?.();
    this.#frames?.trim(0);
    this.account?.close(this);
    this.account = undefined;
    this.compression = undefined;
  }

  /** Updates the socket's limits. Getters would turn each connection's options into a slow hash table. */
  applyLimits(): void {
    const { queueBytesMax } = this.connection.limits;
    this.socketOptions.limits.sendQueueBytesMax = queueBytesMax + this.#largestBytes + this.#responseBytes;
    this.socketOptions.highWaterBytes = queueBytesMax / SLOW_SHARE;
  }

  #respond(frame: Frame, isUrgent: boolean): Promise<void> | undefined {
    const { socket, limits } = this.connection;
    const bytes = frame.length + BUFFER_BYTES;
    const isLong = socket.retainedBytes + frame.length > limits.queueBytesMax / SLOW_SHARE;
    const release = isLong ? this.account?.holdResponse(bytes) : undefined;
    if (release) this.#responseBytes += bytes;
    // A slice would retain its whole buffer, which may be twice as large.
    const own = isLong && frame.length < frame.buffer.byteLength ? frame.slice() : frame;
    const sent = this.#write(own, 'response', isUrgent);
    const end = () => {
      this.#responseBytes -= bytes;
      release?.();
      this.#countShort();
    };
    if (release) Promise.resolve(sent).then(end, end);
    else this.#countShort();
    return sent;
  }

  /** Charges the responses in a short queue. It polls, as no promise reports them sent. */
  #countShort(): void {
    const { socket, host } = this.connection;
    const { retainedBytes } = socket;
    this.#releaseShort?.();
    const release = socket.quiet && retainedBytes > COUNTED_BYTES_MIN && this.account?.holdResponse(retainedBytes);
    if (!release) return;
    const cancel = host.clock.schedule(RECOUNT_MS, () => this.#countShort());
    this.#releaseShort = () => {
      this.#releaseShort = undefined;
      cancel();
      release();
    };
  }

  #write(frame: Frame, kind: FrameKind, isUrgent = false): Promise<void> | undefined {
    const { connection } = this;
    const { socket } = connection;
    if (!socket.usable || this.#hasOverflowed || !(connection.isOpen || kind === 'bye')) return undefined;
    this.#largestBytes = Math.max(socket.quiet ? 0 : this.#largestBytes, frame.length);
    this.applyLimits();
    const { retainedBytes } = socket;
    if (retainedBytes + frame.length <= this.socketOptions.limits.sendQueueBytesMax) {
      const account = retainedBytes > COUNTED_BYTES_MIN ? this.account : undefined;
      if (account && account.connections.length > 1) this.#frames ??= new QueuedFrames(account.frames);
      // Other connections may queue the same frame.
      const frames = account && kind !== 'response' && !isUrgent ? this.#frames : undefined;
      const sent = socket.write(frames?.add(frame) ?? frame, isUrgent);
      if (sent !== WRITTEN) sent.catch(ignore);
      if (frames && (sent === WRITTEN || sent !== this.#drained)) {
        this.#drained = sent;
        // The rest of a short queue counts as unshared.
        sent.then(() => frames.trim(socket.quiet ? 0 : this.backlogBytes), ignore);
      }
      account?.queued(this);
      return sent;
    }
    const reason = `it reads too slowly: its send queue exceeds limits.queueBytesMax (${connection.limits.queueBytesMax})`;
    this.#hasOverflowed = true;
    connection.host.drop('leaf.sendQueueFull', reason);
    // This aborts the user's signals, whose listeners must not inherit the context of a publisher.
    isolate(() => connection.end('slow', reason));
    return undefined;
  }
}

function ignore(): void {}
