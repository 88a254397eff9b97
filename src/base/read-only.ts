/**
 * Values that an application gets and may not change, since others rely on them. Lists and maps are frozen, in depth. Bytes and dates cannot
 * be frozen: who asks for a value that has some gets a copy, and a new one after having changed it.
 */

/** A copy, and each part of it that can be changed with what it is a copy of. */
type Copy = readonly [value: unknown, parts: (readonly [copy: Changeable, original: Changeable])[]];
type Changeable = Uint8Array | Date;

/** What maps of codecs have for a prototype. */
const PLAIN = [Object.prototype, null];

export class ReadOnly {
  readonly #copies = new WeakMap<object, Copy>();

  /** A value that cannot be changed for anybody else: the same object each time, unless the application has changed bytes or dates in it. */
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

/** Freezes what can be frozen as it is, and copies what has bytes or dates in it. Objects of an application's own codec stay as they are. */
function frozen(value: unknown, parts: Copy[1]): unknown {
  if (typeof value !== 'object' || value === null || Object.isFrozen(value)) return value;
  if (value instanceof Uint8Array || value instanceof Date) {
    // Not `slice`, which of a Node `Buffer` is no copy.
    // A codec may have more to tell of a time.
    const copy = value instanceof Date ? Object.assign(new Date(value), value) : new Uint8Array(value);
    parts.push([copy, value]);
    return copy;
  }
  const isList = Array.isArray(value);
  if (!isList && !PLAIN.includes(Object.getPrototypeOf(value))) return value;
  const before = parts.length;
  const entries = Object.entries(value).map(([key, item]) => [key, frozen(item, parts)] as const);
  if (parts.length === before) return Object.freeze(value);
  return Object.freeze(isList ? entries.map(([, item]) => item) : Object.fromEntries(entries));
}
