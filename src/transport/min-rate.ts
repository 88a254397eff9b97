/**
 * The minimum rate of an admitted connection: 64 KiB per `timeoutMs` of its transport. With a
 * timeout of 10 s that is 52 kbit/s, which leaves room for a link of 128 kbit/s that is shared.
 */

/** The bytes that a connection must move within one timeout. */
export const PROGRESS_BYTES = 64 * 1024;

/** The time that so many bytes take at the minimum rate. */
export function transferMs(bytes: number, timeoutMs: number): number {
  return (bytes / PROGRESS_BYTES) * timeoutMs;
}
