/** What one connection needs to resume: the positions that it is sent, and the replay of missed messages. */
import type { ChannelMessage } from '../../subscriptions/port.js';
import type { GatewayConnection } from '../connection.js';
import type { Account } from '../limits/accounts.js';
import type { Frame } from '../limits/shared-frames.js';
import type { Clients } from './clients.js';

/** The memory overhead of a queued frame. */
const OVERHEAD_BYTES = 512;
/** The overhead of a message in a batch. Source: estimate. */
const FIELDS_BYTES = 64;
/** Missed messages are sent in frames of about this size. */
const BATCH_BYTES = 16 * 1024;
/** Batches are not compressed, so toward a browser with a compressor, a payload of this size gets its own frame. */
const ALONE_BYTES = 2 * OVERHEAD_BYTES;
/**
 * A resume repeats what the browser has received since its last position. So a position follows this many
 * bytes of messages, after a delay that bounds how many positions are sent.
 */
const POSITION_BYTES = 32 * 1024;

export class Resume {
  #isStopped = false;
  #pingedMs: number;
  /** Message bytes since the last position. */
  #deliveredBytes = 0;
  #isPositionDue = false;

  constructor(
    private readonly clients: Clients,
    private readonly connection: GatewayConnection,
    private readonly session: { readonly account: Account },
  ) {
    this.#pingedMs = clients.clock.now();
  }

  tick(nowMs: number, isMoving: boolean): void {
    // A client that moves resumes from its last position.
    if (isMoving || nowMs - this.#pingedMs >= this.clients.options.pingIntervalMs) this.sendPosition();
  }

  sendPosition(): void {
    if (this.#isStopped) return;
    this.#pingedMs = this.clients.clock.now();
    this.#deliveredBytes = 0;
    this.#isPositionDue = false;
    this.connection.queue.send(this.clients.positionFrame(), 'following');
  }

  /** Its subscribers are detached, so a position would cover messages that were not sent. */
  stop(): void {
    this.#isStopped = true;
  }

  delivered(frame: Frame): void {
    this.#deliveredBytes += frame.length + OVERHEAD_BYTES;
    if (this.#deliveredBytes >= POSITION_BYTES) this.#sendPositionSoon();
  }

  /** A subscription has resumed. @param bytes - what the hubs have read for it; counts against `replayBytesPerS`. */
  resumed(bytes: number): void {
    if (bytes > 0) this.session.account.replayed(bytes);
    // Without it, the next absence would count from the start of this one.
    this.#sendPositionSoon();
  }

  /**
   * Encodes the missed messages of one subscription. They may fill half of an empty send queue, and always leave
   * some of it to other subscriptions. Responses waiting outside the queue do not count.
   * @returns `undefined` if they do not fit. The browser then reloads, so a partial replay would only waste capacity.
   */
  encodeReplay(missed: readonly ChannelMessage[]): Frame[] | undefined {
    const { clients, connection } = this;
    let freeBytes = connection.limits.queueBytesMax / 2 - (connection.queue.backlogBytes * 2) / 3;
    const isAlone = ({ payload }: ChannelMessage) => connection.queue.compression && payload.length >= ALONE_BYTES;
    const frames: Frame[] = [];
    for (let start = 0, end = 0; start < missed.length; start = end) {
      const first = missed[end++] as ChannelMessage;
      for (let bytes = first.payload.length; end < missed.length; end++) {
        bytes += (missed[end] as ChannelMessage).payload.length + FIELDS_BYTES;
        if (bytes > BATCH_BYTES || isAlone(first) || isAlone(missed[end] as ChannelMessage)) break;
      }
      const messages = missed.slice(start, end);
      const frame = messages.length > 1 ? clients.encode({ kind: 'messages', messages }) : clients.messageFrame(first);
      // A compressor must not make a replay fail. This overhead fits into the other half of the queue.
      freeBytes -= frame.length + (isAlone(first) ? 0 : OVERHEAD_BYTES);
      if (freeBytes < 0) return undefined;
      frames.push(frame);
    }
    return frames;
  }

  /** Never at once: the hub may be in the middle of a message that its position already covers. */
  #sendPositionSoon(): void {
    if (this.#isStopped || this.#isPositionDue) return;
    this.#isPositionDue = true;
    this.clients.sendPositionSoon(this);
  }
}
