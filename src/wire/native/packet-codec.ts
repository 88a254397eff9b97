/**
 * Encodes native packets as `[type u8][fields]`. The tables here, in `member-packets.ts` and in `leaf-packets.ts`
 * define the wire format, field by field and in order; `docs/internals/protocol/packets.md` documents it. Payloads and
 * metadata use the cluster's codec, and everything else has a fixed encoding.
 */

import { GossipError } from '../../base/errors.js';
import { type Metadata, NO_METADATA } from '../../base/metadata.js';
import { encodeEmptyMap, isMap } from '../codec-identity.js';
import { decodeValue, encodeValue, type NativeEnv, type WireEnv } from '../env.js';
import {
  BILINGUAL,
  DIALECT_V1,
  EXTENSIBLE,
  EXTENSIONS_MAX,
  type Extensions,
  HAS_METADATA,
  IDS_MAX,
  LEAF,
  type MemberRecord,
  type MemberState,
  type MemberUpdate,
  type NativePacket,
  RECORD_BYTES_MIN,
  RECORDS_MAX,
  REVISION_2,
  type ReplyStatus,
  type SharedPacket,
  UPDATE_BYTES_MIN,
  UPDATES_MAX,
} from '../packet.js';
import { Reader, Writer } from './bytes.js';
import {
  bool,
  type Field,
  type Fields,
  hlc,
  id,
  list,
  messageType,
  oneOf,
  payload,
  string,
  struct,
  type Table,
  u32,
  union,
  varint,
} from './fields.js';
import { takeHiddenTags, withHiddenTags } from './hidden-tags.js';

const STATES: readonly MemberState[] = ['alive', 'suspect', 'leaving', 'dead'];
export const state = oneOf(STATES);

type RecordBody = Pick<
  MemberRecord,
  'id' | 'incarnation' | 'version' | 'address' | 'protocolVersion' | 'applicationVersion' | 'tags'
>;
/** Defaults for the remaining properties, so that each record is created with all of them at once. */
const blank: Omit<MemberRecord, keyof RecordBody> = {
  state: 'alive',
  dialect: 'native',
  bilingual: false,
  via: undefined,
  cluster: undefined,
  compressor: undefined,
  tcpOnly: undefined,
  storeless: undefined,
  revision: undefined,
  metadata: undefined,
  metadataBytes: 0,
};
const recordFields: Fields<RecordBody> = {
  id,
  incarnation: hlc,
  version: hlc,
  address: string,
  protocolVersion: varint,
  applicationVersion: string,
  tags: list(string, 'tagsMax', 1),
};
const recordBody = struct<RecordBody>(recordFields, blank);

function writeRecord(w: Writer, value: MemberRecord, env: WireEnv, isHandshake = false): void {
  const { metadata, metadataBytes } = value;
  const tags = withHiddenTags(value, env.limits);
  w.u8(
    STATES.indexOf(value.state) |
      (value.dialect === 'v1' ? DIALECT_V1 : 0) |
      (metadata ? HAS_METADATA : 0) |
      (value.bilingual ? BILINGUAL : 0) |
      (value.via ? LEAF : 0) |
      (isHandshake ? EXTENSIBLE : 0) |
      (value.revision ? REVISION_2 : 0),
  );
  if (value.via) w.id(value.via);
  recordBody.write(w, { ...value, tags }, env);
  if (metadata && metadataBytes > 0) w.bytes(encodeValue(metadata, env));
  else if (metadata && isHandshake) w.bytes(encodeEmptyMap(env));
  else w.varint(metadata ? 0 : metadataBytes);
}

/** @param unreadable - called when the metadata cannot be decoded. Default: the error is thrown. */
export function readRecord(
  r: Reader,
  env: WireEnv,
  unreadable?: (record: MemberRecord, metadata: Uint8Array, error: unknown) => void,
): MemberRecord {
  const bits = r.u8();
  r.extensible = (bits & EXTENSIBLE) !== 0;
  const via = bits & LEAF ? r.id() : undefined;
  const value = recordBody.read(r, env) as { -readonly [K in keyof MemberRecord]: MemberRecord[K] };
  value.state = STATES[bits & 3] as MemberState;
  value.dialect = bits & DIALECT_V1 ? 'v1' : 'native';
  value.bilingual = (bits & BILINGUAL) !== 0;
  value.via = via;
  if (bits & REVISION_2) value.revision = 2;
  takeHiddenTags(value);
  if (!(bits & HAS_METADATA)) {
    value.metadataBytes = r.varint();
    return value;
  }
  const bytes = r.bytes(env.limits.metadataBytesMax);
  value.metadataBytes = bytes.length;
  try {
    value.metadata = readMetadata(bytes, env);
    if (value.metadata === NO_METADATA) value.metadataBytes = 0;
  } catch (error) {
    if (!unreadable) throw error;
    unreadable(value, bytes, error);
  }
  return value;
}

