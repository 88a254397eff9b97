/**
 * The wire format between hubs (docs/protocol.md). A frame is a header and a sequence of operations.
 * An operation is encoded once, and the same bytes go to every peer and into the log.
 */
import { GossipError } from '../../base/errors.js';
import type { ChannelMessage } from '../../channel/port.js';
import { Reader, Writer } from '../../wire/native/bytes.js';

/** A message with its timestamp. */
export interface Stamped extends ChannelMessage {
  readonly op: 'message';
  readonly time: number;
}

/** The fields of each operation. The index of an operation is its code. */
const LAYOUTS = {
  message: {
    time: 'number',
    channel: 'string',
    type: 'key',
    sender: 'string',
    seq: 'number',
    user: 'name',
    payload: 'bytes',
  },
  want: { channel: 'string' },
  drop: { channel: 'string' },
  serverOnly: { pattern: 'string' },
  /** A revocation that the receiver has not confirmed. */
  revoke: { user: 'string', channel: 'string' },
  /** A hub that the sender is linked to. */
  hub: { id: 'string' },
  /** An epoch whose positions the sender accepts. */
  epoch: { epoch: 'number' },
  /** Ends the sender's initial state. */
  hello: {},
  /** The response to `hello`. */
  synced: { hasPublished: 'flag' },
  query: { id: 'number', channel: 'string', since: 'number' },
  replay: { id: 'number', record: 'bytes' },
  /** Ends the replay. Messages up to `floor` may be missing from it. */
  replayed: { id: 'number', floor: 'number' },
  /** Precedes the sender's presence list of a channel. */
  presenceList: { channel: 'string' },
  present: { channel: 'string', key: 'string', version: 'number', user: 'string', state: 'bytes' },
  absent: { channel: 'string', key: 'string', version: 'number', lingers: 'flag' },
  logEntry: { ageMs: 'number', record: 'bytes' },
  logFloor: { bucket: 'number', time: 'number' },
  /** Ends the log of a leaving hub. */
  handOver: {},
  tookOver: { isAccepted: 'flag' },
  bye: { isLogSafe: 'flag', hasPublished: 'flag' },
  /** The sender's link to a hub has ended. That hub was still running at `time`. */
  unlinked: { id: 'string', time: 'number' },
  /** A member that the sender cannot reach, until it sends `hub` for it. */
  missing: { id: 'string' },
  /** A hub that cannot reach the receiver. */
  missedBy: { id: 'string' },
  /** A leaving hub has evicted the channel's messages up to `time`. */
  logEvicted: { ageMs: 'number', channel: 'string', time: 'number' },
} as const;

interface FieldTypes {
  number: number;
  flag: boolean;
  string: string;
  name: string | undefined;
  key: string | number;
  bytes: Uint8Array;
}

type Layouts = typeof LAYOUTS;
type Fields<Layout> = { readonly [Name in keyof Layout]: FieldTypes[Layout[Name] & keyof FieldTypes] };
export type Op = { [Name in keyof Layouts]: { readonly op: Name } & Fields<Layouts[Name]> }[keyof Layouts];
export type OpOf<Name extends Op['op']> = Extract<Op, { op: Name }>;

export interface Header {
  /** The sender's random id of this link. */
  readonly session: number;
  /** The receiver's id of this link; 0 in the empty frame that opens a link. */
  readonly echo: number;
  /** Bytes of operations in earlier frames. */
  readonly offset: number;
  /** Bytes of operations that the sender has received. */
  readonly ack: number;
  readonly time: number;
  /** The epoch of the sender's positions. */
  readonly epoch: number;
  /** No message with an earlier timestamp follows. */
  readonly isCurrent: boolean;
  readonly wantsAck: boolean;
}

/** A decoded frame. `bytes` is the size of its operations. */
export interface Frame extends Header {
  readonly ops: readonly Op[];
  readonly bytes: number;
}

const NAMES = /* @__PURE__ */ Object.keys(LAYOUTS) as Op['op'][];
const FIELDS = /* @__PURE__ */ NAMES.map((name) => Object.entries(LAYOUTS[name]) as [string, keyof FieldTypes][]);
const LOW = 2 ** 28;

/** Encodes operations and frames. */
export class Encoder {
  /** Messages stay in the log, so they do not share buffers with anything else. */
  readonly #messages = new Writer();
  readonly #others = new Writer();

  op(op: Op): Uint8Array {
    const w = op.op === 'message' ? this.#messages : this.#others;
    const code = NAMES.indexOf(op.op);
    w.u8(code);
    for (const [name, kind] of FIELDS[code] ?? []) {
      const value = (op as Record<string, unknown>)[name];
      if (kind === 'key') w.u8(Number(typeof value === 'string'));
      if (kind === 'bytes') w.bytes(value as Uint8Array);
      else if (kind === 'flag') w.u8(Number(value));
      else if (typeof value === 'number') writeNumber(w, value);
      else w.string((value as string | undefined) ?? '');
    }
    return w.finish();
  }

  frame(header: Header, ops: readonly Uint8Array[]): Uint8Array {
    const w = this.#others;
    for (const value of [header.session, header.echo, header.epoch]) w.u32(value);
    for (const value of [header.offset, header.ack, header.time]) writeNumber(w, value);
    w.u8(Number(header.isCurrent) + 2 * Number(header.wantsAck));
    for (const op of ops) w.raw(op);
    return w.finish();
  }
}

/** @throws GossipError `ERR_PACKET` */
export function decodeFrame(frame: Uint8Array): Frame {
  const r = new Reader(frame);
  const [session, echo, epoch] = [r.u32(), r.u32(), r.u32()];
  const [offset, ack, time] = [readNumber(r), readNumber(r), readNumber(r)];
  const flags = r.u8();
  const bytes = r.left;
  const ops: Op[] = [];
  while (r.left > 0) ops.push(readOp(r));
  return {
    session,
    echo,
    epoch,
    offset,
    ack,
    time,
    isCurrent: !!(flags & 1),
    wantsAck: !!(flags & 2),
    bytes,
    ops,
  };
}

/** Decodes an entry of a log. @throws GossipError `ERR_PACKET` */
export function decodeRecord(record: Uint8Array): Stamped {
  const op = readOp(new Reader(record));
  if (op.op !== 'message') throw new GossipError('ERR_PACKET', 'a log entry is not a message');
  return op;
}

function readOp(r: Reader): Op {
  const code = r.u8();
  const fields = FIELDS[code];
  if (!fields) throw new GossipError('ERR_PACKET', `unknown channel operation ${code}`);
  const op: Record<string, unknown> = { op: NAMES[code] };
  for (const [name, kind] of fields) {
    if (kind === 'bytes') op[name] = r.bytes(r.left);
    else if (kind === 'flag') op[name] = r.u8() !== 0;
    else if (kind === 'number' || (kind === 'key' && r.u8() === 0)) op[name] = readNumber(r);
    else op[name] = r.string(r.left) || (kind === 'name' ? undefined : '');
  }
  return op as Op;
}

/** Writes an integer below 2^53. */
function writeNumber(w: Writer, value: number): void {
  w.varint(Math.floor(value / LOW));
  w.varint(value % LOW);
}

function readNumber(r: Reader): number {
  const value = r.varint() * LOW + r.varint();
  if (!Number.isSafeInteger(value)) throw new GossipError('ERR_PACKET', 'a number exceeds 53 bits');
  return value;
}
