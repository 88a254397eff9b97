/** The hosts of a simulation, each with one process, and the kernel's side of UDP and TCP between them. */
import type { Random } from '../../../../src/protocol/random.js';
import { Network } from '../../../../src/testing/network.js';
import { EventLoop, Time } from './event-loop.js';

/** IP and TCP headers. */
const HEADER_BYTES = 52;
/** What both kernels together buffer for a process that does not read. Linux grows this to several MiB. */
const BUFFER_BYTES = 1024 * 1024;
/** TCP's retransmission timeout doubles between these. */
const [RETRY_MS_MIN, RETRY_MS_MAX] = [200, 120_000];
const SYN_RETRY_MS = 1000;
/** The receive buffer of a UDP socket, and how much of it libuv reads in one turn. */
const [DATAGRAMS_MAX, DATAGRAMS_PER_TURN] = [256, 32];

export class World {
  readonly time = new Time();
  readonly network: Network;
  readonly hosts: Host[] = [];
  /** Each set is cut off from the other hosts. */
  readonly partitions = new Set<ReadonlySet<Host>>();
  /** Each tells whether it blocks the path between two hosts. */
  readonly cuts = new Set<(from: Host, to: Host) => boolean>();
  /** Addresses of TCP load balancers, each with the function that picks the host for a connection. */
  readonly balancers = new Map<string, (from: Host) => Host>();
  /** All that the hosts have sent. */
  readonly traffic = { packets: 0, bytes: 0 };

  constructor(readonly random: Random) {
    this.network = new Network({ delayMs: 0.3, jitterMs: 0.5 }, random);
  }

  /** The latest host with an address. */
  find(ip: string): Host | undefined {
    return this.hosts.filter((host) => host.ip === ip || host.secondIp === ip || host.ipv6 === ip).at(-1);
  }

  passes(from: Host, to: Host): boolean {
    for (const side of this.partitions) if (side.has(from) !== side.has(to)) return false;
    for (const blocks of this.cuts) if (blocks(from, to)) return false;
    return !from.isOff && !to.isOff;
  }

  /** Whether TCP gets a segment of this size through, and its acknowledgement back. */
  carries(from: Host, to: Host, bytes: number): boolean {
    return this.passes(from, to) && this.passes(to, from) && !this.network.filters(from.index, to.index, bytes);
  }

  /** Queues a packet on the links. @returns how long it takes to pass them, or `undefined` if they drop it. */
  transmit(from: Host, to: Host, bytes: number, mayDrop: boolean): number | undefined {
    this.traffic.packets++;
    this.traffic.bytes += bytes + HEADER_BYTES;
    return this.network.uplink(from.index, to.index, bytes + HEADER_BYTES, mayDrop, this.time.nowMs)?.[0];
  }
}

export class Host extends EventLoop {
  readonly index: number;
  /** On loopback, so that nothing leaves the machine even if a real socket is opened by mistake. */
  ip: string;
  hostname: string;
  /** How far its wall clock is ahead. */
  skewMs = 0;
  /** The whole host is gone, so it does not refuse or close connections. */
  isOff = false;
  bytesPerS = Number.POSITIVE_INFINITY;
  readonly sockets = new Set<Socket>();
  readonly listeners = new Map<number, (socket: Socket) => void>();
  onDatagram: ((data: Uint8Array, from: Host) => void) | undefined;
  readonly #datagrams: [data: Uint8Array, from: Host][] = [];

  constructor(
    readonly world: World,
    readonly name: string,
  ) {
    super(world.time, world.random);
    this.index = world.hosts.push(this) - 1;
    this.hostname = name;
    this.ip = `127.77.${Math.floor(this.index / 250)}.${1 + (this.index % 250)}`;
  }

  /** As an IPv6 address beside the first. Only a dual-stack DNS reveals it. */
  get secondIp(): string {
    return this.ip.replace('127.77.', '127.78.');
  }

