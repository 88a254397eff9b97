/**
 * The Go library's message structs: the key, type and order of each field. They are derived from its golden frames, independently of our v1
 * encoder.
 */
import { type MemberId, memberIdFromBytes, memberIdToBytes } from '../../src/base/member-id.js';
import { type GoCodec, type GoType, Struct, Typed } from './values.js';

/** Message types with a meaning of their own; the application's begin with `user`. */
export const TYPE = { reply: 0, join: 1, leave: 2, pushPull: 3, metadata: 4, ping: 5, library: 64, user: 128 } as const;

/** The states by their number. */
const STATES = ['unknown', 'alive', 'suspect', 'dead', 'leaving'] as const;
export type GoState = (typeof STATES)[number];

export type GoMetadata = Record<string, unknown>;

/** Converts a field's value to and from the codecs' form. A missing field reads as Go's zero value. */
interface Field<T> {
  write(value: T): unknown;
  read(value: unknown, codec: GoCodec): T;
}

/** A struct, field by field in Go's order: our name, its key and type. */
type Shape<T> = { readonly [Name in keyof T]-?: readonly [key: string, field: Field<T[Name]>] };

const text: Field<string> = {
  write: (value) => value,
  read: (value) => (value instanceof Uint8Array ? Buffer.from(value).toString() : String(value ?? '')),
};
const bool: Field<boolean> = { write: (value) => value, read: (value) => value === true };
const uint = (type: GoType): Field<number> => ({
  write: (value) => new Typed(type, value),
  read: (value) => Number(value ?? 0),
});
const time: Field<bigint> = {
  write: (value) => new Typed('uint64', value),
  read: (value) => BigInt((value ?? 0) as string | number | bigint),
};
const id: Field<MemberId> = {
  write: (value) => new Typed('id', memberIdToBytes(value)),
  read: (value) => memberIdFromBytes(Uint8Array.from((value ?? []) as Iterable<number>)),
};
const state: Field<GoState> = {
  write: (value) => new Typed('uint8', STATES.indexOf(value)),
  read: (value) => STATES[Number(value ?? 0)] ?? 'unknown',
};
const map: Field<GoMetadata> = {
  write: (value) => value,
  read: (value, { rounds }) => ((rounds ? rounded(value) : value) ?? {}) as GoMetadata,
};
/** Left out when empty. */
const tags: Field<readonly string[]> = {
  write: (value) => (value.length > 0 ? value : undefined),
  read: (value, codec) => ((value ?? []) as unknown[]).map((tag) => text.read(tag, codec)),
};
/** `null` is Go's nil slice. */
const list = <T>(shape: Shape<T>): Field<readonly T[] | null> => ({
  write: (value) => value?.map((item) => structOf(shape, item)) ?? null,
  read: (value, codec) => (value as unknown[] | null)?.map((item) => fromFields(shape, item, codec)) ?? null,
});
const optional = <T>(field: Field<T>): Field<T | undefined> => ({
  write: (value) => (value === undefined ? undefined : field.write(value)),
  read: (value, codec) => (value === undefined || value === null ? undefined : field.read(value, codec)),
});

function structOf<T>(shape: Shape<T>, value: T): Struct {
  const names = Object.keys(shape) as (keyof T)[];
  return new Struct(names.map((name) => [shape[name][0], shape[name][1].write(value[name])]));
}

function rounded(value: unknown): unknown {
  if (typeof value === 'bigint') return Number(value);
  if (Array.isArray(value)) return value.map(rounded);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, rounded(item)]));
}

function fromFields<T>(shape: Shape<T>, value: unknown, codec: GoCodec): T {
  const fields = value as Record<string, unknown>;
  const names = Object.keys(shape) as (keyof T)[];
  return Object.fromEntries(names.map((name) => [name, shape[name][1].read(fields[shape[name][0]], codec)])) as T;
}

/** What goes before the payload in every frame. */
export interface Header {
  type: number;
  senderId: MemberId;
  targetId: MemberId | undefined;
  tag: string | undefined;
  messageId: bigint;
  ttl: number;
}

/** A node's capabilities, since v0.26. Each message that can carry them replaces the previous ones. */
export interface Abilities {
  /** It reads keyed encryption, with windows of this many seconds. */
  keyWindow?: number | undefined;
  /** Bits: it keeps connections open after a request, and after a one-way packet. */
  keeps?: number | undefined;
}

