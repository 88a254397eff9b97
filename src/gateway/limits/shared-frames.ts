/** Counts a frame once, however many send queues of a user hold it. */
import { BUFFER_BYTES } from '../../base/memory-costs.js';
import { Queue } from '../../base/queue.js';

/** A frame that may be sent to many browsers, and must not be changed. */
export type Frame = Uint8Array<ArrayBuffer>;

interface Entry {
  /** What the queues hold. A socket would copy a slice of a larger buffer for itself. */
  readonly frame: Frame;
  queues: number;
}

/** The frames in the send queues of one user. */
export class SharedFrames {
  bytes = 0;
  readonly #entries = new WeakMap<Frame, Entry>();

  hold(original: Frame): Entry {
    let entry = this.#entries.get(original);
    if (!entry) {
      const frame = original.length < original.buffer.byteLength ? new Uint8Array(original) : original;
      entry = { frame, queues: 0 };
      this.#entries.set(original, entry);
    }
    if (entry.queues++ === 0) this.bytes += original.length;
    return entry;
  }

  release(entry: Entry): void {
    if (--entry.queues === 0) this.bytes -= entry.frame.length;
  }
}

/** The shared frames in one send queue, oldest first. */
export class QueuedFrames {
  bytes = 0;
  readonly #entries = new Queue<Entry>();

  constructor(private readonly all: SharedFrames) {}

  /** @returns the frame to send in its place. */
  add(frame: Frame): Frame {
    const entry = this.all.hold(frame);
    this.#entries.push(entry);
    this.bytes += frame.length;
    return entry.frame;
  }

  /** Releases the frames that a queue of this size can no longer hold in full. */
  trim(retainedBytes: number): void {
    const entries = this.#entries;
    while (entries.size > 0 && this.bytes + entries.size * BUFFER_BYTES > retainedBytes) {
      const entry = entries.shift() as Entry;
      this.bytes -= entry.frame.length;
      this.all.release(entry);
    }
  }
}