  /** In the range for documentation. Unlike `secondIp`, it has TCP ports of its own. */
  get ipv6(): string {
    return `2001:db8::${this.ip.split('.').slice(2).join(':')}`;
  }

  /** Limits the bandwidth in each direction. `undefined` removes the limit. */
  throttle(bytesPerS: number | undefined): void {
    this.bytesPerS = bytesPerS ?? Number.POSITIVE_INFINITY;
    this.world.network.throttle(this.index, bytesPerS);
  }

  /** Ends the process. The kernel closes its sockets. */
  kill(): void {
    this.isRunning = false;
    this.listeners.clear();
    for (const socket of this.sockets) socket.close();
  }

  powerOff(): void {
    this.isOff = true;
    this.kill();
  }

  sendDatagram(to: Host, data: Uint8Array): void {
    const { world, time, index } = this;
    const waitMs = world.transmit(this, to, data.length, true);
    if (waitMs === undefined || !world.passes(this, to)) return;
    for (let copies = world.network.copies(index, to.index, data.length); copies > 0; copies--) {
      const receive = () => to.#receiveDatagram(data, this);
      time.at(time.nowMs + waitMs + world.network.datagramMs(index, to.index), receive);
    }
  }

  #receiveDatagram(data: Uint8Array, from: Host): void {
    if (!this.isRunning || this.#datagrams.length >= DATAGRAMS_MAX) return;
    if (this.#datagrams.push([data, from]) === 1) this.queue('io', this.#readDatagrams);
  }

  readonly #readDatagrams = (): void => {
    for (const datagram of this.#datagrams.splice(0, DATAGRAMS_PER_TURN)) this.onDatagram?.(...datagram);
    if (this.#datagrams.length > 0) this.queue('io', this.#readDatagrams);
  };

  /** Opens a TCP connection. `done` gets `undefined` if it is refused, and is not called while the path is blocked. */
  connect(to: Host, port: number, isWanted: () => boolean, done: (socket?: Socket) => void, retryMs = SYN_RETRY_MS) {
    const { world, time, index } = this;
    const { network } = world;
    if (!this.isRunning || !isWanted()) return;
    const isRefused = network.filters(index, to.index) === 'refuse';
    if (!isRefused && !world.carries(this, to, 0)) {
      time.at(time.nowMs + retryMs, () => this.connect(to, port, isWanted, done, 2 * retryMs));
      return;
    }
    const thereMs = network.reliableAtMs(index, to.index, time.nowMs + (world.transmit(this, to, 0, false) ?? 0));
    time.at(thereMs + network.delayMs(to.index, index), () => {
      const accept = to.listeners.get(port);
      if (!this.isRunning) return;
      if (isRefused || !accept) return this.queue('io', () => done());
      const [near, far] = [new Socket(this), new Socket(to)];
      [near.peer, far.peer] = [far, near];
      to.queue('io', () => accept(far));
      this.queue('io', () => done(near));
    });
  }
}

/** A part of what was written. The last part of a write has its message, and the end of the stream has nothing. */
export interface Segment {
  readonly bytes?: Uint8Array;
  readonly message?: unknown;
}

/**
 * One end of a TCP connection. Its congestion control is ideal: the next segment leaves when the link
 * has passed the previous one. A lost segment delays those behind it.
 */
export class Socket {
  peer!: Socket;
  /** Drops everything without closing, as after a NAT has forgotten the connection. */
  isSilent = false;
  /** Bytes that this end has written and the other end has not read. */
  #bufferedBytes = 0;
  /** Writes that wait for space in the buffers. */
  #blocked: { bytes: number; written: () => void }[] = [];
  readonly #unsent: Segment[] = [];
  readonly #unread: Segment[] = [];
  #reader: ((segment: Segment) => void) | undefined;
  #isSending = false;
  #isReadQueued = false;
  #isEnded = false;
  #isClosed = false;
  #isAborted = false;

  constructor(readonly host: Host) {
    host.sockets.add(this);
  }

  /** @param written - called in the process when the kernel has accepted the bytes. */
  write(bytes: Uint8Array, written: () => void, message?: unknown): void {
    const isAccepted = this.#bufferedBytes + bytes.length <= BUFFER_BYTES && this.#blocked.length === 0;
    if (isAccepted) written();
    else this.#blocked.push({ bytes: bytes.length, written });
    this.#bufferedBytes += bytes.length;
    this.host.write(() => {
      if (this.#isEnded) return;
      this.#unsent.push({ bytes, message });
      this.#send();
    });
  }

  /** Sets the function that receives segments in the I/O phase. `undefined` stops reading. */
  read(reader: ((segment: Segment) => void) | undefined): void {
    this.#reader = reader;
    this.#queueRead();
  }

  /** Ends the stream after what was written. */
  end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#unsent.push({});
    this.#send();
  }

  /** A middlebox resets the connection: both ends read its end, and nothing more passes. */
  reset(): void {
    for (const end of [this, this.peer]) {
      end.isSilent = true;
      end.#arrive({});
    }
  }

  close(): void {
    this.#isClosed = true;
    this.host.sockets.delete(this);
    this.end();
    for (const segment of this.#unread.splice(0)) this.peer.#free(segment);
  }

  /** Closes without reading on. If data is still unsent, the kernel resets the connection when more arrives. */
  abort(): void {
    this.#isAborted = true;
    this.close();
  }

  #send(retryMs = RETRY_MS_MIN): void {
    const { host, peer } = this;
    const { world, time } = host;
    const sendLater = (ms: number, nextRetryMs?: number) => {
      this.#isSending = true;
      time.at(time.nowMs + ms, () => {
        this.#isSending = false;
        this.#send(nextRetryMs);
      });
    };
    for (let next = this.#unsent[0]; next && !this.#isSending; next = this.#unsent[0]) {
      // A segment occupies a slow link for about 20 ms.
      const sizeMax = Math.min(Math.max(1448, Math.floor(Math.min(host.bytesPerS, peer.host.bytesPerS) / 50)), 16_384);
      const size = Math.min(next.bytes?.length ?? 0, sizeMax);
      if (this.isSilent || peer.isSilent || !world.carries(host, peer.host, size)) {
        sendLater(retryMs, Math.min(2 * retryMs, RETRY_MS_MAX));
        return;
      }
      let segment = next;
      if (next.bytes && size < next.bytes.length) {
        segment = { bytes: next.bytes.subarray(0, size) };
        this.#unsent[0] = { ...next, bytes: next.bytes.subarray(size) };
      } else this.#unsent.shift();
      const waitMs = world.transmit(host, peer.host, size, false) ?? 0;
      time.at(world.network.reliableAtMs(host.index, peer.host.index, time.nowMs + waitMs), () =>
        peer.#arrive(segment),
      );
      if (waitMs > 0) sendLater(waitMs);
    }
  }

  #arrive(segment: Segment): void {
    if (this.#isAborted && segment.bytes && this.#unsent.length > 1 && !this.isSilent) this.reset();
    if (this.#isClosed) this.peer.#free(segment);
    else this.#unread.push(segment);
    this.#queueRead();
  }

  #queueRead(): void {
    if (this.#isReadQueued || !this.#reader || this.#unread.length === 0) return;
    this.#isReadQueued = true;
    this.host.queue('io', () => {
      while (this.#reader && this.#unread.length > 0) {
        const segment = this.#unread.shift() as Segment;
        this.peer.#free(segment);
        this.#reader(segment);
      }
      this.#isReadQueued = false;
    });
  }

  #free({ bytes }: Segment): void {
    this.#bufferedBytes -= bytes?.length ?? 0;
    let waitingBytes = this.#blocked.reduce((sum, one) => sum + one.bytes, 0);
    for (let first = this.#blocked[0]; first; first = this.#blocked[0]) {
      waitingBytes -= first.bytes;
      if (this.#bufferedBytes - waitingBytes > BUFFER_BYTES) return;
      this.#blocked.shift();
      this.host.queue('io', first.written);
    }
  }
}
