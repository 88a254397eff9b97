/** Keeps objects with integer keys small. */

/** Whether a character code is that of a digit. A key that starts with one may be an array index. */
export function isDigit(code: number): boolean {
  return code >= 0x30 && code <= 0x39;
}

/**
 * Makes an object store its integer keys in a hash table. Otherwise V8 allocates an array up to the
 * highest key: 12 kB for `{ 1000: 0 }`. An index that is too large for an array switches that off.
 */
export function makeSparse(map: Record<string, unknown>): void {
  const FAR_INDEX = 2 ** 30;
  if (Object.hasOwn(map, FAR_INDEX)) return;
  map[FAR_INDEX] = 0;
  delete map[FAR_INDEX];
}

/** `Object.fromEntries` for an object that is kept. Array indexes are listed first, and have at most ten digits. */
export function compactObject(entries: readonly (readonly [string, unknown])[]): Record<string, unknown> {
  const map = Object.fromEntries(entries);
  if (/^\d{1,10}$/.test(entries[0]?.[0] ?? '')) makeSparse(map);
  return map;
}
