/** How members find each other on the application's own HTTP port. Servers and the CLI share this. */

/** Where servers accept other members, unless their URL has a path. It does not follow the option `path`. */
const MEMBERS_PATH = '/gossip/members';
/** In the response to a plain GET at that path. Its value is random, and tells one process from another. */
export const PROCESS_HEADER = 'isogossip-process';

export function isWebSocketUrl(address: string): boolean {
  return /^(srv\+)?wss?:\/\//i.test(address);
}

/** Completes a WebSocket URL that has no path. */
export function withMembersPath(address: string, path = MEMBERS_PATH): string {
  return address.replace(/^((?:srv\+)?wss?:\/\/[^/?#]+)\/?$/i, (_, origin) => origin + path);
}
