/**
 * Batches frames for each peer. One request is in flight at a time, and the frames that arrive meanwhile share the next
 * one. A burst of a hundred frames therefore takes only a few requests.
 */

/**
 * The largest batch, including 4 bytes of length for each frame. Source: guess, far below the usual `frameBytesMax`.
 */
const BATCH_BYTES_MAX = 262_144;
/** The most frames in a batch. Source: guess. */
const BATCH_FRAMES_MAX = 1_024;
const LENGTH_BYTES = 4;

interface Waiting {
  frame: Uint8Array;
  taken(): void;
  failed(error: unknown): void;
}

export class PostQueue {
  readonly #boxes = new Map<string, Waiting[]>();

  /** @param post - sends a batch to a peer. If it rejects, every frame of the batch fails with that error. */
  constructor(private readonly post: (peer: string, frames: readonly Uint8Array[]) => Promise<unknown>) {}

  /** Whether a request to a peer is in flight. */
  has(peer: string): boolean {
    return this.#boxes.has(peer);
  }

  /**
   * Sends a frame after all earlier ones. The caller must not modify it afterwards.
   * @param bytesMax - the largest batch, including length prefixes.
   */
  send(peer: string, frame: Uint8Array, bytesMax: number): Promise<void> {
    return new Promise((taken, failed) => {
      const known = this.#boxes.get(peer);
      const box = known ?? [];
      box.push({ frame, taken, failed });
      if (known) return;
      this.#boxes.set(peer, box);
      void this.#empty(peer, box, Math.min(bytesMax, BATCH_BYTES_MAX));
    });
  }

  async #empty(peer: string, box: Waiting[], bytesMax: number): Promise<void> {
    while (box.length > 0) {
      const batch = box.splice(0, batchLength(box, bytesMax));
      try {
        await this.post(
          peer,
          batch.map(({ frame }) => frame),
        );
        for (const { taken } of batch) taken();
      } catch (error) {
        for (const { failed } of batch) failed(error);
      }
    }
    this.#boxes.delete(peer);
  }
}

/** How many of the waiting frames fit in the next batch. */
function batchLength(waiting: readonly Waiting[], bytesMax: number): number {
  let bytes = 0;
  const end = waiting.findIndex(({ frame }, i) => {
    bytes += LENGTH_BYTES + frame.length;
    return i > 0 && (bytes > bytesMax || i >= BATCH_FRAMES_MAX);
  });
  return end === -1 ? waiting.length : end;
}

/** Packs frames into one body, each as `[u32 length][frame]`. */
export function packFrames(frames: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const all = new Uint8Array(frames.reduce((bytes, { length }) => bytes + LENGTH_BYTES + length, 0));
  const view = new DataView(all.buffer);
  let at = 0;
  for (const frame of frames) {
    view.setUint32(at, frame.length, true);
    all.set(frame, at + LENGTH_BYTES);
    at += LENGTH_BYTES + frame.length;
  }
  return all;
}

/** @returns the frames of a packed body, or `undefined` if it is malformed or has too many. */
export function unpackFrames(body: Uint8Array): Uint8Array[] | undefined {
  const view = new DataView(body.buffer, body.byteOffset, body.length);
  const frames: Uint8Array[] = [];
  for (let at = 0; at < body.length;) {
    if (frames.length >= BATCH_FRAMES_MAX || at + LENGTH_BYTES > body.length) return undefined;
    const start = at + LENGTH_BYTES;
    at = start + view.getUint32(at, true);
    if (at > body.length) return undefined;
    // Copy it, so that a long-lived frame does not retain the whole body.
    frames.push(new Uint8Array(body.subarray(start, at)));
  }
  return frames;
}
