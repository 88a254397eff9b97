/** Copies and measures values, so that nobody can change saved data, and limits hold. */

import { GossipError } from '../../base/errors.js';
import { normalizeValue } from '../../base/normalize.js';

/** The deepest nesting of lists and maps. Source: `limits.depthMax` of a cluster, less the levels of a message. */
export const DEPTH_MAX = 60;

/** A copy of a value. */
export interface Kept {
  readonly value: unknown;
  /** Its approximate size in a message or in memory, whichever is larger. */
  readonly bytes: number;
}

/**
 * Copies a value.
 * @throws GossipError `ERR_CODEC`: some codec cannot carry it (a function, a cycle, NaN). `ERR_TOO_LARGE`.
 */
export function keep(value: unknown, bytesMax: number): Kept {
  let [bytes, memory] = [0, 0];
  const measure = (moreBytes: number, moreMemory: number) => {
    bytes += moreBytes;
    memory += moreMemory;
    if (bytes > bytesMax) {
      throw new GossipError('ERR_TOO_LARGE', `the value exceeds limits.valueBytesMax (${bytesMax} bytes)`);
    }
  };
  return { value: normalizeValue(value, { depthMax: DEPTH_MAX, measure }), bytes: Math.max(bytes, memory) };
}

/** @throws GossipError `ERR_OPTION`: the value is not a string. */
export function checkString(what: string, value: unknown): void {
  if (typeof value === 'string') return;
  throw new GossipError('ERR_OPTION', `${what} must be a string, not ${value === null ? 'null' : typeof value}`);
}