/** A member's record, as in updates and state packets. */
const record: Field<MemberRecord> = {
  write: (w, value, env) => writeRecord(w, value, env),
  read: (r, env) => readRecord(r, env),
};

/** The record in a handshake. */
export const ownRecord: Field<MemberRecord> = {
  write: (w, value, env) => writeRecord(w, value, env, true),
  read: record.read,
};

type Known = [keyof Extensions, Field<unknown>][];

/**
 * Named values, valid only as the last field. An empty set takes no bytes. The reader skips unknown names,
 * and any bytes that a later version has appended to a known value.
 */
export function extensionsOf(fields: Partial<Fields<Required<Extensions>>>): Field<Extensions | undefined> {
  const known = new Map(Object.entries(fields) as Known);
  return {
    write(w, value = {}, env) {
      const said = [...known].filter(([name]) => value[name] !== undefined);
      if (said.length > 0) w.varint(said.length);
      for (const [name, field] of said) {
        const part = new Writer();
        field.write(part, value[name], env);
        w.string(name);
        w.bytes(part.finish());
      }
    },
    read(r, env) {
      if (!r.extensible) return undefined;
      const value: Record<string, unknown> = {};
      for (let left = r.left && r.count(EXTENSIONS_MAX, 2); left > 0; left--) {
        const name = r.string(env.limits.stringBytesMax);
        const bytes = r.bytes(r.left);
        const field = known.get(name as keyof Extensions);
        if (field) value[name] = field.read(new Reader(bytes, env.readId), env);
      }
      return value;
    },
  };
}

export function readMetadata(bytes: Uint8Array, env: WireEnv): Metadata {
  if (bytes.length === 0) return NO_METADATA;
  const value = decodeValue(bytes, env);
  if (!isMap(value)) throw new GossipError('ERR_PACKET', 'metadata is not a map');
  return Object.keys(value as Metadata).length > 0 ? (value as Metadata) : NO_METADATA;
}

export const replyStatus = oneOf<ReplyStatus>(['ok', 'no-handler', 'failed', 'unreachable', 'refused']);
const addressed = { from: id, to: id, messageId: hlc, messageType, payload };

/** Ids of members. */
export const ids = list(id, IDS_MAX, 16);

/**
 * The packets that all members and leaves use.
 * @param change - the layout of metadata deltas, which leaves never receive.
 */
export function sharedPackets(change: Partial<Table<'kind', MemberUpdate>> = {}): Table<'type', SharedPacket> {
  const one = union<'kind', MemberUpdate>('kind', {
    state: { id, incarnation: hlc, state, by: id },
    record: { record },
    ...change,
  });
  const some = list(one, UPDATES_MAX, UPDATE_BYTES_MIN);
  /** An empty list is the common case and takes no bytes, so this is valid only as the last field. */
  const updates: Field<readonly MemberUpdate[]> = {
    write(w, value, env) {
      if (value.length > 0) some.write(w, value, env);
    },
    read: (r, env) => (r.left === 0 ? [] : some.read(r, env)),
  };
  return {
    ping: { seq: u32, from: id, news: updates },
    ack: { seq: u32, from: id, news: updates },
    news: { from: id, news: updates },
    state: { from: id, last: bool, whole: bool, records: list(record, RECORDS_MAX, RECORD_BYTES_MIN) },
    pull: { from: id, ids },
    message: addressed,
    request: addressed,
    reply: { from: id, to: id, messageId: hlc, status: replyStatus, payload },
  };
}

/**
 * Encodes one packet.
 * @param room - bytes to reserve in front of it.
 * @throws GossipError `ERR_CODEC`: the codec cannot encode the metadata.
 */
export function encodePacket(packet: NativePacket, env: NativeEnv, room = 0): Uint8Array {
  env.writer ??= new Writer();
  env.writer.begin(room);
  env.packets.write(env.writer, packet, env);
  return env.writer.finish();
}

/**
 * Decodes one packet that fills `bytes` from `at` on.
 * @returns the packet; payloads are copies, so that nothing keeps the frame alive.
 * @throws GossipError `ERR_PACKET`, `ERR_TOO_LARGE` or `ERR_CODEC`: nothing was changed.
 */
export function decodePacket(bytes: Uint8Array, env: NativeEnv, at = 0): NativePacket {
  const r = new Reader(bytes, env.readId, at);
  const packet = env.packets.read(r, env);
  if (r.left > 0) throw new GossipError('ERR_PACKET', `${r.left} extra bytes after a ${packet.type} packet`);
  return packet;
}
