/**
 * Protects shared values from changes by the application. Arrays and maps are deeply frozen. Bytes and dates cannot be
 * frozen, so the reader of a value that contains them gets a copy, and a fresh one after modifying it.
 */
import { compactObject } from './integer-keys.js';

/** A copy, and each of its mutable parts paired with the original. */
type Copy = readonly [value: unknown, parts: (readonly [copy: Changeable, original: Changeable])[]];
type Changeable = Uint8Array | Date;

/** The prototypes of the maps that codecs decode. */
const PLAIN = [Object.prototype, null];

export class ReadOnly {
  readonly #copies = new WeakMap<object, Copy>();

  /**
   * Returns a read-only view of a value. It is the same object each time, unless the application has modified bytes or
   * dates in it.
   */
  of<T>(value: T): T {
    const known = this.#copies.get(value as object);
    if (known?.[1].every(isSame)) return known[0] as T;
    const parts: Copy[1] = [];
    const copy = frozen(value, parts);
    if (parts.length > 0) this.#copies.set(value as object, [copy, parts]);
    return copy as T;
  }
}

function isSame([copy, original]: readonly [Changeable, Changeable]): boolean {
  if (copy instanceof Date || original instanceof Date) return Number(copy) === Number(original);
  return copy.length === original.length && copy.every((byte, at) => byte === original[at]);
}

/**
 * Freezes a value in place, and copies the parts that contain bytes or dates. Class instances from a custom codec are
 * left as they are.
 */
function frozen(value: unknown, parts: Copy[1]): unknown {
  if (typeof value !== 'object' || value === null || Object.isFrozen(value)) return value;
  if (value instanceof Uint8Array || value instanceof Date) {
    // Not `slice`, which does not copy a Node `Buffer`. A codec may have added properties to a date.
    const copy = value instanceof Date ? Object.assign(new Date(value), value) : new Uint8Array(value);
    parts.push([copy, value]);
    return copy;
  }
  const isList = Array.isArray(value);
  if (!isList && !PLAIN.includes(Object.getPrototypeOf(value))) return value;
  const before = parts.length;
  const entries = Object.entries(value).map(([key, item]) => [key, frozen(item, parts)] as const);
  if (parts.length === before) return Object.freeze(value);
  return Object.freeze(isList ? entries.map(([, item]) => item) : compactObject(entries));
}
