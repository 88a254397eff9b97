/**
 * The conditions for members of a group: a tag, and values of metadata. Strings have the same meaning as in the Go
 * library's node groups, so that a group has the same members on both sides.
 */
import { GossipError } from '../../base/errors.js';
import { checkSelector, isYes, readOptions } from '../../base/read-options.js';
import type { Member } from '../../index.js';

/**
 * A condition on one metadata value.
 *
 * - `'*'`: matches any value.
 * - `'~part'`: the value's string form contains `part`.
 * - Any other string, or a number, boolean or Date: the string forms are equal. As in the Go
 *   library, `3`, `3n` and `'3'` match each other.
 * - A RegExp: it matches the value's string form.
 * - A function: it returns true for the value.
 *
 * Only strings, numbers, booleans and Dates (RFC 3339, whole seconds) have a string form. To match
 * arrays, maps or bytes, use a function or `'*'`.
 */
export type Criterion = string | number | bigint | boolean | Date | RegExp | ((value: unknown) => unknown);

/** Selects the members of a group. */
export interface GroupCriteria {
  /** The tag that a member must have. On a server, a group without one contains no leaves. */
  tag?: string;
  /**
   * Conditions on a member's metadata, by key. All of them must match. A member that lacks one of
   * the keys is not in the group.
   */
  where?: Readonly<Record<string, Criterion>>;
}

/**
 * Combines the conditions into one function.
 * @throws GossipError `ERR_OPTION`
 */
export function matcher(criteria: GroupCriteria): (member: Member) => boolean {
  const { tag, where = {} } = readOptions(criteria, { tag: 'any', where: 'object' });
  if (tag !== undefined && typeof tag !== 'string') throw new GossipError('ERR_OPTION', 'option tag must be a string');
  checkSelector(criteria, 'tag');
  const tests = Object.entries(where).map(([key, criterion]) => [key, compile(key, criterion)] as const);
  return ({ tags, metadata }) =>
    (tag === undefined || tags.includes(tag)) &&
    tests.every(([key, test]) => Object.hasOwn(metadata, key) && metadata[key] !== undefined && test(metadata[key]));
}

function compile(key: string, criterion: Criterion): (value: unknown) => unknown {
  if (typeof criterion === 'function') {
    return (value) => {
      const result = criterion(value);
      // Other objects match, such as the result of `match()` or `find()`.
      return result instanceof Promise ? isYes(result) : result;
    };
  }
  // `test()` continues after the last match of a global or sticky pattern. `search()` always starts at the beginning.
  if (criterion instanceof RegExp) return (value) => (textOf(value)?.search(criterion) ?? -1) >= 0;
  const wanted = textOf(criterion);
  if (wanted === undefined) {
    const kinds = 'a string, number, boolean, Date, RegExp or function';
    throw new GossipError('ERR_OPTION', `option where.${key} must be ${kinds}`);
  }
  if (criterion === '*') return () => true;
  if (criterion === wanted && wanted.startsWith('~')) return (value) => textOf(value)?.includes(wanted.slice(1));
  return (value) => textOf(value) === wanted;
}

/** The text of a value, as the Go library writes it; `undefined` for lists, maps and bytes. */
function textOf(value: unknown): string | undefined {
  if (value instanceof Date) {
    return Number.isNaN(value.getTime()) ? undefined : value.toISOString().replace(/\.\d+/, '');
  }
  if (typeof value === 'number') return inDigits(String(value));
  return /^(string|bigint|boolean)$/.test(typeof value) ? String(value) : undefined;
}

/** Writes all digits of a number: 1e-7 becomes 0.0000001. */
function inDigits(text: string): string {
  const [, sign, integerPart = '', part = '', power] = /^(-?)(\d+)\.?(\d*)e(.+)$/.exec(text) ?? [];
  if (power === undefined) return text;
  const at = integerPart.length + Number(power);
  const digits = integerPart + part;
  return sign + (at > 0 ? digits.padEnd(at, '0') : `0.${'0'.repeat(-at)}${digits}`);
}
