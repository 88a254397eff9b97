/** A number that depends on every key and note of a board, and not on their order. */
export function digestOf(entries) {
  let digest = 0;
  for (const [key, { n }] of entries) digest = (digest + Math.imul(2 * Number(key.slice('note '.length)) + 1, n)) | 0;
  return digest;
}
