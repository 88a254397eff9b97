/** The names that belong to a scope. A browser with a scope gets other channels and messages only if they are shared. */

/** Whether a channel is the scope's own, or one below it. */
export function isChannelOf(scope: string, channel: string): boolean {
  return `${channel}/`.startsWith(`${scope}/`);
}

/** What starts the names of a scope's users. A user may have several scopes of one tenant, such as `acme/room-1`. */
export function userPrefixOf(scope: string): string {
  return `${scope.split('/', 1)[0]}/`;
}
