/**
 * The owner of a stream is a user within a scope, as one string. Servers compare only that string, for the ids of kept
 * streams and for each read, so also a server that knows no scopes keeps them apart.
 */

const MARK = '\0';

/** Different pairs give different owners. Without a scope it is the user's name, unless that starts with the mark. */
export function ownerOf(user: string, scope = ''): string {
  return scope || user.startsWith(MARK) ? `${MARK}${scope.length}:${scope}${user}` : user;
}

/** The reverse of {@link ownerOf}. What is absent is an empty string. */
export function readOwner(owner: string): { user: string; scope: string } {
  if (!owner.startsWith(MARK)) return { user: owner, scope: '' };
  const start = owner.indexOf(':') + 1;
  const end = start + Number(owner.slice(1, start - 1));
  return { user: owner.slice(end), scope: owner.slice(start, end) };
}
