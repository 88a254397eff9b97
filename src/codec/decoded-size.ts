/** Estimates the memory of a decoded value: from its bytes for the built-in codecs, otherwise from the value. */
import { isDigit } from '../base/integer-keys.js';
import { Budget, COST, mix } from './budget.js';
import type { Codec } from './codec.js';
import { scan } from './msgpack-scan.js';
import type { BuiltInDecode } from './value.js';

/** The memory for each byte of a payload that is not measured, as if every byte were an empty object. */
export const EXPANSION = COST.slot + COST.map;
/** Bounds the recursion of a scan. The codec applies its own `depthMax` later. */
const SCAN_DEPTH_MAX = 1000;
const [QUOTE, BACKSLASH, COLON, COMMA, DOT, OPEN_ARRAY, OPEN_MAP, CLOSE_MAP] = new TextEncoder().encode('"\\:,.[{}');

/** A budget that only counts. */
class Sizer extends Budget {
  bytes = 0;
  /** Numbers the keys, in place of a hash. */
  readonly #keys = new Map<string, number>();

  override spend(bytes: number): void {
    this.bytes += bytes;
  }

  add(value: unknown): void {
    this.bytes += COST.slot;
    if (typeof value === 'string') this.bytes += COST.string + value.length;
    else if (typeof value === 'number') this.bytes += (value | 0) === value ? 0 : COST.number;
    else if (typeof value === 'bigint') this.bytes += COST.number;
    else if (typeof value !== 'object' || !value) return;
    else if (Array.isArray(value)) {
      this.bytes += COST.array;
      for (const one of value) this.add(one);
    } else if (ArrayBuffer.isView(value)) this.bytes += COST.bytes + value.byteLength;
    else if (value instanceof Date) this.bytes += COST.date;
    else this.#addMap(value as Record<string, unknown>);
  }

  /** Does not check the syntax, which the codec does later. */
  addJson(bytes: Uint8Array): void {
    /** The maps that are open, innermost last. */
    const maps: { shape: number; keys: number }[] = [];
    let [from, to] = [0, 0];
    for (let at = 0; at < bytes.length; at++) {
      const code = bytes[at];
      if (code === QUOTE) {
        for (from = ++at; at < bytes.length && bytes[at] !== QUOTE; at++) if (bytes[at] === BACKSLASH) at++;
        to = at;
        if (bytes[at + 1] !== COLON) this.bytes += COST.string + to - from;
      } else if (code === COMMA) this.bytes += COST.slot;
      else if (code === DOT) this.bytes += COST.number;
      else if (code === OPEN_ARRAY) this.bytes += COST.array + COST.slot;
      else if (code === CLOSE_MAP) maps.pop();
      else if (code === OPEN_MAP) {
        this.bytes += COST.map;
        if (maps.push({ shape: 0, keys: 0 }) > SCAN_DEPTH_MAX) throw new RangeError('too deep');
      } else if (code === COLON) {
        const map = maps.at(-1);
        const isInteger = isDigit(bytes[from] as number);
        let hash = this.seed;
        while (from < to) hash = mix(hash, bytes[from++] as number);
        if (map?.keys === 0) this.bytes += COST.slot;
        if (map) map.shape = this.key(map.shape, map.keys++, hash, isInteger);
      }
    }
  }

  #addMap(map: Record<string, unknown>): void {
    let shape = 0;
    let place = 0;
    this.bytes += COST.map;
    for (const key in map) {
      if (!Object.hasOwn(map, key)) continue;
      if (!this.#keys.has(key)) {
        this.#keys.set(key, this.seed + this.#keys.size);
        this.bytes += key.length;
      }
      shape = this.key(shape, place++, this.#keys.get(key) as number, isDigit(key.charCodeAt(0)));
      this.add(map[key]);
    }
  }
}

/** @returns the bytes that the value holds. @throws RangeError if it has a cycle. */
export function decodedSize(value: unknown): number {
  const sizer = new Sizer(0, 0);
  sizer.add(value);
  return sizer.bytes;
}

/**
 * Measures the payloads of one codec. A user's own codec has to decode a payload for that, so its value is kept for
 * the first reader.
 */
export class PayloadSizes {
  readonly #values = new WeakMap<Uint8Array, { readonly value: unknown }>();
  /** Its reader may get a copy or another view of it. */
  #latest: Uint8Array | undefined;

  constructor(private readonly codec: Codec) {}

  /** Never throws. Call {@link forget} when the payload has been read, or will not be. */
  measure(payload: Uint8Array): number {
    const { format } = this.codec.decode as Partial<BuiltInDecode>;
    const sizer = new Sizer(0, 0);
    try {
      if (format === 'msgpack') scan(payload, SCAN_DEPTH_MAX, sizer);
      else if (format === 'json') sizer.addJson(payload);
      else {
        const value = this.codec.decode(payload);
        this.#values.set(payload, { value });
        this.#latest = payload;
        sizer.add(value);
      }
      return Math.max(sizer.bytes, payload.length);
    } catch {
      return payload.length * EXPANSION;
    }
  }

  /** @returns the value that `measure` has decoded from these bytes, once. */
  take(bytes: Uint8Array): { readonly value: unknown } | undefined {
    const latest = this.#latest;
    const isLatest = latest?.length === bytes.length && !this.#values.has(bytes) && isSame(latest, bytes);
    const payload = isLatest ? latest : bytes;
    const known = this.#values.get(payload);
    if (known) this.forget(payload);
    return known;
  }

  forget(payload: Uint8Array): void {
    this.#values.delete(payload);
    if (this.#latest === payload) this.#latest = undefined;
  }
}

function isSame(a: Uint8Array, b: Uint8Array): boolean {
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return true;
}
