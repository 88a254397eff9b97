/**
 * The building blocks of native packets, each with a writer and a reader: primitives, lists, structs and tagged unions.
 */
import { GossipError } from '../../base/errors.js';
import type { Limits } from '../../base/limits.js';
import { ownBytesMax, type WireEnv } from '../env.js';
import { LIST_BYTES_MAX } from '../packet.js';
import type { Reader, Writer } from './bytes.js';

/** How one kind of field is written and read. */
export interface Field<T> {
  write(w: Writer, value: T, env: WireEnv): void;
  read(r: Reader, env: WireEnv): T;
}

/** A field that `Reader` and `Writer` have a method for. */
function primitive<K extends 'u8' | 'u32' | 'u64' | 'varint' | 'id'>(kind: K): Field<ReturnType<Reader[K]>> {
  return {
    write: (w, value) => w[kind](value as never),
    read: (r) => r[kind]() as ReturnType<Reader[K]>,
  };
}

/** Primitives, as the table of `docs/internals/protocol/packets.md` names them. */
export const u8 = primitive('u8');
export const u32 = /* @__PURE__ */ primitive('u32');
export const varint = primitive('varint');
export const hlc = /* @__PURE__ */ primitive('u64');
export const id = /* @__PURE__ */ primitive('id');
export const bool: Field<boolean> = { write: (w, value) => w.u8(value ? 1 : 0), read: (r) => r.u8() === 1 };
/** A UTF-8 string of at most `limits.stringBytesMax` bytes. */
export const string: Field<string> = {
  write: (w, value) => w.string(value),
  read: (r, { limits }) => r.string(limits.stringBytesMax),
};
/** The rest of the packet. Valid only as the last field. */
export const payload: Field<Uint8Array> = { write: (w, value) => w.raw(value), read: (r) => r.rest() };
/** The type of an application's message. */
export const messageType: Field<number> = { write: (w, value) => w.varint(value), read: (r) => checkType(r.varint()) };

/** Returns a valid message type, and throws for any other number. */
export function checkType(type: number): number {
  /** The smallest message type for applications and libraries. Lower ones are reserved for the protocol. */
  const MESSAGE_TYPE_MIN = 64;
  const MESSAGE_TYPE_MAX = 0xffff;
  if (type >= MESSAGE_TYPE_MIN && type <= MESSAGE_TYPE_MAX) return type;
  throw new GossipError('ERR_PACKET', `invalid message type ${type}`);
}

/** A field at the end of its packet, which takes no bytes if it is absent. */
export function appended<T>(field: Field<T>): Field<T | undefined> {
  return {
    write: (w, value, env) => value !== undefined && field.write(w, value, env),
    read: (r, env) => (r.left > 0 ? field.read(r, env) : undefined),
  };
}

/** An enum, encoded as its index in `words`. */
export function oneOf<T extends string>(words: readonly T[]): Field<T> {
  return {
    write: (w, value) => w.u8(words.indexOf(value)),
    read(r) {
      const word = words[r.u8()];
      if (!word) throw new GossipError('ERR_PACKET', `invalid value; expected one of ${words}`);
      return word;
    },
  };
}

/** A count, then items of at least `bytesEach` bytes. An impossible count is rejected before any item is read. */
export function list<T>(item: Field<T>, max: number | keyof Limits, bytesEach: number): Field<readonly T[]> {
  return {
    write(w, values, env) {
      w.varint(values.length);
      for (const value of values) item.write(w, value, env);
    },
    read(r, env) {
      // Only the application's data may be as large as a frame allows, and it holds no lists.
      if (r.left > LIST_BYTES_MAX + ownBytesMax(env.limits)) {
        throw new GossipError('ERR_TOO_LARGE', `a protocol packet with ${r.left} bytes of lists is too large`);
      }
      const items = Array<T>(r.count(typeof max === 'number' ? max : env.limits[max], bytesEach));
      for (let i = 0; i < items.length; i++) items[i] = item.read(r, env);
      return items;
    },
  };
}

/** A field for each property. */
export type Fields<P> = { readonly [K in keyof P]: Field<P[K]> };

/** An object's fields, in order. @param rest - constant properties that every decoded object also gets. */
export function struct<P extends object>(fields: Fields<P>, rest: object = {}): Field<P> {
  const entries = Object.entries(fields) as [keyof P, Field<P[keyof P]>][];
  // Copying a template with all properties is faster than adding them one by one.
  const empty = { ...rest, ...Object.fromEntries(entries.map(([name]) => [name, undefined])) } as P;
  return {
    write(w, value, env) {
      for (const [name, field] of entries) field.write(w, value[name], env);
    },
    read(r, env) {
      const value = { ...empty };
      for (const [name, field] of entries) value[name] = field.read(r, env);
      return value;
    },
  };
}

/** The fields of each variant of a union, except its discriminant `K`. */
export type Table<K extends string, P extends Readonly<Record<K, string>>> = {
  readonly [T in P[K]]: Fields<Omit<Extract<P, Readonly<Record<K, T>>>, K>>;
};

/**
 * A tagged union: one byte for the variant, then its fields. The byte is the variant's index in its table, plus 16 for
 * each earlier table. So only append, and never reorder. Pass an empty table in place of one that is not needed.
 */
export function union<K extends string, P extends Readonly<Record<K, string>>>(
  key: K,
  ...tables: Partial<Table<K, P>>[]
): Field<P> {
  const codes = new Map<string, number>();
  const structs = new Map<string | number, Field<object>>();
  tables.forEach((table, i) => {
    Object.entries(table).forEach(([name, fields], place) => {
      const one = struct(fields as Fields<object>, { [key]: name });
      codes.set(name, i * 16 + place);
      structs.set(name, one).set(i * 16 + place, one);
    });
  });
  return {
    write(w, value, env) {
      w.u8(codes.get(value[key]) as number);
      structs.get(value[key])?.write(w, value, env);
    },
    read(r, env) {
      const code = r.u8();
      const one = structs.get(code);
      if (!one) throw new GossipError('ERR_PACKET', `unknown packet ${key} ${code}`);
      return one.read(r, env) as P;
    },
  };
}
