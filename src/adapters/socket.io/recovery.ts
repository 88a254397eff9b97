/**
 * Socket.IO's connection state recovery for one namespace at one server: the sessions of disconnected
 * sockets, and a log of recent events. A session is restored only if the log has all that it missed.
 */
import type { Session } from 'socket.io-adapter';
import { type Packed, pack, packedBytes, unpack } from './pack.js';

/** The rooms that a broadcast goes to, and those that it leaves out. No rooms means all sockets. */
export interface Target {
  readonly rooms: Iterable<string>;
  readonly except?: Iterable<string> | undefined;
}

/** A session as Socket.IO persists it. */
export type SavedSession = Omit<Session, 'missedPackets'>;

interface Entry {
  readonly target: Target;
  readonly data: Packed;
  readonly atMs: number;
}

const LOG_BYTES_MAX = 32 * 1024 * 1024;
const ENTRY_OVERHEAD_BYTES = 400;
const SESSIONS_MAX = 100_000;
/** A client may have received its last event this long before the server noticed the disconnect. */
const DETECTION_MS = 60_000;

export class Recovery {
  /** By sequence number, from `#first` to `#last`. */
  readonly #log = new Map<number, Entry>();
  /** By private session id, oldest first. */
  readonly #sessions = new Map<string, { session: SavedSession; atMs: number }>();
  #first = 1;
  #last = 0;
  #bytes = 0;

  /** @param prefix - starts every offset, and is unique to this process. */
  constructor(
    private readonly prefix: string,
    private readonly keepMs: number,
  ) {}

  /** The offset of the latest event. */
  get offset(): string {
    return `${this.prefix}${this.#last}`;
  }

  /** Logs an event. @returns its arguments with the offset appended, as clients expect. */
  record(args: readonly unknown[], { rooms, except = [] }: Target, nowMs: number): unknown[] {
    const withOffset = [...args, `${this.prefix}${this.#last + 1}`];
    const data = pack(withOffset);
    this.#log.set(++this.#last, { target: { rooms: [...rooms], except: [...except] }, data, atMs: nowMs });
    this.#bytes += packedBytes(data) + ENTRY_OVERHEAD_BYTES;
    this.#expire(nowMs);
    return withOffset;
  }

  save(session: SavedSession, nowMs: number): void {
    this.#sessions.delete(session.pid);
    this.#sessions.set(session.pid, { session, atMs: nowMs });
    this.#expire(nowMs);
  }

  /** Removes a session and returns it, if it has not expired. */
  take(pid: string, nowMs: number): SavedSession | undefined {
    this.#expire(nowMs);
    const saved = this.#sessions.get(pid);
    this.#sessions.delete(pid);
    return saved?.session;
  }

  /** The events for these rooms after an offset, or `undefined` if some may be missing. */
  since(offset: string, rooms: readonly string[]): unknown[][] | undefined {
    const from = offset.startsWith(this.prefix) ? Number(offset.slice(this.prefix.length)) : Number.NaN;
    if (!Number.isInteger(from) || from < this.#first - 1 || from > this.#last) return undefined;
    const missed: unknown[][] = [];
    for (let seq = from + 1; seq <= this.#last; seq++) {
      const { target, data } = this.#log.get(seq) as Entry;
      if (matches(target, rooms)) missed.push(unpack(data));
    }
    return missed;
  }

  /** Drops the sessions that missed a `socketsJoin`, `socketsLeave` or `disconnectSockets`. */
  forget(target: Target): void {
    for (const [pid, { session }] of this.#sessions) if (matches(target, session.rooms)) this.#sessions.delete(pid);
  }

  /** Invalidates all offsets, because events from another server may have been lost. */
  reset(): void {
    this.#log.clear();
    this.#bytes = 0;
    // Skips a number, so that the latest offset is invalid too.
    this.#first = ++this.#last + 1;
  }

  #expire(nowMs: number): void {
    for (let oldest = this.#log.get(this.#first); oldest; oldest = this.#log.get(this.#first)) {
      if (this.#bytes <= LOG_BYTES_MAX && nowMs - oldest.atMs <= this.keepMs + DETECTION_MS) break;
      this.#bytes -= packedBytes(oldest.data) + ENTRY_OVERHEAD_BYTES;
      this.#log.delete(this.#first++);
    }
    for (const [pid, { atMs }] of this.#sessions) {
      if (this.#sessions.size <= SESSIONS_MAX && nowMs - atMs <= this.keepMs) break;
      this.#sessions.delete(pid);
    }
  }
}

function matches(target: Target, joined: readonly string[]): boolean {
  const rooms = [...target.rooms];
  const isIn = (room: string) => joined.includes(room);
  return (rooms.length === 0 || rooms.some(isIn)) && ![...(target.except ?? [])].some(isIn);
}
