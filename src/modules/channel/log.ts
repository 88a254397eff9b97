/** The recent messages that a hub has published or inherited, by channel, for subscribers that resume. */
import { type HubEnvironment, newSender } from './context.js';
import { decodeRecord, type OpOf } from './frames.js';

/** One minute of absence, plus the age that a subscriber's position may have had before it. */
const KEEP_MS = 75_000;
/** Source: as `limits.broadcastCacheBytesMax`. */
const BYTES_MAX = 16 * 1024 * 1024;
/** Memory of an entry beside its record. Source: estimate for 64-bit V8. */
const ENTRY_BYTES = 200;
/** Channels share this many records of what was evicted, so a busy channel rarely affects a quiet one. */
const BUCKETS = 1024;

interface Entry {
  readonly time: number;
  readonly atMs: number;
  readonly record: Uint8Array;
  readonly channel: ChannelLog;
  /** The next entry of any channel. */
  next: Entry | undefined;
  /** Its neighbors in the channel. */
  older: Entry | undefined;
  newer: Entry | undefined;
}

interface ChannelLog {
  readonly name: string;
  readonly bucket: number;
  newest: Entry | undefined;
  /** The identity under which this hub publishes in the channel. */
  sender: string | undefined;
  seq: number;
}

/** The log of a leaving hub. */
export type Bequest = readonly (OpOf<'logEntry'> | OpOf<'logFloor'>)[];

export class Log {
  bytes = 0;
  /** Whether it has ever had an entry. */
  isUsed = false;
  readonly #channels = new Map<string, ChannelLog>();
  /** By bucket, the newest timestamp that may be missing. */
  readonly #floors = new Float64Array(BUCKETS);
  #oldest: Entry | undefined;
  #newest: Entry | undefined;

  constructor(private readonly env: HubEnvironment) {}

  /** Numbers a message that the hub itself publishes. The caller must append it. */
  number(name: string): { readonly sender: string; readonly seq: number } {
    const channel = this.#channel(name);
    channel.sender ??= newSender(this.env);
    return { sender: channel.sender, seq: ++channel.seq };
  }

  append(name: string, time: number, record: Uint8Array, atMs: number): void {
    const channel = this.#channel(name);
    const entry: Entry = { time, atMs, record, channel, next: undefined, older: channel.newest, newer: undefined };
    if (channel.newest) channel.newest.newer = entry;
    channel.newest = entry;
    if (this.#newest) this.#newest.next = entry;
    this.#newest = entry;
    this.#oldest ??= entry;
    this.isUsed = true;
    this.bytes += record.length + ENTRY_BYTES;
    while (this.#oldest && this.bytes > BYTES_MAX) this.#evict(this.#oldest);
  }

  /** @returns the newest records after `since` that fit, oldest first. Others up to `floor` may be missing. */
  read(name: string, since: number, bytesMax: number): { records: Uint8Array[]; floor: number } {
    const records: Uint8Array[] = [];
    let floor = this.#floors[hash(name) % BUCKETS] ?? 0;
    let bytes = 0;
    for (let entry = this.#channels.get(name)?.newest; entry && entry.time > since; entry = entry.older) {
      bytes += entry.record.length;
      if (bytes > bytesMax) {
        floor = Math.max(floor, entry.time);
        break;
      }
      records.push(entry.record);
    }
    return { records: records.reverse(), floor };
  }

  /** Notes that messages of any channel up to this time may be missing. */
  raiseFloor(time: number): void {
    this.#floors.fill(time);
  }

  expire(nowMs: number): void {
    while (this.#oldest && nowMs - this.#oldest.atMs > KEEP_MS) this.#evict(this.#oldest);
  }

  export(nowMs: number): Bequest {
    const ops: Bequest[number][] = [];
    for (let entry = this.#oldest; entry; entry = entry.next) {
      ops.push({ op: 'logEntry', ageMs: Math.floor(nowMs - entry.atMs), record: entry.record });
    }
    for (const [bucket, time] of this.#floors.entries()) if (time > 0) ops.push({ op: 'logFloor', bucket, time });
    return ops;
  }

  /** Merges the log of a leaving hub into this one. @throws GossipError `ERR_PACKET`; nothing was changed. */
  inherit(ops: Bequest, nowMs: number): void {
    const all: { name: string; time: number; record: Uint8Array; atMs: number }[] = [];
    for (const op of ops) {
      if (op.op !== 'logEntry') continue;
      const { channel, time } = decodeRecord(op.record);
      all.push({ name: channel, time, record: op.record, atMs: nowMs - op.ageMs });
    }
    for (const op of ops) if (op.op === 'logFloor') this.#forget(op.bucket % BUCKETS, op.time);
    for (let entry = this.#oldest; entry; entry = entry.next) {
      all.push({ name: entry.channel.name, time: entry.time, record: entry.record, atMs: entry.atMs });
    }
    this.#channels.clear();
    this.#oldest = undefined;
    this.#newest = undefined;
    this.bytes = 0;
    this.isUsed ||= ops.length > 0;
    for (const { name, time, record, atMs } of all.sort((a, b) => a.time - b.time))
      this.append(name, time, record, atMs);
  }

  #channel(name: string): ChannelLog {
    let channel = this.#channels.get(name);
    if (!channel) {
      channel = { name, bucket: hash(name) % BUCKETS, newest: undefined, sender: undefined, seq: 0 };
      this.#channels.set(name, channel);
    }
    return channel;
  }

  #evict({ channel, next, newer, record, time }: Entry): void {
    this.#oldest = next;
    if (!next) this.#newest = undefined;
    if (newer) newer.older = undefined;
    else this.#channels.delete(channel.name);
    this.bytes -= record.length + ENTRY_BYTES;
    this.#forget(channel.bucket, time);
  }

  #forget(bucket: number, time: number): void {
    this.#floors[bucket] = Math.max(this.#floors[bucket] ?? 0, time);
  }
}

/** FNV-1a. */
function hash(text: string): number {
  let sum = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) sum = Math.imul(sum ^ text.charCodeAt(at), 0x01000193);
  return sum >>> 0;
}
