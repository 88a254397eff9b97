/** Copies the data that a schema is given, and reads what it returns. */
import { applyToJson, classOf, isBytes } from '../../base/values.js';

/** Deeper data may have a cycle, which the codec finds. Source: the codecs' default `depthMax`. */
export const LEVELS_MAX = 64;

/** An object or an array. */
export type Fields = Record<PropertyKey, unknown>;

/** Whether a codec encodes a value as a list or a map. */
export function isContainer(value: unknown): value is Fields {
  if (typeof value !== 'object' || !value) return false;
  return Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype || classOf(value) === 'Object';
}

export function keysOf(value: Fields): Iterable<string | number> {
  return Array.isArray(value) ? value.keys() : Object.keys(value);
}

export function own(value: Fields | undefined, key: PropertyKey): unknown {
  return value && Object.hasOwn(value, key) ? value[key] : undefined;
}

/**
 * Copies what a codec would encode: own fields after `toJSON()`, without those that are `undefined`.
 * @throws RangeError below `levels` levels, as for a cycle.
 */
export function copy(given: unknown, levels = Infinity, place?: string | number): unknown {
  if (typeof given !== 'object') return given;
  const value = applyToJson(given, place);
  if (!isContainer(value)) {
    if (isBytes(value)) return new Uint8Array(value);
    // A codec keeps `nanoseconds`.
    return value && classOf(value) === 'Date' ? Object.assign(new Date(+value), value) : value;
  }
  if (levels === 0) throw new RangeError();
  if (Array.isArray(value)) return value.map((item, at) => copy(item, levels - 1, at));
  let copied: Fields = {};
  for (const key of Object.keys(value)) {
    const item = copy(value[key], levels - 1, key);
    if (item === undefined) continue;
    // An assignment would set the prototype.
    if (key === '__proto__') copied = { ...copied, [key]: item };
    else copied[key] = item;
  }
  return copied;
}

/**
 * The content of an object in a schema's output.
 * @returns `undefined` for a primitive, and for a function or an instance that shows nothing of its content.
 */
export function partsOf(value: unknown): Fields | undefined {
  if (typeof value !== 'object' || !value) return undefined;
  const prototype = Object.getPrototypeOf(value);
  if (!prototype || prototype === Object.prototype || Array.isArray(value)) return value as Fields;
  // Each byte is one character in this encoding, and strings compare quickly.
  if (ArrayBuffer.isView(value)) return { 0: new TextDecoder('latin1').decode(value) };
  if (value instanceof Date) return { 0: +value };
  // With the keys of a record, it has that record's fields in their places.
  if (value instanceof Map && [...value.keys()].every((key) => typeof key === 'string'))
    return Object.fromEntries(value);
  if (value instanceof Set || value instanceof Map) return [...value] as unknown as Fields;
  const json = applyToJson(value);
  if (json !== value) return { ...value, toJSON: json };
  return Object.keys(value).length > 0 ? (value as Fields) : undefined;
}

/** Whether {@link partsOf} cannot look into a value that may have content. */
export function isOpaque(value: unknown): boolean {
  return Object(value) === value && !partsOf(value);
}

/** Whether a value is an instance that may have more content than {@link partsOf} shows, as in private fields. */
export function isInstance(value: unknown): boolean {
  if (typeof value !== 'object' || !value || Array.isArray(value) || ArrayBuffer.isView(value)) return false;
  const prototype = Object.getPrototypeOf(value);
  return !!prototype && prototype !== Object.prototype && !/^(Date|Map|Set)$/.test(classOf(value));
}

/** Returns all values in an output, at any depth. */
export function valuesIn(output: unknown, values = new Set<unknown>()): Set<unknown> {
  const parts = !values.has(output) && partsOf(output);
  values.add(output);
  if (parts) for (const key of keysOf(parts)) valuesIn(parts[key], values);
  return values;
}

/** Whether a codec delivers any value as another type, as JSON does with a date. It tries one object of each class. */
export function changesType(data: unknown, recode: (data: unknown) => unknown, tried = new Set<string>()): boolean {
  if (typeof data !== 'object' || !data) return typeof data === 'bigint' && Number.isSafeInteger(Number(data));
  if (isContainer(data)) return Object.values(data).some((value) => changesType(value, recode, tried));
  const kind = classOf(data);
  if (tried.has(kind) || !(kind === 'Date' || isBytes(data))) return false;
  tried.add(kind);
  return typeof recode(kind === 'Date' ? new Date(0) : new Uint8Array()) !== 'object';
}
