/**
 * The prefix of the tag that names a leaf's user. The gateway sets the tag from the result of `authorize`, and a leaf
 * cannot set it itself. So a broadcast, group or store with that tag covers all tabs and devices of one user.
 */
export const USER_TAG = 'user=';

/** The user that a leaf's tags name. */
export function userOf(tags: readonly string[]): string | undefined {
  return tags.find((tag) => tag.startsWith(USER_TAG))?.slice(USER_TAG.length);
}
