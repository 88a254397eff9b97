/** Leaves ordinary values to the platform's `JSON`, which is several times faster than our own code. */
import { isDigit } from '../base/integer-keys.js';
import { budgetFor } from './budget.js';
import type { CodecLimits } from './value.js';

const QUOTE = 0x22;
const COLON = 0x3a;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const OPEN_MAP = 0x7b;
/** In place of a count: this needs our own code. */
const UNUSUAL = -1;

/** @returns `undefined` for a value that is invalid, or that the platform may write differently. */
export function quickStringify(value: unknown, depthMax: number): string | undefined {
  return keysOfValue(value, depthMax) === UNUSUAL ? undefined : JSON.stringify(value);
}

/**
 * @param text - the decoded `bytes`.
 * @returns `undefined` for a text that is invalid, or that the platform may read differently.
 */
export function quickParse(text: string, bytes: Uint8Array, limits: CodecLimits): unknown {
  const keys = keysOfText(bytes, limits.expansionBytesMax);
  if (keys === UNUSUAL) return undefined;
  try {
    const value: unknown = JSON.parse(text);
    // A duplicate key is missing from the value.
    return keysOfValue(value, limits.depthMax) === keys ? value : undefined;
  } catch {
    return undefined;
  }
}

/** Whether a text cannot exceed its memory budget. */
export function surelyFits(bytes: Uint8Array, expansionBytesMax: number): boolean {
  return keysOfText(bytes, expansionBytesMax) !== UNUSUAL;
}

/** Counts the keys of all maps. Anything but plain objects, arrays and primitives that JSON keeps exact is unusual. */
function keysOfValue(value: unknown, levels: number): number {
  if (typeof value !== 'object' || value === null) return isExact(value) ? 0 : UNUSUAL;
  if (levels === 0 || (value as { toJSON?: unknown }).toJSON !== undefined) return UNUSUAL;
  let keys = 0;
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) {
      const item: unknown = value[i];
      const inner = isExact(item) ? 0 : keysOfValue(item, levels - 1);
      if (inner === UNUSUAL) return UNUSUAL;
      keys += inner;
    }
    return keys;
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return UNUSUAL;
  for (const key in value) {
    // biome-ignore lint/suspicious/noPrototypeBuiltins: V8 makes only this form free in a for-in loop
    if (key === '__proto__' || !Object.prototype.hasOwnProperty.call(value, key)) return UNUSUAL;
    const item = (value as Record<string, unknown>)[key];
    const inner = isExact(item) ? 0 : keysOfValue(item, levels - 1);
    if (inner === UNUSUAL) return UNUSUAL;
    keys += 1 + inner;
  }
  return keys;
}

function isExact(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
  return typeof value === 'string' || typeof value === 'boolean' || value === null || value === undefined;
}

/** Counts the keys of all maps. A text is unusual if `JSON.parse` may misread a key, or take too much memory. */
function keysOfText(bytes: Uint8Array, expansionBytesMax: number): number {
  const end = bytes.length;
  let keys = 0;
  let containers = 0;
  let stringAt = 0;
  let escapeAt = -1;
  for (let at = 0; at < end; at++) {
    const code = bytes[at];
    if (code === QUOTE) {
      for (stringAt = ++at; at < end; at++) {
        const inner = bytes[at];
        if (inner === QUOTE) break;
        if (inner === BACKSLASH) escapeAt = at++;
      }
    } else if (code === COLON) {
      // An integer key may allocate an array of that length, and an escape may hide its digits.
      if (isDigit(bytes[stringAt] as number) || escapeAt >= stringAt) return UNUSUAL;
      keys++;
    } else if (code === OPEN_ARRAY || code === OPEN_MAP) containers++;
  }
  // Only keys, containers and the outermost value cost more than the budget allows for their bytes. None costs more than
  // the costliest byte of an input.
  return budgetFor(keys + containers + 1, expansionBytesMax) ? UNUSUAL : keys;
}
