/** Recognizes a key in base64, so that errors can name that cause and leave the key out. */

/** Whether a text is 16, 24 or 32 bytes in base64 or base64url, and not a hexadecimal key with a typo. */
export function isBase64Key(text: string): boolean {
  const isEncoded = /^([a-z\d+/]{22}==|[a-z\d+/]{32}|[a-z\d+/]{43}=|[\w-]{22}(==)?|[\w-]{32}|[\w-]{43}=?)$/i.test(text);
  // Paths and words rarely have both cases.
  return isEncoded && /[g-z]/.test(text) && /[G-Z]/.test(text);
}
