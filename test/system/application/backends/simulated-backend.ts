/** A database in virtual time. Its connections behave like TCP: ordered, retransmitted, and alive after their process. */
import type { Backend, ConnectOptions, Database, Registration } from '../../../../src/backend/backend.js';
import type { Application } from '../application.js';
import type { Host } from '../platform/host.js';
import { EPOCH_MS } from '../platform/node.js';

/** TCP's retransmission timeout doubles from these. */
const [RETRY_MS, SYN_RETRY_MS] = [200, 1000];
/** After TCP's own handshake: TLS, the login and the first statements. */
const HANDSHAKE_TRIPS = 4;

/** `refused` resets connections, and `silent` drops packets. Without `hosts` it affects all. */
export interface Outage {
  readonly kind: 'refused' | 'silent';
  readonly hosts?: readonly Host[] | undefined;
}

/** One direction of a connection. */
class Direction {
  /** Packets wait until then, as in a proxy that is stuck. */
  heldUntilMs = 0;
  readonly #unsent: (() => void)[] = [];
  #arrivalMs = 0;

  constructor(private readonly link: Link) {}

  send(arrive: () => void, retryMs = RETRY_MS): void {
    if (this.#unsent.push(arrive) === 1) this.#flush(retryMs);
  }

  #flush(retryMs: number): void {
    const { backend, host, isDead } = this.link;
    const { time } = host;
    if (isDead) return;
    if (backend.has('silent', host)) {
      time.at(time.nowMs + retryMs, () => this.#flush(2 * retryMs));
      return;
    }
    for (const arrive of this.#unsent.splice(0)) {
      this.#arrivalMs = Math.max(this.#arrivalMs + 0.001, this.heldUntilMs, time.nowMs + backend.delayMs(host));
      time.at(this.#arrivalMs, arrive);
    }
  }
}

/** One connection between a process and the database. */
export class Link {
  /** Drops everything without closing, as after a NAT has forgotten it. */
  isDead = false;
  /** The name that it listens on. */
  name: string | undefined;
  receive: (bytes: Uint8Array) => void = () => {};
  readonly up = new Direction(this);
  readonly #down = new Direction(this);
  readonly #pending = new Set<(error: Error) => void>();
  readonly #inbox: (() => void)[] = [];
  #error: Error | undefined;

  constructor(
    readonly backend: SimulatedBackend,
    readonly host: Host,
    private readonly options: ConnectOptions,
  ) {
    options.signal.addEventListener('abort', () => {
      this.#fail(new Error('the connection is closed'));
      host.write(() => this.up.send(() => backend.links.delete(this)));
    });
  }

  async open(): Promise<void> {
    const { backend, host } = this;
    await this.#call((respond) => {
      const accept = () => {
        if (backend.has('refused', host)) return this.reset('ECONNREFUSED');
        backend.links.add(this);
        respond(undefined);
      };
      this.up.send(accept, SYN_RETRY_MS);
    });
    for (let trip = 0; trip < HANDSHAKE_TRIPS; trip++) await this.run(() => {});
  }

  /** Runs a command in the database, also if the process has closed the connection or ended meanwhile. */
  run<T>(command: () => T, onSend?: () => void): Promise<T> {
    return this.#call((respond) => {
      onSend?.();
      this.up.send(() => this.backend.links.has(this) && respond(command()));
    });
  }

  /** The database closes it. */
  reset(message = 'ECONNRESET'): void {
    if (this.backend.links.delete(this) || message === 'ECONNREFUSED')
      this.deliver(() => {
        const error = new Error(message);
        this.options.lost(error);
        this.#fail(error);
      });
  }

  /** Sends a packet to the process, which reads all that have arrived in one callback. */
  deliver(read: () => void): void {
    const readAll = () => {
      for (const one of this.#inbox.splice(0)) if (!this.#error) one();
    };
    this.#down.send(() => this.#inbox.push(read) === 1 && this.host.queue('io', readAll));
  }

  #call<T>(send: (respond: (result: T) => void) => void): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#error || this.options.signal.aborted) return reject(this.#error ?? this.options.signal.reason);
      this.#pending.add(reject);
      const respond = (result: T) => this.deliver(() => this.#pending.delete(reject) && resolve(result));
      this.host.write(() => send(respond));
    });
  }

  #fail(error: Error): void {
    this.#error ??= error;
    for (const reject of this.#pending) reject(error);
    this.#pending.clear();
  }
}

export class SimulatedBackend {
  readonly records = new Map<string, { version: string; value: string }>();
  readonly entries = new Map<string, Registration & { untilMs: number }>();
  /** The connections that the database considers open. */
  readonly links = new Set<Link>();
  readonly outages = new Set<Outage>();
  /** One way, by host. Jitter adds up to half of it. */
  readonly latenciesMs = new Map<Host, number>();
  /** How far its wall clock is ahead. */
  skewMs = 0;
  /** Each is called once: when the next write is sent, or when the next one has taken effect. */
  readonly traps = { sent: [] as ((link: Link) => void)[], written: [] as ((link: Link) => void)[] };
  #version = 0;

  constructor(private readonly app: Application) {}

  get #nowMs(): number {
    return Math.floor(EPOCH_MS + this.skewMs + this.app.nowMs);
  }

  /** When a lock record was opened, in virtual time. Its term is that time in microseconds. */
  openedMs(name: string): number {
    return JSON.parse(this.records.get(name)?.value ?? '{}').term / 1000 - EPOCH_MS - this.skewMs;
  }

  has(kind: Outage['kind'], host: Host): boolean {
    for (const outage of this.outages) if (outage.kind === kind && (outage.hosts?.includes(host) ?? true)) return true;
    return false;
  }

  delayMs(host: Host): number {
    return (this.latenciesMs.get(host) ?? 0.3) * (1 + this.app.world.random.unit() / 2);
  }

  /** The adapter of one process. */
  adapter(host: Host): Backend {
    const connect = async (options: ConnectOptions) => {
      const link = new Link(this, host, options);
      await link.open();
      return this.#database(link, options);
    };
    return { label: 'simulated://database', hasRelay: true, connect };
  }

  #database(link: Link, options: ConnectOptions): Database {
    const { records, entries, traps } = this;
    const write = (name: string, expected: string | undefined, value: string) => {
      if (records.get(name)?.version !== expected) return undefined;
      const version = String(++this.#version);
      records.set(name, { version, value });
      traps.written.shift()?.(link);
      return version;
    };
    return {
      register: (entry, ttlMs) =>
        link.run(() => void entries.set(entry.id, { ...entry, untilMs: this.#nowMs + ttlMs })),
      registered: () => link.run(() => [...entries.values()].filter(({ untilMs }) => untilMs > this.#nowMs)),
      read: (name, known) =>
        link.run(() => {
          const { version, value } = records.get(name) ?? {};
          return { nowMs: this.#nowMs, version, value: version === known ? undefined : value };
        }),
      write: (name, expected, value) =>
        link.run(
          () => write(name, expected, value),
          () => traps.sent.shift()?.(link),
        ),
      listen: async (name, _bytesMax, receive) => {
        const listener = new Link(this, link.host, options);
        await listener.open();
        await listener.run(() => void Object.assign(listener, { name, receive }));
      },
      publish: (messages) =>
        link.run(() => {
          for (const [name, bytes] of messages)
            for (const to of this.links) if (to.name === name) to.deliver(() => to.receive(bytes.slice()));
        }),
    };
  }
}
