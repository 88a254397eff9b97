/**
 * Normalizes a value to what every codec would decode. Stores and voters' logs hold normalized values, so that a value
 * is the same at the member that writes it and at those that receive it.
 */
import { GossipError } from './errors.js';
import { compactObject } from './integer-keys.js';
import { applyToJson, classOf, isBytes } from './values.js';

/** Options of {@link normalizeValue}. */
export interface NormalizeOptions {
  /** The deepest nesting of arrays and maps. It also stops cycles. */
  readonly depthMax: number;
  /** Called with the approximate encoded size and memory of each part before it is copied. May throw. */
  readonly measure?: (bytes: number, memory: number) => void;
}

/** The memory of a value's parts beside their content, in bytes. Measured in 64-bit Node. */
const MEMORY = {
  slot: 8,
  number: 24,
  string: 32,
  array: 56,
  object: 64,
  key: 16,
  dictionaryKey: 104,
  date: 112,
  bytes: 208,
};
const RECORD_KEYS_MAX = 16;

/**
 * Returns a deep copy of a value as other members will decode it. `toJSON()` is called, properties that are `undefined`
 * are omitted, `-0` becomes `0`, and a bigint becomes a number where that is exact.
 * @throws GossipError `ERR_CODEC` if not every codec can encode it (a function, a cycle, NaN).
 */
export function normalizeValue(value: unknown, options: NormalizeOptions): unknown {
  const { depthMax, measure = () => {} } = options;
  const text = (one: string, overhead = MEMORY.string): string => {
    const bytes = utf8Bytes(one);
    // One character beyond Latin-1 makes all of them take two bytes.
    measure(5 + bytes, overhead + (bytes > one.length ? 2 * one.length : bytes));
    if (bytes > one.length && !isWellFormed(one)) throw refuse('an unpaired surrogate');
    return detached(one);
  };
  const copy = (one: unknown, levels: number): unknown => {
    switch (typeof one) {
      case 'undefined':
      case 'boolean':
        measure(1, MEMORY.slot);
        return one ?? null;
      case 'number':
        measure(9, one === (one | 0) ? MEMORY.slot : MEMORY.number);
        if (!Number.isFinite(one)) throw refuse(String(one));
        // Turns -0 into 0, as receivers decode it.
        return one + 0;
      case 'bigint':
        measure(9, MEMORY.number);
        if (BigInt.asIntN(64, one) !== one && BigInt.asUintN(64, one) !== one)
          throw refuse('an integer beyond 64 bits');
        return Number.isSafeInteger(Number(one)) ? Number(one) : one;
      case 'string':
        return text(one);
      case 'object':
        break;
      default:
        throw refuse(`a ${typeof one}`);
    }
    if (one === null) {
      measure(1, MEMORY.slot);
      return null;
    }
    if (isBytes(one)) {
      measure(5 + one.length, MEMORY.bytes + one.length);
      // Not `slice`, which does not copy a Node `Buffer`.
      return new Uint8Array(one);
    }
    const name = classOf(one);
    if (name === 'Date') {
      measure(15, MEMORY.date);
      const at = new Date(Number(one));
      const year = at.getUTCFullYear();
      if (!(year >= 0 && year <= 9999)) throw refuse('an invalid Date, or one outside the years 0 to 9999');
      // A codec may add precision below a millisecond.
      const { nanoseconds } = one as { nanoseconds?: unknown };
      if (typeof nanoseconds !== 'number' || nanoseconds === 0) return at;
      if (!(Number.isInteger(nanoseconds) && nanoseconds > 0 && nanoseconds < 1e6)) {
        throw refuse('a Date whose nanoseconds are not an integer from 0 to 999,999');
      }
      return Object.assign(at, { nanoseconds });
    }
    const isList = Array.isArray(one);
    if (!isList && name !== 'Object') throw refuse(`a ${name}`);
    if (levels === 0) throw refuse(`more than ${depthMax} levels of nesting`);
    measure(5, isList ? MEMORY.array : MEMORY.object);
    // Not `map`, which skips holes and so would not measure them. `slice` drops the spare capacity.
    if (isList) {
      const list: unknown[] = [];
      for (let at = 0; at < one.length; at++) list.push(copy(applyToJson(one[at], at), levels - 1));
      return list.slice();
    }
    const entries = Object.entries(one).filter((entry) => {
      entry[1] = applyToJson(entry[1], entry[0]);
      return entry[1] !== undefined;
    });
    // Records share their property names. A larger object is a dictionary, which has its own.
    const keyOverhead = entries.length <= RECORD_KEYS_MAX ? MEMORY.key : MEMORY.dictionaryKey;
    // Assigning the keys is faster, but an object with 20 of them would take five times the memory.
    return compactObject(
      entries.map(([key, item]) => {
        if (key === '__proto__') throw refuse('the key __proto__');
        return [text(key, keyOverhead), copy(item, levels - 1)];
      }),
    );
  };
  return copy(applyToJson(value), depthMax);
}

function refuse(what: string): GossipError {
  return new GossipError('ERR_CODEC', `a value must not contain ${what}, because not every codec can encode it`);
}

/** Copies a string. A substring would keep the whole string that it was cut from in memory. */
export function detached(text: string): string {
  // Engines copy shorter substrings anyway.
  return text.length < 13 ? text : [text[0], text.slice(1)].join('');
}

/** Whether a string survives UTF-8 encoding. An unpaired surrogate does not. */
export function isWellFormed(text: string): boolean {
  return !/[\ud800-\udfff]/u.test(text);
}

/** How long a string is in UTF-8. */
export function utf8Bytes(text: string): number {
  let bytes = text.length;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    // Each half of a surrogate pair is two of its four bytes.
    if (unit > 0x7f) bytes += unit > 0x7ff && (unit < 0xd800 || unit > 0xdfff) ? 2 : 1;
  }
  return bytes;
}
