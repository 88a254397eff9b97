/** MessagePack as written by each of the three Go packages that the library can use. The golden frames show their differences. */
import { exact, type FineDate, fineDate, type GoCodec, Struct, Typed } from './values.js';

interface Dialect {
  /** How integers are written: as short as they fit, signed ones among those of their sign, or as wide as their type. */
  integers: 'short' | 'short-signed' | 'typed';
  /** The old format, which has one kind for bytes and text, and sorted struct fields. */
  old: boolean;
}

/** The library's default. */
export const shamaton = (): GoCodec => msgpack({ integers: 'short', old: false });
export const vmihailenco = (): GoCodec => msgpack({ integers: 'typed', old: false });
export const hashicorp = (): GoCodec => msgpack({ integers: 'short-signed', old: true });

function msgpack(dialect: Dialect): GoCodec {
  return {
    encode(value) {
      const writer = new Writer(dialect);
      writer.value(value);
      return writer.bytes();
    },
    decode(bytes) {
      const reader = new Reader(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), dialect);
      const value = reader.value();
      if (reader.at !== bytes.length) throw new Error('msgpack: bytes after the value');
      return value;
    },
  };
}

/** Widths in bytes of integers: the code of the unsigned one, and of the signed one. */
const WIDTHS = [
  [1, 0xcc, 0xd0],
  [2, 0xcd, 0xd1],
  [4, 0xce, 0xd2],
  [8, 0xcf, 0xd3],
] as const;

/** Bytes of the types that have a width; `int` and `uint` are written as short as they fit, by all. */
const TYPED = { uint8: 1, uint16: 2, uint32: 4, uint64: 8, int32: 4, int64: 8 } as const;

class Writer {
  #buffer = Buffer.allocUnsafe(256);
  #length = 0;

  constructor(readonly dialect: Dialect) {}

  bytes(): Buffer {
    return this.#buffer.subarray(0, this.#length);
  }

  value(value: unknown): void {
    if (value === null || value === undefined) this.#uint(0xc0, 1);
    else if (typeof value === 'boolean') this.#uint(value ? 0xc3 : 0xc2, 1);
    else if (typeof value === 'string') this.#text(value);
    else if (typeof value === 'bigint') this.#integer(value, value < 2n ** 63n ? 'int64' : 'uint64');
    else if (Number.isSafeInteger(value)) this.#integer(value as number, 'int64');
    else if (typeof value === 'number') {
      this.#uint(0xcb, 1);
      this.#length = this.#room(8).writeDoubleBE(value, this.#length);
    } else if (value instanceof Typed) this.#typed(value);
    else if (value instanceof Uint8Array) this.#raw(value);
    else if (value instanceof Date) this.#time(value);
    else if (value instanceof Struct) {
      const fields = [...value.present];
      if (this.dialect.old) fields.sort(([a], [b]) => (a < b ? -1 : 1));
      this.#map(fields);
    } else if (Array.isArray(value)) {
      this.#head(value.length, 0x90, 15, [0, 0xdc, 0xdd]);
      for (const item of value) this.value(item);
    } else this.#map(Object.entries(value));
  }

  #typed({ type, value }: Typed): void {
    if (value instanceof Uint8Array) this.#raw(value);
    else if (type === 'float32') {
      this.#uint(0xca, 1);
      this.#length = this.#room(4).writeFloatBE(Number(value), this.#length);
    } else this.#integer(value, type as keyof typeof TYPED | 'int' | 'uint');
  }

  #integer(value: number | bigint, type: keyof typeof TYPED | 'int' | 'uint'): void {
    const { integers } = this.dialect;
    const typed = integers === 'typed' && type !== 'int' && type !== 'uint';
    const signed = value < 0 || (type.startsWith('i') && (typed || integers === 'short-signed'));
    if (!typed && value >= -32 && value < 128) {
      this.#uint(Number(value) & 255, 1);
      return;
    }
    const [bytes, unsignedCode, signedCode] = WIDTHS.find(([width]) =>
      typed ? width === TYPED[type] : signed ? fitsSigned(value, width) : value < 2 ** (8 * width),
    ) as (typeof WIDTHS)[number];
    this.#uint(signed ? signedCode : unsignedCode, 1);
    if (bytes < 8) this.#uint(Number(value) & (2 ** (8 * bytes) - 1), bytes);
    else this.#length = this.#room(8).writeBigUInt64BE(BigInt.asUintN(64, BigInt(value)), this.#length);
  }

  #text(text: string): void {
    const bytes = Buffer.byteLength(text);
    this.#head(bytes, 0xa0, 31, [this.dialect.old ? 0 : 0xd9, 0xda, 0xdb]);
    this.#room(bytes).write(text, this.#length);
    this.#length += bytes;
  }

  #raw(value: Uint8Array): void {
    if (this.dialect.old) this.#head(value.length, 0xa0, 31, [0, 0xda, 0xdb]);
    else this.#head(value.length, 0, -1, [0xc4, 0xc5, 0xc6]);
    this.#room(value.length).set(value, this.#length);
    this.#length += value.length;
  }

  /** The extension −1: seconds alone, with nanoseconds in the upper 30 of 64 bits, or in 96 bits. The old format has the same bytes as raw ones. */
  #time(time: FineDate): void {
    const { old } = this.dialect;
    const seconds = Math.floor(time.getTime() / 1000);
    const nanos = (time.getTime() - seconds * 1000) * 1e6 + (time.nanoseconds ?? 0);
    if (seconds < 0 || seconds >= 2 ** 34) {
      this.#uint(old ? 0xac : 0xc70cff, old ? 1 : 3);
      this.#uint(nanos, 4);
      this.#length = this.#room(8).writeBigInt64BE(BigInt(seconds), this.#length);
    } else if (nanos === 0 && seconds < 2 ** 32) {
      this.#uint(old ? 0xa4 : 0xd6ff, old ? 1 : 2);
      this.#uint(seconds, 4);
    } else {
      this.#uint(old ? 0xa8 : 0xd7ff, old ? 1 : 2);
      this.#length = this.#room(8).writeBigUInt64BE((BigInt(nanos) << 34n) | BigInt(seconds), this.#length);
    }
  }

  #map(entries: readonly (readonly [string, unknown])[]): void {
    this.#head(entries.length, 0x80, 15, [0, 0xde, 0xdf]);
    for (const [key, value] of entries) {
      this.#text(key);
      this.value(value);
    }
  }

  /** A length: in the code itself up to `shortMax`, else after the code for 1, 2 or 4 bytes; a code of 0 is none. */
  #head(length: number, short: number, shortMax: number, codes: readonly [number, number, number]): void {
    if (length <= shortMax) {
      this.#uint(short | length, 1);
      return;
    }
    const width = length < 0x100 && codes[0] !== 0 ? 0 : length < 0x1_0000 ? 1 : 2;
    this.#uint(codes[width] as number, 1);
    this.#uint(length, 2 ** width);
  }

  #uint(value: number, bytes: number): void {
    this.#length = this.#room(bytes).writeUIntBE(value >>> 0, this.#length, bytes);
  }

  #room(bytes: number): Buffer {
    if (this.#length + bytes > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(2 * (this.#length + bytes));
      this.#buffer.copy(larger, 0, 0, this.#length);
      this.#buffer = larger;
    }
    return this.#buffer;
  }
}

