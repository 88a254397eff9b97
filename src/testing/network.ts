/**
 * The network model. It decides whether a frame is delayed, lost, duplicated or corrupted. It identifies hosts by
 * number, and moves no frames itself.
 */

import { type Kinds, readOptions } from '../base/read-options.js';
import type { Random } from '../protocol/random.js';

/** Network conditions. Probabilities are between 0 and 1. Delays are one-way, in ms. */
export interface NetworkOptions {
  /** The minimum delay of a frame, or a function that samples it at random. Default 1. */
  delayMs?: number | ((random: Random) => number);
  /** The maximum random delay added to `delayMs`. Small values are more likely. Default 1. */
  jitterMs?: number;
  /** The probability that a datagram is lost. A reliable frame is delayed instead. Default 0. */
  loss?: number;
  /** The probability that a datagram arrives twice. Default 0. */
  duplicate?: number;
  /** The probability that a datagram is delayed so that later ones overtake it. Default 0. */
  reorder?: number;
  /**
   * The probability that bits of a datagram are flipped. The receiver must reject it safely.
   * Default 0.
   */
  corrupt?: number;
  /**
   * The bandwidth of each member's uplink, including headers. When passed to `link()`, the
   * bandwidth of that link. Default: no limit.
   */
  bandwidthBytesPerS?: number;
  /**
   * The capacity of the uplink's queue. When it is full, datagrams are dropped and counted, and
   * reliable frames wait. Default 256 KiB.
   */
  queueBytes?: number;
  /**
   * The bytes that a member's host accepts on connections while the process does not read them.
   * Further frames wait at their senders, up to `limits.sendQueueBytesMax`. Default 256 KiB.
   */
  receiveBufferBytes?: number;
}

/**
 * A flapping link: a member's traffic is blocked for `everyMs`, then passes for `everyMs`, and so
 * on.
 */
export interface FlipFlop {
  everyMs: number;
  /** `in`: traffic to the member. `out`: traffic from the member. */
  ways: 'in' | 'out' | 'both';
}

/** A firewall on a member's host or on the path to it. It filters both directions. */
export interface Firewall {
  /**
   * `drop` drops all datagrams. A number drops only those larger than that many bytes, like a path
   * with a small MTU.
   */
  datagrams?: 'drop' | number;
  /**
   * `drop`: connections get no response. `refuse`: the host refuses connections even though the
   * process is running. A number: frames larger than that many bytes stall.
   */
  connections?: 'drop' | 'refuse' | number;
}

/** A network without faults. */
export const NETWORK_DEFAULTS = {
  delayMs: 1,
  jitterMs: 1,
  loss: 0,
  duplicate: 0,
  reorder: 0,
  corrupt: 0,
  bandwidthBytesPerS: Number.POSITIVE_INFINITY,
  /** The buffer size of a usual router or socket. */
  queueBytes: 256 * 1024,
  receiveBufferBytes: 256 * 1024,
} as const satisfies Required<NetworkOptions>;

const KINDS: Kinds<NetworkOptions> = {
  delayMs: 'any',
  jitterMs: 'number',
  loss: 'number',
  duplicate: 'number',
  reorder: 'number',
  corrupt: 'number',
  bandwidthBytesPerS: 'number',
  queueBytes: 'number',
  receiveBufferBytes: 'number',
};

/** The longest delay of a reordered datagram. Source: guess, the time of several probes. */
const HELD_BACK_MS = 100;
/** A lost segment is sent again after this time. Source: RTO_min of Linux. */
const RETRANSMIT_MS = 200;

/** An upper bound for host numbers. */
const PLACES = 0x400_0000;

/** A key for an ordered pair of hosts. */
export function pairOf(from: number, to: number): number {
  return from * PLACES + to;
}

/** The inverse of {@link pairOf}. */
export function placesOf(pair: number): [from: number, to: number] {
  return [Math.floor(pair / PLACES), pair % PLACES];
}

