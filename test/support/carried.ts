/** Copies voters' messages and saved state in histories, as a codec would, so that no object is shared by accident. */

/** Deep-copies a value and omits `undefined` fields. Written by hand, because JSON took most of the run time. */
export function carried<T>(value: T): T {
  return carry(value) as T;
}

function carry(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(carry);
  if (typeof value === 'number' && !Number.isFinite(value)) throw new Error(`no codec carries ${value}`);
  if (typeof value !== 'object' || value === null) return value;
  const copy: Record<string, unknown> = {};
  for (const key in value) {
    const item = (value as Record<string, unknown>)[key];
    if (item !== undefined) copy[key] = carry(item);
  }
  return copy;
}
