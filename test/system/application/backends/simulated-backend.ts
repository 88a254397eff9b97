/** A database in virtual time. Its connections behave like TCP: ordered, retransmitted, and alive after their process. */
import {
  type Backend,
  type ConnectOptions,
  type Database,
  RefusedError,
  type Registration,
} from '../../../../src/backend/backend.js';
import { MemoryLogs } from '../../../../src/testing/memory-logs.js';
import { EPOCH_MS } from '../platform/node.js';

/** TCP's retransmission timeout doubles from these. */
const [RETRY_MS, SYN_RETRY_MS] = [200, 1000];
/** Few, so that faults hit trims that are half done. */
const TRIM_ITEMS = 3;

/** What a connection needs of its process. */
export interface Host {
  readonly name: string;
  readonly time: { readonly nowMs: number; at(ms: number, run: () => void): unknown };
  write(send: () => void): void;
  queue(phase: 'io', run: () => void): void;
}

/**
 * `refused` resets connections, `silent` drops packets, `pooler` delivers no message, and `full` refuses writes. Without
 * `hosts` it affects all.
 */
export interface Outage {
  readonly kind: 'refused' | 'silent' | 'pooler' | 'full';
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
    this.up.heldUntilMs = host.time.nowMs + backend.connectMs;
    await this.#call((respond) => {
      const accept = () => {
        if (backend.has('refused', host)) return this.reset('ECONNREFUSED');
        backend.links.add(this);
        respond(undefined);
      };
      this.up.send(accept, SYN_RETRY_MS);
    });
    for (let trip = 0; trip < backend.handshakeTrips; trip++) await this.run(() => {});
  }

  /** Runs a command in the database, also if the process has closed the connection or ended meanwhile. */
  run<T>(command: () => T | Promise<T>, onSend?: () => void): Promise<T> {
    return this.#call((respond) => {
      this.backend.commands++;
      onSend?.();
      this.up.send(() => this.backend.links.has(this) && respond(command()));
    });
  }

  /** The database closes it. */
  reset(message = 'ECONNRESET'): void {
    if (this.backend.links.delete(this) || message === 'ECONNREFUSED')
      this.deliver(() => {
        const error = new Error(message);
        this.#fail(error);
        this.options.lost(error);
      });
  }

  /** Sends a packet to the process, which reads all that have arrived in one callback. */
  deliver(read: () => void): void {
    const readAll = () => {
      for (const one of this.#inbox.splice(0)) if (!this.#error) one();
    };
    this.#down.send(() => this.#inbox.push(read) === 1 && this.host.queue('io', readAll));
  }

  #call<T>(send: (respond: (result: T | Promise<T>) => void) => void): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#error || this.options.signal.aborted) return reject(this.#error ?? this.options.signal.reason);
      this.#pending.add(reject);
      const respond = (result: T | Promise<T>) => this.deliver(() => this.#pending.delete(reject) && resolve(result));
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
  readonly logs = new MemoryLogs(() => this.#nowMs);
  /** The connections that the database considers open. */
  readonly links = new Set<Link>();
  readonly outages = new Set<Outage>();
  /** One way, by host. Jitter adds up to half of it. */
  readonly latenciesMs = new Map<Host, number>();
  /** How far its wall clock is ahead. */
  skewMs = 0;
  /** Each is called once: when the next write is sent, or when the next one has taken effect. */
  readonly traps = { sent: [] as ((link: Link) => void)[], written: [] as ((link: Link) => void)[] };
  /** After TCP's own handshake: TLS, the login and the first statements. */
  handshakeTrips = 4;
  /** How much longer each connect takes. */
  connectMs = 0;
  /** Writes wait until this time, as for a slow disk. */
  stalledUntilMs = 0;
  commands = 0;
  #version = 0;

  constructor(
    private readonly app: { readonly nowMs: number; readonly world: { readonly random: { unit(): number } } },
  ) {}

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
    const { records, entries, logs, traps } = this;
    const write = (name: string, expected: string | undefined, value: string) => {
      if (records.get(name)?.version !== expected) return undefined;
      const version = String(++this.#version);
      records.set(name, { version, value });
      traps.written.shift()?.(link);
      return version;
    };
    const refusal = () => (this.has('full', link.host) ? 'OOM' : undefined);
    const change = <T>(command: () => T): Promise<T> => {
      if (refusal()) return link.run(refusal).then((text) => Promise.reject(new RefusedError(text)));
      link.up.heldUntilMs = Math.max(link.up.heldUntilMs, this.stalledUntilMs);
      return link.run(command, () => traps.sent.shift()?.(link));
    };
    return {
      register: (entry, ttlMs) =>
        link.run(() => entries.set(entry.id, { ...entry, untilMs: this.#nowMs + ttlMs }) && refusal()),
      registered: () => link.run(() => [...entries.values()].filter(({ untilMs }) => untilMs > this.#nowMs)),
      read: (name, known) =>
        link.run(() => {
          const { version, value } = records.get(name) ?? {};
          return { nowMs: this.#nowMs, version, value: version === known ? undefined : value };
        }),
      write: (name, expected, value) => change(() => write(name, expected, value)),
      appendLog: (name, bytes) =>
        change(() => {
          void logs.appendLog(name, bytes);
          traps.written.shift()?.(link);
        }),
      readLog: (name, after) => link.run(() => logs.readLog(name, after)),
      trimLog: (name, before) =>
        link.run(() => {
          const log = logs.items.get(name) ?? [];
          const count = log.findIndex(({ id }) => id === before.id);
          return log.splice(0, Math.min(count, TRIM_ITEMS)).length < count;
        }),
      listen: async (name, _bytesMax, receive) => {
        const listener = new Link(this, link.host, options);
        await listener.open();
        await listener.run(() => void Object.assign(listener, { name, receive }));
      },
      publish: (messages) =>
        link.run(() => {
          if (this.has('pooler', link.host)) return;
          for (const [name, bytes] of messages)
            for (const to of this.links) if (to.name === name) to.deliver(() => to.receive(bytes.slice()));
        }),
    };
  }
}
