/** Metadata: the key-value pairs that a member publishes about itself. */

/**
 * A member's metadata. Values may be any that the codec supports: the JSON types, `bigint`, `Uint8Array` and `Date`.
 */
export type Metadata = Readonly<Record<string, unknown>>;

/** The metadata of a member that set none. */
export const NO_METADATA: Metadata = Object.freeze({});

/** Estimates how many bytes a value takes when encoded. Only the order of magnitude matters. */
export function estimateBytes(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length + 3;
  if (Array.isArray(value)) return value.reduce((sum: number, item) => sum + estimateBytes(item), 3);
  if (typeof value === 'object' && value !== null && !(value instanceof Date)) {
    const entries = Object.entries(value);
    if (entries.length === 0) return 0;
    return entries.reduce((sum, [key, item]) => sum + key.length + 3 + estimateBytes(item), 3);
  }
  return 9;
}

/** The reason for rejecting a member or a leaf whose codec is incompatible with the cluster's. */
export function codecMismatch(joining: string, existing: string): string {
  return `incompatible codecs: the joining member uses "${joining}" and the cluster uses "${existing}"; set the same codec option on all members`;
}
