/**
 * The finite buffers of a simulated host. Frames that a process does not read fill its receive
 * buffer. Then senders wait, their send queues fill, and further frames are refused.
 */

export class Buffers {
  /** Reliable frames that have arrived and were not read. */
  #unread: (() => void)[] = [];
  #unreadBytes = 0;
  /** Senders whose frames did not fit. */
  #blocked: (() => void)[] = [];
  /** By address: bytes that the network has not accepted yet. */
  #unsent = new Map<string, number>();

  get hasUnread(): boolean {
    return this.#unread.length > 0;
  }

  keep(bytes: number, read: () => void): void {
    this.#unreadBytes += bytes;
    this.#unread.push(() => {
      this.#unreadBytes -= bytes;
      read();
    });
  }

  /** Calls `run` when the frames that have arrived fit into a receive buffer of this size. */
  whenAccepted(bufferBytes: number, run: () => void): void {
    if (this.#unreadBytes > bufferBytes || this.#blocked.length > 0) this.#blocked.push(run);
    else run();
  }

  read(canRead: () => boolean): void {
    while (this.hasUnread && canRead()) this.#unread.shift()?.();
    if (!this.hasUnread) for (const run of this.#blocked.splice(0)) run();
  }

  /** Adds a frame to a send queue. @returns a function that removes it; `undefined` if the queue is full. */
  enqueue(address: string, bytes: number, bytesMax: number): (() => void) | undefined {
    const unsent = this.#unsent;
    const queued = (unsent.get(address) ?? 0) + bytes;
    if (queued > bytesMax && queued > bytes) return undefined;
    unsent.set(address, queued);
    return () => {
      const left = (unsent.get(address) ?? 0) - bytes;
      if (left > 0) unsent.set(address, left);
      else unsent.delete(address);
    };
  }

  /** The process has ended. Its senders learn of that from their connections. */
  clear(): void {
    this.#unread = [];
    this.#unreadBytes = 0;
    this.#unsent = new Map();
    this.read(() => false);
  }
}