function fitsSigned(value: number | bigint, bytes: number): boolean {
  return value >= -(2 ** (8 * bytes - 1)) && value < 2 ** (8 * bytes - 1);
}

class Reader {
  at = 0;

  constructor(
    readonly bytes: Buffer,
    readonly dialect: Dialect,
  ) {}

  value(): unknown {
    const code = this.#uint(1);
    if (code < 0x80) return code;
    if (code < 0x90) return this.#map(code & 15);
    if (code < 0xa0) return this.#list(code & 15);
    if (code < 0xc0) return this.#text(code & 31);
    if (code >= 0xe0) return code - 0x100;
    switch (code) {
      case 0xc0:
        return null;
      case 0xc2:
        return false;
      case 0xc3:
        return true;
      case 0xc4:
      case 0xc5:
      case 0xc6:
        return this.#take(this.#uint(2 ** (code - 0xc4)));
      case 0xc7:
        if (this.#uint(1) !== 12) throw new Error('msgpack: an unknown extension');
        return this.#time(12);
      case 0xca:
        return this.#take(4).readFloatBE();
      case 0xcb:
        return this.#take(8).readDoubleBE();
      case 0xcc:
      case 0xcd:
      case 0xce:
        return this.#uint(2 ** (code - 0xcc));
      case 0xcf:
        return exact(this.#take(8).readBigUInt64BE());
      case 0xd0:
      case 0xd1:
      case 0xd2: {
        const width = 2 ** (code - 0xd0);
        return this.#take(width).readIntBE(0, width);
      }
      case 0xd3:
        return exact(this.#take(8).readBigInt64BE());
      case 0xd6:
      case 0xd7:
        return this.#time(code === 0xd6 ? 4 : 8);
      case 0xd9:
      case 0xda:
      case 0xdb:
        return this.#text(this.#uint(2 ** (code - 0xd9)));
      case 0xdc:
      case 0xdd:
        return this.#list(this.#uint(2 ** (code - 0xdb)));
      case 0xde:
      case 0xdf:
        return this.#map(this.#uint(2 ** (code - 0xdd)));
      default:
        throw new Error(`msgpack: code ${code}`);
    }
  }

  /** Text, or in the old format what may be text: Go reads that as bytes. */
  #text(length: number): string | Uint8Array {
    return this.dialect.old ? this.#take(length) : this.#take(length).toString();
  }

  #time(length: number): Date {
    if (this.#uint(1) !== 0xff) throw new Error('msgpack: an unknown extension');
    const data = this.#take(length);
    if (length === 4) return new Date(data.readUInt32BE() * 1000);
    const both = data.readBigUInt64BE(0);
    if (length === 8) return fineDate(Number(both & (2n ** 34n - 1n)), Number(both >> 34n));
    return fineDate(Number(data.readBigInt64BE(4)), data.readUInt32BE(0));
  }

  #list(length: number): unknown[] {
    const list: unknown[] = [];
    while (list.length < length) list.push(this.value());
    return list;
  }

  #map(length: number): Record<string, unknown> {
    // Without a prototype: a key may have any name.
    const map: Record<string, unknown> = Object.create(null);
    for (let i = 0; i < length; i++) {
      const key = String(this.value());
      map[key] = this.value();
    }
    return map;
  }

  #uint(bytes: number): number {
    return this.#take(bytes).readUIntBE(0, bytes);
  }

  #take(length: number): Buffer {
    if (this.at + length > this.bytes.length) throw new Error('msgpack: the value is not whole');
    this.at += length;
    return this.bytes.subarray(this.at - length, this.at);
  }
}