/** Times by key. Only future times matter, so past ones are removed when there are too many. */
export class Deadlines {
  readonly #atMs = new Map<number, number>();
  #sweepAt = 1024;

  get size(): number {
    return this.#atMs.size;
  }

  get(key: number): number | undefined {
    return this.#atMs.get(key);
  }

  set(key: number, atMs: number, nowMs: number): void {
    this.#atMs.set(key, atMs);
    if (this.#atMs.size < this.#sweepAt) return;
    for (const [old, oldMs] of this.#atMs) if (oldMs < nowMs) this.#atMs.delete(old);
    this.#sweepAt = Math.max(1024, this.#atMs.size * 2);
  }

  delete(key: number): void {
    this.#atMs.delete(key);
  }

  entries(): IterableIterator<[number, number]> {
    return this.#atMs.entries();
  }
}

/** The simulated network. It decides whether and when each frame is delivered. */
export class Network {
  #options: Required<NetworkOptions>;
  /** Per-link overrides, and the result of merging them with the general options. */
  readonly #links = new Map<number, { own: NetworkOptions; merged: Required<NetworkOptions> }>();
  readonly #cuts = new Set<number>();
  #group = new Map<number, number>();
  readonly #flipFlops = new Map<number, FlipFlop & { fromMs: number }>();
  readonly #firewalls = new Map<number, Firewall>();
  /** By pair: when the latest reliable frame arrives. No frame overtakes another. */
  readonly #reliableAtMs = new Deadlines();
  /** By uplink, or by link with a bandwidth of its own: when its queue will be empty. */
  readonly #freeAtMs = new Deadlines();
  /** By host: the bandwidth of its access link, and when the queue of each direction will be empty. */
  readonly #throttles = new Map<number, { readonly bytesPerS: number; in: number; out: number }>();
  /** By host: when all of its queues will be empty. */
  readonly #busyUntilMs = new Map<number, number>();

  constructor(
    options: NetworkOptions,
    private readonly random: Random,
  ) {
    this.#options = { ...NETWORK_DEFAULTS, ...readOptions(options, KINDS, 'network.') };
  }

  /** Changes the network conditions from now on. */
  change(options: NetworkOptions): void {
    this.#options = { ...this.#options, ...readOptions(options, KINDS) };
    for (const link of this.#links.values()) link.merged = { ...this.#options, ...link.own };
  }

  /** Sets the conditions for one direction of one link. `undefined` restores the general ones. */
  link(from: number, to: number, options: NetworkOptions | undefined): void {
    const own = readOptions(options, KINDS);
    if (options) this.#links.set(pairOf(from, to), { own, merged: { ...this.#options, ...own } });
    else this.#links.delete(pairOf(from, to));
  }

  /** @internal */
  get receiveBufferBytes(): number {
    return this.#options.receiveBufferBytes;
  }

  /**
   * Limits a member's bandwidth in each direction. All its traffic shares that bandwidth.
   * `undefined` removes the limit.
   */
  throttle(place: number, bytesPerS: number | undefined): void {
    readOptions({ bytesPerS }, { bytesPerS: 'positive' });
    if (bytesPerS) this.#throttles.set(place, { in: 0, out: 0, ...this.#throttles.get(place), bytesPerS });
    else this.#throttles.delete(place);
  }

  /** Blocks traffic from one member to another, in that direction only. */
  cut(from: number, to: number): void {
    this.#cuts.add(pairOf(from, to));
  }

  /** Partitions the network into groups of members. A member in no group is isolated. */
  partition(groups: readonly (readonly number[])[]): void {
    this.#group = new Map(groups.flatMap((group, i) => group.map((place): [number, number] => [place, i + 1])));
  }

  /** Sets a member's firewall, or removes it if `undefined`. `heal()` does not remove it. */
  firewall(place: number, rules: Firewall | undefined): void {
    readOptions(rules, { datagrams: 'any', connections: 'any' });
    if (rules) this.#firewalls.set(place, rules);
    else this.#firewalls.delete(place);
  }

  /**
   * Returns how firewalls treat new and existing connections between two members.
   * @param bytes - the size of the frame being sent.
   */
  filters(from: number, to: number, bytes = 0): 'drop' | 'refuse' | undefined {
    if (this.#firewalls.size === 0) return undefined;
    const [theirs, ours] = [to, from].map((place) => {
      const { connections } = this.#firewalls.get(place) ?? {};
      return typeof connections === 'number' ? (bytes > connections ? 'drop' : undefined) : connections;
    });
    return theirs ?? (ours === 'drop' ? ours : undefined);
  }

  /** Whether firewalls let a datagram pass. */
  #lets(bytes: number, ...places: number[]): boolean {
    return places.every((place) => {
      const { datagrams = Number.POSITIVE_INFINITY } = this.#firewalls.get(place) ?? {};
      return datagrams !== 'drop' && bytes <= datagrams;
    });
  }

  /** Removes all cuts and partitions. */
  heal(): void {
    this.#cuts.clear();
    this.#group.clear();
  }

  /** Starts a flapping link for a member, or stops it if `how` is `undefined`. */
  flipFlop(place: number, how: FlipFlop | undefined, nowMs: number): void {
    readOptions(how, { everyMs: 'positive', ways: 'text' });
    if (how) this.#flipFlops.set(place, { ...how, fromMs: nowMs });
    else this.#flipFlops.delete(place);
  }

  /** Returns true if traffic can currently pass from one member to another. */
  passes(from: number, to: number, nowMs: number): boolean {
    if (this.#cuts.size > 0 && this.#cuts.has(pairOf(from, to))) return false;
    if (this.#flipFlops.size > 0 && (this.#flipped(from, 'in', nowMs) || this.#flipped(to, 'out', nowMs))) return false;
    if (this.#group.size === 0 || from === to) return true;
    const group = this.#group.get(from);
    return group !== undefined && group === this.#group.get(to);
  }

  #flipped(place: number, unless: 'in' | 'out', nowMs: number): boolean {
    const flip = this.#flipFlops.get(place);
    return flip !== undefined && flip.ways !== unless && Math.floor((nowMs - flip.fromMs) / flip.everyMs) % 2 === 0;
  }

  /** Returns how many copies of a datagram arrive, or 0 if it is lost. */
  copies(from: number, to: number, bytes = 0): number {
    if (this.#firewalls.size > 0 && !this.#lets(bytes, from, to)) return 0;
    const { loss, duplicate } = this.#of(from, to);
    if (this.#happens(loss)) return 0;
    return this.#happens(duplicate) ? 2 : 1;
  }

  /** Returns the delay for one copy of a datagram. */
  datagramMs(from: number, to: number): number {
    const options = this.#of(from, to);
    return this.#delayMs(options) + (this.#happens(options.reorder) ? this.random.unit() * HELD_BACK_MS : 0);
  }

  /** Returns true if this copy of a datagram is to be corrupted. */
  corrupts(from: number, to: number): boolean {
    return this.#happens(this.#of(from, to).corrupt);
  }

  /**
   * Computes how long a frame takes to leave the uplink, including its time in the queue.
   * @param dropped - whether to drop the frame if the queue is full.
   * @returns the time and the queued bytes including this frame, or `undefined` if it was dropped.
   */
  uplink(
    from: number,
    to: number,
    bytes: number,
    dropped: boolean,
    nowMs: number,
  ): [waitMs: number, queued: number] | undefined {
    const waiting = this.#uplink(from, to, bytes, dropped, nowMs);
    if (!waiting || this.#throttles.size === 0) return waiting;
    let atMs = nowMs + waiting[0];
    for (const [place, way] of [
      [from, 'out'],
      [to, 'in'],
    ] as const) {
      const throttle = this.#throttles.get(place);
      if (!throttle) continue;
      const beginMs = Math.max(atMs, throttle[way]);
      if (dropped && ((beginMs - atMs) * throttle.bytesPerS) / 1000 > this.#options.queueBytes) return undefined;
      atMs = throttle[way] = beginMs + (bytes / throttle.bytesPerS) * 1000;
      this.#busyUntilMs.set(place, Math.max(this.#busyUntilMs.get(place) ?? 0, atMs));
    }
    return [atMs - nowMs, waiting[1]];
  }

  #uplink(from: number, to: number, bytes: number, dropped: boolean, nowMs: number): [number, number] | undefined {
    const { bandwidthBytesPerS, queueBytes } = this.#of(from, to);
    if (bandwidthBytesPerS === Number.POSITIVE_INFINITY) return NO_WAIT;
    const own = this.#links.get(pairOf(from, to))?.own.bandwidthBytesPerS !== undefined;
    const key = own ? pairOf(from, to) : -1 - from;
    const beginMs = Math.max(nowMs, this.#freeAtMs.get(key) ?? 0);
    const queued = ((beginMs - nowMs) * bandwidthBytesPerS) / 1000 + bytes;
    if (dropped && queued > queueBytes) return undefined;
    const freeAtMs = beginMs + (bytes / bandwidthBytesPerS) * 1000;
    this.#freeAtMs.set(key, freeAtMs, nowMs);
    this.#busyUntilMs.set(from, Math.max(this.#busyUntilMs.get(from) ?? 0, freeAtMs));
    return [freeAtMs - nowMs, queued];
  }

  /** Until when an uplink's queue drops datagrams, or delays them for longer than `timeoutMs`. */
  chokedUntilMs(from: number, timeoutMs: number): number {
    const { bandwidthBytesPerS, queueBytes } = this.#options;
    const roomMs = Math.min(timeoutMs, (queueBytes / bandwidthBytesPerS) * 1000);
    return (this.#busyUntilMs.get(from) ?? Number.NEGATIVE_INFINITY) - roomMs;
  }

  /**
   * Returns the arrival time of a reliable frame sent at `nowMs`. Frames stay in order, and each loss adds a
   * retransmission delay.
   */
  reliableAtMs(from: number, to: number, nowMs: number): number {
    const options = this.#of(from, to);
    let delayMs = this.#delayMs(options);
    for (let pauseMs = RETRANSMIT_MS; pauseMs < RETRANSMIT_MS * 8 && this.#happens(options.loss); pauseMs *= 2) {
      delayMs += pauseMs;
    }
    const pair = pairOf(from, to);
    const atMs = Math.max(nowMs + delayMs, this.#reliableAtMs.get(pair) ?? 0);
    this.#reliableAtMs.set(pair, atMs, nowMs);
    // An absolute time. A delay would be rounded when it is added again, which could reorder frames.
    return atMs;
  }

  /** Samples the delay of a link. Without arguments, it uses the general options. */
  delayMs(from = -1, to = -1): number {
    return this.#delayMs(this.#of(from, to));
  }

  /** Only + and ×, so that every runtime gets the same result. */
  #delayMs({ delayMs, jitterMs }: Required<NetworkOptions>): number {
    const unit = this.random.unit();
    return (typeof delayMs === 'number' ? delayMs : delayMs(this.random)) + jitterMs * unit * unit * unit;
  }

  #of(from: number, to: number): Required<NetworkOptions> {
    return (this.#links.size > 0 && this.#links.get(pairOf(from, to))?.merged) || this.#options;
  }

  /** A copy of a frame with one to three flipped bits. */
  spoil(frame: Uint8Array): Uint8Array {
    // `slice` of a Buffer shares its memory with the original.
    const spoilt = new Uint8Array(frame);
    for (let i = this.random.below(3); i >= 0; i--) {
      const at = this.random.below(spoilt.length);
      spoilt[at] = (spoilt[at] as number) ^ (1 << this.random.below(8));
    }
    return spoilt;
  }

  #happens(share: number): boolean {
    return share > 0 && this.random.unit() < share;
  }
}

const NO_WAIT: [number, number] = [0, 0];
