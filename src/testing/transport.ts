/**
 * Moves frames between the members of a simulation, as a transport does, in virtual time. Datagrams may be lost.
 * Reliable frames arrive in order or fail. Connections break when a process dies.
 */

import { GossipError } from '../base/errors.js';
import { EventQueue, type Scheduled } from './event-queue.js';
import { Line, type LineEnd, type LinePlace } from './line.js';
import { Deadlines, type Network, pairOf, placesOf } from './network.js';
import type { Place } from './place.js';
import { Silence } from './silence.js';
import { Trace } from './trace.js';
import { ackBytes, countConnection, datagramBytes, reliableBytes, sumOf, type Traffic } from './traffic.js';

/** A dial times out after this long. Source: TCPDeadline of the Go library. */
const DIAL_TIMEOUT_MS = 2000;
/** A shared connection without traffic is closed after this time. Source: as the socket transport. */
const IDLE_CLOSE_MS = 300_000;

/** The simulated transport. It holds the virtual clock and the frames in flight. */
export class SimulatedTransport {
  nowMs = 0;
  readonly trace = new Trace();
  readonly #queue = new EventQueue();
  readonly #places = new Map<string, Place>();
  /** By member number. */
  readonly #everyone = new Map<number, Place>();
  /** By pair of hosts, the lower number first: the idle deadline of their shared connection. */
  readonly #connections = new Deadlines();
  /** By direction: connections that are stalled because the path is blocked. */
  readonly #silent = new Map<number, Silence>();
  /** Directions in which the next frame opens a new connection. */
  readonly #renewed = new Set<number>();
  /** By host: when the latest outage of its proxy ends. */
  readonly #proxies = new Map<number, number>();
  /** The connections of leaves. */
  readonly #lines = new Set<Line>();

  constructor(
    readonly network: Network,
    private readonly datagramBytesMax: number,
  ) {}

  /** The time of the next event. */
  get nextMs(): number {
    return this.#queue.nextMs;
  }

  /** Calls a function after a delay. */
  at(delayMs: number, run: () => void): void {
    this.runAt(this.nowMs + delayMs, run);
  }

  /** Calls a function at a time. */
  runAt(atMs: number, run: () => void): void {
    this.when(atMs, new Once(run));
  }

  /** Adds an event, not earlier than now. @returns its time. */
  when(atMs: number, what: Scheduled): number {
    const whenMs = atMs > this.nowMs ? atMs : this.nowMs;
    this.#queue.add(whenMs, what);
    return whenMs;
  }

  /** Runs the next event. */
  step(): void {
    this.nowMs = this.#queue.nextMs;
    this.#queue.take()?.happen(this.nowMs);
  }

  /** The host that listens at an address. */
  placeAt(address: string): Place | undefined {
    return this.#places.get(address);
  }

