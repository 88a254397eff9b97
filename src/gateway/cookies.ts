/** Reads the header `Cookie`. */

/** Returns the names and values in their order, as they were sent. */
export function cookiePairs(headers: Headers): (readonly [name: string, value: string])[] {
  return (headers.get('cookie') ?? '').split(';').flatMap((pair) => {
    const at = pair.indexOf('=');
    return at > 0 ? [[pair.slice(0, at).trim(), pair.slice(at + 1).trim()] as const] : [];
  });
}

/** Decodes a cookie as Express and SvelteKit do. Of duplicates, browsers send the one with the longest path first. */
export function readCookie(headers: Headers, name: string): string | undefined {
  const pair = cookiePairs(headers).find(([one]) => one === name);
  const value = pair?.[1].replace(/^"(.*)"$/, '$1');
  try {
    return value && decodeURIComponent(value);
  } catch {
    return value;
  }
}