export interface Join extends Abilities {
  id: MemberId;
  address: string;
  protocolVersion: number;
  applicationVersion: string;
  state: GoState;
  tags: readonly string[];
  metadataTime: bigint;
  metadata: GoMetadata;
}

interface KnownNode {
  id: MemberId;
  address: string;
  tags: readonly string[];
}

export interface JoinReply extends KnownNode, Abilities {
  accepted: boolean;
  reason: string;
  metadataTime: bigint;
  metadata: GoMetadata;
  nodes: readonly KnownNode[] | null;
}

export interface StateEntry {
  id: MemberId;
  address: string;
  state: GoState;
  stateTime: bigint;
  /** Since v0.32. */
  metadata?: GoMetadata | undefined;
  metadataTime?: bigint | undefined;
}

/** What a node says about itself in metadata updates and pongs. */
export interface OwnState extends Abilities {
  metadataTime: bigint;
  metadata: GoMetadata;
  state: GoState;
}

export interface MetadataUpdate extends OwnState {
  /** Since v0.31.1. */
  address?: string | undefined;
}

export interface Ping extends Abilities {
  id: MemberId;
  address: string;
}

export interface Pong extends Ping, OwnState {
  /** Identifies the process, since v0.32. */
  incarnation?: bigint | undefined;
}

/** One kind of message: encodes and decodes a whole header or payload. */
export interface Message<T> {
  encode(value: T, codec: GoCodec): Buffer;
  /** @throws Error: it cannot be read. */
  decode(bytes: Uint8Array, codec: GoCodec): T;
  /** Reads decoded fields by their keys. */
  read(fields: unknown, codec: GoCodec): T;
}

const message = <T>({ write, read }: Field<T>): Message<T> => ({
  encode: (value, codec) => codec.encode(write(value)),
  decode: (bytes, codec) => read(codec.decode(bytes), codec),
  read,
});
const struct = <T>(shape: Shape<T>): Message<T> =>
  message({ write: (value) => structOf(shape, value), read: (value, codec) => fromFields(shape, value, codec) });

export const header = struct<Header>({
  type: ['mt', uint('uint16')],
  senderId: ['si', id],
  targetId: ['ti', optional(id)],
  tag: ['tag', optional(text)],
  messageId: ['mi', time],
  ttl: ['ttl', uint('uint8')],
});
const abilities: Shape<Abilities> = {
  keyWindow: ['kw', optional(uint('uint32'))],
  keeps: ['cp', optional(uint('uint32'))],
};
export const join = struct<Join>({
  id: ['id', id],
  address: ['addr', text],
  protocolVersion: ['pv', uint('uint16')],
  applicationVersion: ['av', text],
  state: ['s', state],
  tags: ['tags', tags],
  metadataTime: ['mdts', time],
  metadata: ['md', map],
  ...abilities,
});
export const joinReply = struct<JoinReply>({
  accepted: ['acc', bool],
  reason: ['rr', text],
  id: ['id', id],
  address: ['addr', text],
  tags: ['tags', tags],
  metadataTime: ['mdts', time],
  metadata: ['md', map],
  nodes: ['nodes', list<KnownNode>({ id: ['id', id], address: ['addr', text], tags: ['tags', tags] })],
  ...abilities,
});
export const pushPull = message(
  list<StateEntry>({
    id: ['id', id],
    address: ['addr', text],
    state: ['s', state],
    stateTime: ['sct', time],
    metadata: ['md', optional(map)],
    metadataTime: ['mdts', optional(time)],
  }),
);
export const metadataUpdate = struct<MetadataUpdate>({
  metadataTime: ['mdts', time],
  metadata: ['md', map],
  state: ['state', state],
  ...abilities,
  address: ['addr', optional(text)],
});
export const ping = struct<Ping>({ id: ['sid', id], address: ['addr', text], ...abilities });
export const pong = struct<Pong>({
  id: ['nid', id],
  address: ['addr', text],
  metadataTime: ['mdts', time],
  metadata: ['md', map],
  state: ['state', state],
  ...abilities,
  incarnation: ['inc', optional(time)],
});