  bind(address: string, place: Place): void {
    // A new process does not have the connections of the former one.
    if (this.#everyone.has(place.index)) {
      for (const [pair] of this.#connectionsOf(place)) this.#connections.delete(pair);
      for (const way of this.#silent.keys()) if (placesOf(way)[0] === place.index) this.#silent.delete(way);
    }
    this.#places.set(address, place);
    this.#everyone.set(place.index, place);
  }

  unbind(address: string): void {
    this.#places.delete(address);
  }

  get total(): Traffic {
    return sumOf([...this.#everyone.values()].map(({ traffic }) => traffic));
  }

  /** Sends one frame. `done` is called when the transport has accepted it, or with an error. */
  send(
    from: Place,
    fromAddress: string,
    to: string,
    frame: Uint8Array,
    reliable: boolean,
    done?: (error?: GossipError) => void,
    alone = false,
  ): void {
    if (!reliable && frame.length < this.datagramBytesMax) {
      this.#datagram(from, fromAddress, to, frame);
      done?.();
      return;
    }
    const sentMs = this.nowMs;
    const deliver = (place: Place) => {
      if (this.#isProxyDown(from, place, sentMs)) {
        const { life } = from;
        this.at(this.network.delayMs(place.index, from.index), () => from.life === life && from.disconnected(to));
        return;
      }
      const pair = pairBetween(from, place);
      if ((this.#connections.get(pair) ?? 0) <= this.nowMs) countConnection(from.traffic, place.traffic);
      this.#connections.set(pair, this.nowMs + IDLE_CLOSE_MS, this.nowMs);
      const key = pairOf(from.index, place.index);
      // Frames on the old connection still arrive, late.
      if (this.#renewed.delete(key)) this.#silent.delete(key);
      this.#take(from, place, frame);
    };
    if (alone) {
      const place = this.#places.get(to);
      if (place && this.#isSilent(from, place, frame.length)) this.sent(from, place.index, frame);
      else this.sendSingle(from, to, frame);
      return;
    }
    /** An open connection accepts a frame even when the path is blocked. */
    const held = (): boolean => {
      const place = this.#places.get(to);
      const silence = place && this.#silence(from, to, place, frame.length);
      silence?.frames.push(() =>
        this.runAt(this.reliableAtMs(from, place as Place, reliableBytes(frame)), () => deliver(place as Place)),
      );
      if (silence) done?.();
      return silence !== undefined;
    };
    if (held()) {
      this.sent(from, this.#places.get(to)?.index ?? -1, frame);
      return;
    }
    const failed = (error: GossipError) => done?.(error);
    this.#connect(
      from,
      to,
      frame,
      failed,
      (place) => {
        deliver(place);
        if (done && place.whenAccepted) place.whenAccepted(done);
        else done?.();
      },
      held,
    );
  }

  /**
   * Sends one frame on a new connection, as to a Go peer. Unlike an open connection, a dial fails while the path is
   * blocked.
   */
  sendSingle(from: Place, to: string, frame: Uint8Array, done: (error?: GossipError) => void = () => {}): void {
    const sentMs = this.nowMs;
    this.#connect(from, to, frame, done, (place) => {
      const isLost = this.#isSilent(from, place, frame.length) || this.#isProxyDown(from, place, sentMs);
      if (!isLost) this.#take(from, place, frame);
      done();
    });
  }

  /**
   * Restarts the proxy in front of a host. It closes all connections, with the frames in them. For `forMs` it accepts
   * new ones, discards their frames and closes them. Datagrams pass.
   */
  restartProxy(place: Place, address: string, forMs: number): void {
    const untilMs = Math.max(this.nowMs + forMs, this.#proxies.get(place.index) ?? 0);
    this.#proxies.set(place.index, untilMs);
    for (const [pair, idleMs, peer] of this.#connectionsOf(place)) {
      this.#connections.delete(pair);
      if (peer?.process !== 'running' || this.nowMs > idleMs) continue;
      const [peerAddress] = [...this.#places].find(([, one]) => one === peer) ?? [];
      this.at(this.network.delayMs(place.index, peer.index), () => {
        peer.disconnected(address);
        if (peerAddress !== undefined) place.disconnected(peerAddress);
      });
    }
  }

  /** Whether a proxy at either end has been down since a frame was sent. */
  #isProxyDown(from: Place, to: Place, sentMs: number): boolean {
    return this.#proxies.size > 0 && [from, to].some(({ index }) => sentMs <= (this.#proxies.get(index) ?? -1));
  }

  #take(from: Place, place: Place, frame: Uint8Array): void {
    this.arrived(from, place, frame);
    place.receive(frame, { reliable: true, mayWait: true });
  }

  /** Returns the state of an open connection that is stalled, or `undefined` if there is none. */
  #silence(from: Place, to: string, place: Place, bytes: number): Silence | undefined {
    const key = pairOf(from.index, place.index);
    const known = this.#silent.get(key);
    const isSilent = this.#isSilent(from, place, bytes);
    // A path may carry small frames and lose large ones. A connection that small frames can open counts as open.
    const isOpen =
      (this.#connections.get(pairBetween(from, place)) ?? 0) > this.nowMs || (isSilent && !this.#isSilent(from, place));
    if (this.#renewed.has(key) && !isSilent) return undefined;
    if (known || !isOpen || !isSilent) return known;
    const lives = [from.life, place.life];
    const silence: Silence = new Silence(
      {
        when: (atMs, what) => this.when(atMs, what),
        path: () => {
          if (from.life !== lives[0]) return 'reset';
          if (this.#isSilent(from, place, bytes)) return 'silent';
          return place.life === lives[1] ? 'open' : 'reset';
        },
        over: (works) => {
          if (this.#silent.get(key) !== silence) return;
          this.#silent.delete(key);
          if (works || from.life !== lives[0]) return;
          this.#connections.delete(pairBetween(from, place));
          from.disconnected(to);
        },
      },
      this.nowMs,
    );
    this.#silent.set(key, silence);
    return silence;
  }

  #isSilent(from: Place, place: Place, bytes = 0): boolean {
    return (
      place.process === 'silent' ||
      this.network.filters(from.index, place.index, bytes) === 'drop' ||
      !(this.passes(from, place) && this.passes(place, from))
    );
  }

  /** Makes later frames use a new connection, as soon as the path allows one. */
  renew(from: Place, to: string): void {
    const place = this.#places.get(to);
    if (place) this.#renewed.add(pairOf(from.index, place.index));
  }

  /** Sends one frame on a dedicated connection, and waits for the response. */
  exchange(
    from: Place,
    to: string,
    frame: Uint8Array,
    timeoutMs: number,
    done: (response: Uint8Array | GossipError) => void,
  ): void {
    let open = true;
    const finish = (response: Uint8Array | GossipError) => {
      if (open) done(response);
      open = false;
    };
    this.at(timeoutMs, () => finish(new GossipError('ERR_TIMEOUT', `${to} did not respond within ${timeoutMs} ms`)));
    const failed = (error?: GossipError) => error && finish(error);
    this.#connect(from, to, frame, failed, (place) => {
      countConnection(from.traffic, place.traffic);
      this.arrived(from, place, frame);
      place.receive(frame, { reliable: true }, (response) => {
        if (!response) return finish(new GossipError('ERR_TIMEOUT', `${to} closed the connection without responding`));
        if (!this.network.passes(place.index, from.index, this.nowMs)) return;
        this.sent(place, from.index, response);
        this.runAt(this.reliableAtMs(place, from, reliableBytes(response)), () => {
          this.arrived(place, from, response);
          finish(response);
        });
      });
    });
  }

  /** Opens a leaf's connection. `done` is called once. */
  dial(from: LinePlace, to: string, end: LineEnd, done: (result: Line | GossipError) => void): void {
    this.#connect(from, to, new Uint8Array(), done, (place: Place & Partial<LinePlace>) => {
      if (!place.accept) return done(new GossipError('ERR_UNREACHABLE', `${to} is not a gateway`));
      for (const line of this.#lines) if (!line.open) this.#lines.delete(line);
      countConnection(from.traffic, place.traffic);
      const line = new Line(this, from, end, place as LinePlace);
      this.#lines.add(line);
      done(line);
    });
  }

  /** Closes the connections of a dead process. Its peers notice, unless its host is down too. */
  broken(address: string, place: Place): void {
    for (const line of this.#lines) line.died(place);
    if (place.process === 'silent') return;
    for (const [pair, idleMs, peer] of this.#connectionsOf(place)) {
      this.#connections.delete(pair);
      if (!peer || this.nowMs > idleMs) continue;
      this.at(this.network.delayMs(place.index, peer.index), () => {
        if (peer.process === 'running' && this.passes(place, peer)) peer.disconnected(address);
      });
    }
  }

  *#connectionsOf(place: Place): Generator<[pair: number, idleMs: number, peer: Place | undefined]> {
    for (const [pair, idleMs] of this.#connections.entries()) {
      const [low, high] = placesOf(pair);
      if (low !== place.index && high !== place.index) continue;
      yield [pair, idleMs, this.#everyone.get(low === place.index ? high : low)];
    }
  }

  /** Whether traffic can currently pass from one host to another. */
  passes(from: Place, to: Place): boolean {
    return this.network.passes(from.index, to.index, this.nowMs);
  }

  #datagram(from: Place, fromAddress: string, to: string, frame: Uint8Array): void {
    const place = this.#places.get(to);
    const index = place?.index ?? -1;
    const { traffic } = from;
    const bytes = datagramBytes(frame);
    this.trace.add(this.nowMs, from.index, index, frame);
    traffic.datagrams++;
    traffic.datagramBytes += bytes;
    const waitMs = this.#wait(from, index, bytes, true);
    if (waitMs === undefined) {
      traffic.queueDropped++;
      return;
    }
    const copies = place && this.passes(from, place) ? this.network.copies(from.index, index, bytes) : 0;
    if (copies === 0) traffic.lost++;
    else if (copies > 1) traffic.duplicated++;
    for (let i = 0; i < copies; i++) {
      const delayMs = this.network.datagramMs(from.index, index);
      const corrupt = this.network.corrupts(from.index, index);
      this.when(
        this.nowMs + waitMs + delayMs,
        new DatagramArrival(this, from, fromAddress, place as Place, to, frame, corrupt),
      );
    }
  }

  /** How long a frame waits for the uplink; `undefined`: it was dropped. */
  #wait(from: Place, to: number, bytes: number, dropped: boolean): number | undefined {
    const waiting = this.network.uplink(from.index, to, bytes, dropped, this.nowMs);
    if (!waiting) return undefined;
    from.traffic.queuedBytesMax = Math.max(from.traffic.queuedBytesMax, waiting[1]);
    return waiting[0];
  }

  /** Counts a reliable frame that was sent. */
  sent(from: Place, to: number, frame: Uint8Array): void {
    this.trace.add(this.nowMs, from.index, to, frame);
    from.traffic.reliable++;
    from.traffic.reliableBytes += reliableBytes(frame);
  }

  /** Returns the arrival time of `bytes` bytes that are sent on a connection now. */
  reliableAtMs(from: Place, to: Place, bytes: number): number {
    const waitMs = this.#wait(from, to.index, bytes, false) ?? 0;
    return this.network.reliableAtMs(from.index, to.index, this.nowMs + waitMs);
  }

  /** Counts a reliable frame that has arrived. */
  arrived(from: Place, to: Place, frame: Uint8Array): void {
    const acks = ackBytes(frame);
    to.traffic.reliableIn++;
    to.traffic.reliableBytesIn += reliableBytes(frame);
    to.traffic.reliableBytes += acks;
    from.traffic.reliableBytesIn += acks;
  }

  /**
   * Dials and delivers a frame. The dial is refused when no process listens, and times out when nothing answers.
   * @param held - called if the path was blocked meanwhile. Returns true if an open connection keeps the frame.
   */
  #connect(
    from: Place,
    to: string,
    frame: Uint8Array,
    failed: (error: GossipError) => void,
    deliver: (place: Place) => void,
    held = () => false,
  ): void {
    const place = this.#places.get(to);
    const fail = (afterMs: number, why: string, code?: string) =>
      this.at(afterMs, () => {
        const cause = Object.assign(new Error(why), { code });
        failed(new GossipError('ERR_UNREACHABLE', `${to}: ${why}`, { cause }));
      });
    const refused = (afterMs: number) => fail(afterMs, 'connection refused', 'ECONNREFUSED');
    const silent = () => place && this.#isSilent(from, place);
    this.sent(from, place?.index ?? -1, frame);
    if (silent() || !place) {
      if (place) fail(DIAL_TIMEOUT_MS, 'connection attempt timed out');
      else refused(this.network.delayMs() * 2);
      return;
    }
    const atMs = this.reliableAtMs(from, place, reliableBytes(frame));
    const delayMs = atMs - this.nowMs;
    this.runAt(atMs, () => {
      if (silent()) {
        if (!held()) fail(DIAL_TIMEOUT_MS, 'no response');
      } else if (
        place.process !== 'running' ||
        this.network.filters(from.index, place.index) === 'refuse' ||
        this.#places.get(to) !== place
      ) {
        refused(delayMs);
      } else deliver(place);
    });
  }
}

/** A key for an unordered pair of hosts. */
function pairBetween(a: Place, b: Place): number {
  return pairOf(Math.min(a.index, b.index), Math.max(a.index, b.index));
}

/** Calls a function at its time. */
class Once implements Scheduled {
  constructor(private readonly run: () => void) {}

  happen(): void {
    this.run();
  }
}

/** One copy of a datagram that is in flight. */
class DatagramArrival implements Scheduled {
  constructor(
    private readonly transport: SimulatedTransport,
    private readonly from: Place,
    private readonly fromAddress: string,
    private readonly place: Place,
    private readonly to: string,
    private readonly frame: Uint8Array,
    private readonly corrupt: boolean,
  ) {}

  happen(): void {
    const { transport, place, frame } = this;
    if (place.process !== 'running' || transport.placeAt(this.to) !== place) return;
    place.traffic.datagramsIn++;
    place.traffic.datagramBytesIn += datagramBytes(frame);
    if (!this.corrupt) {
      place.receive(frame, { address: this.fromAddress, reliable: false });
      return;
    }
    this.from.traffic.corrupted++;
    place.refuse(transport.network.spoil(frame));
  }
}
