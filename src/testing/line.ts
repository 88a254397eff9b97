/**
 * A connection between a leaf and its gateway. Frames arrive in order, at the bandwidth of the leaf's link. While the
 * path is cut, they wait as with TCP. An end notices only a closed connection, or a process that has restarted.
 */
import type { Place } from './place.js';
import { reliableBytes } from './traffic.js';

/** One end of a line. Its process may be suspended. */
export interface LinePlace extends Place {
  /** The bandwidth of its link. */
  bytesPerS: number;
  /** Calls a function as soon as the process runs. */
  whenAwake(run: () => void): void;
  /** Accepts a connection. Only gateways have this. @returns the gateway's end. */
  accept?: ((line: Line) => LineEnd) | undefined;
}

/** Receives what arrives at one end. */
export interface LineEnd {
  frame(frame: Uint8Array): void;
  /** The other side has closed the connection. */
  closed(): void;
  /** The send queue has shrunk. */
  drained?(): void;
}

/** The bytes that a suspended process can receive before senders block. Source: guess, a usual socket buffer. */
const WINDOW_BYTES = 64 * 1024;
/** The delay before a frame is retransmitted. Source: RTO_min of Linux. */
const RETRY_MS = 200;

/** The network that a line runs over. */
interface Path {
  /** Whether traffic can currently pass from one host to another. */
  passes(from: Place, to: Place): boolean;
  /** Returns the arrival time of `bytes` bytes that are sent now. */
  reliableAtMs(from: Place, to: Place, bytes: number): number;
  at(delayMs: number, run: () => void): void;
  runAt(atMs: number, run: () => void): void;
  sent(from: Place, to: number, frame: Uint8Array): void;
  arrived(from: Place, to: Place, frame: Uint8Array): void;
}

/** One direction of a line. */
interface Way {
  from: LinePlace;
  to: LinePlace;
  end: LineEnd;
  /** The restart counts of both processes when the line was opened. */
  lives: [number, number];
  /** `undefined` is the end of the connection. */
  queue: (Uint8Array | undefined)[];
  queuedBytes: number;
  unreadBytes: number;
  busy: boolean;
}

export class Line {
  #open = true;
  readonly #ways: readonly [Way, Way];

  constructor(
    private readonly path: Path,
    dialler: LinePlace,
    diallersEnd: LineEnd,
    listener: LinePlace,
  ) {
    const way = (from: LinePlace, to: LinePlace, end: LineEnd): Way => {
      return { from, to, end, lives: [from.life, to.life], queue: [], queuedBytes: 0, unreadBytes: 0, busy: false };
    };
    const listenersEnd = listener.accept?.(this) as LineEnd;
    this.#ways = [way(dialler, listener, listenersEnd), way(listener, dialler, diallersEnd)];
  }

  get open(): boolean {
    return this.#open;
  }

  /** The bytes in one end's send queue. */
  queuedBytes(from: LinePlace): number {
    return this.#way(from).queuedBytes;
  }

  send(from: LinePlace, frame: Uint8Array): void {
    if (!this.#open) return;
    const way = this.#way(from);
    this.path.sent(from, way.to.index, frame);
    way.queue.push(frame);
    way.queuedBytes += frame.length;
    this.#pump(way);
  }

  /** Closes the line after the frames that were sent. */
  close(from: LinePlace): void {
    if (!this.#open) return;
    this.#open = false;
    const way = this.#way(from);
    way.queue.push(undefined);
    this.#pump(way);
  }

  /** Cuts the line from outside. Both ends notice. */
  cut(): void {
    this.#open = false;
    for (const way of this.#ways) {
      way.queue = [undefined];
      way.queuedBytes = 0;
      this.#pump(way);
    }
  }

  /** Closes the line if it belongs to this dead process, unless the host is down too. */
  died(place: Place): void {
    if (place.process !== 'silent' && this.#ways.some(({ from }) => from === place)) this.close(place as LinePlace);
  }

  #way(from: LinePlace): Way {
    return this.#ways[0].from === from ? this.#ways[0] : this.#ways[1];
  }

  #pump(way: Way): void {
    if (way.busy || way.queue.length === 0) return;
    const { path } = this;
    const { from, to } = way;
    const passes = path.passes(from, to) && path.passes(to, from);
    const held = !passes || to.process === 'silent' || way.unreadBytes >= WINDOW_BYTES;
    const bytes = way.queue[0]?.length ?? 0;
    way.busy = true;
    path.at(held ? RETRY_MS : (bytes / Math.min(from.bytesPerS, to.bytesPerS)) * 1000, () => {
      way.busy = false;
      if (!held && way.queue.length > 0) this.#deliver(way, way.queue.shift());
      // The host is down, so these frames can never be delivered.
      if (to.process === 'silent' && to.life !== way.lives[1]) return;
      this.#pump(way);
    });
  }

  #deliver(way: Way, frame: Uint8Array | undefined): void {
    const { from, to, end, lives } = way;
    const bytes = frame?.length ?? 0;
    way.queuedBytes -= bytes;
    if (this.#open) this.#way(to).end.drained?.();
    this.path.runAt(this.path.reliableAtMs(from, to, frame ? reliableBytes(frame) : 0), () => {
      // A restarted process does not know this connection, so its host resets it.
      if (to.life !== lives[1]) {
        if (this.#open && to.process !== 'silent' && from.life === lives[0]) this.#reset(way);
        return;
      }
      if (frame) this.path.arrived(from, to, frame);
      way.unreadBytes += bytes;
      to.whenAwake(() => {
        way.unreadBytes -= bytes;
        if (to.life !== lives[1]) return;
        if (frame) end.frame(frame);
        else end.closed();
      });
    });
  }

  #reset({ from, to }: Way): void {
    this.#open = false;
    const back = this.#way(to);
    from.whenAwake(() => {
      if (from.life === back.lives[1]) back.end.closed();
    });
  }
}
