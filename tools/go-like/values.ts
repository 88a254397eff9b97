/**
 * Values as the Go library's codecs see them. Go encodes by type, and JavaScript has fewer types. So by default an integer is an `int64`
 * (or a `uint64` if it only fits that), and any other number is a `float64`.
 */

/** Number types of Go whose encoding differs from that of a plain value, and `[16]byte`, a member's id. */
export type GoType = 'int' | 'int32' | 'uint' | 'uint8' | 'uint16' | 'uint32' | 'uint64' | 'float32' | 'id';

/** A value with its Go type. */
export class Typed {
  constructor(
    readonly type: GoType,
    readonly value: number | bigint | Uint8Array,
  ) {}
}

/** A Go struct: its fields in the order of their declaration. One that is `undefined` is left out. */
export class Struct {
  constructor(readonly fields: readonly (readonly [key: string, value: unknown])[]) {}

  /** The fields that are written. */
  get present(): readonly (readonly [key: string, value: unknown])[] {
    return this.fields.filter(([, value]) => value !== undefined);
  }
}

/** One of the library's codecs. Decoding returns `Uint8Array` for bytes, `Date` for times, and `bigint` beyond 2^53. */
export interface GoCodec {
  /** Go reads numbers without a type as `float64`, as it does in JSON. */
  readonly rounds?: boolean;
  encode(value: unknown): Buffer;
  /** @throws Error: the bytes are no value, or more than one. */
  decode(bytes: Uint8Array): unknown;
}

/** A Go time: a `Date` with the nanoseconds beyond its milliseconds. */
export interface FineDate extends Date {
  nanoseconds?: number;
}

export function fineDate(seconds: number, nanos: number): FineDate {
  const date: FineDate = new Date(seconds * 1000 + Math.floor(nanos / 1e6));
  if (nanos % 1e6 > 0) date.nanoseconds = nanos % 1e6;
  return date;
}

/** An integer as a number where that is exact. */
export function exact(value: bigint): number | bigint {
  return value >= Number.MIN_SAFE_INTEGER && value <= Number.MAX_SAFE_INTEGER ? Number(value) : value;
}
