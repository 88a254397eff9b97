/** How the codecs, stores and metadata read an application's value. `instanceof` would miss one from another realm. */

/** The built-in class of a value, such as `Date`, `Map` or `Object`. */
export function classOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice(8, -1);
}

/** Whether a value is a `Uint8Array` or a `Buffer`, of any realm. */
export function isBytes(value: unknown): value is Uint8Array {
  return ArrayBuffer.isView(value) && (value as Uint8Array)[Symbol.toStringTag] === 'Uint8Array';
}

/** Whether a value is an `ArrayBuffer`, of any realm. */
export function isArrayBuffer(value: unknown): value is ArrayBuffer {
  return value instanceof ArrayBuffer || (!ArrayBuffer.isView(value) && classOf(value) === 'ArrayBuffer');
}

/**
 * Calls an object's `toJSON()` as `JSON.stringify` does: with its key, and not again on the result. Dates and bytes
 * have encodings of their own, so they are returned as they are, like all other values.
 */
export function applyToJson(value: unknown, key: string | number = ''): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const { toJSON } = value as { toJSON?: unknown };
  if (typeof toJSON !== 'function' || value instanceof Date || isBytes(value) || classOf(value) === 'Date')
    return value;
  return toJSON.call(value, String(key));
}
