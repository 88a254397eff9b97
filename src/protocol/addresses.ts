/**
 * Splits addresses. A member with several transports advertises a list of addresses ("parts"), and Go peers can use
 * only some of them. Only the transports interpret the parts further.
 */

/** The most parts that are read. No member has more listeners. Source: guess. */
const PARTS_MAX = 8;

/** Splits an address at single spaces. The member's preferred part comes first. */
export function addressParts(address: string): readonly string[] {
  return address.split(' ', PARTS_MAX);
}

/** Whether two addresses have a part in common. */
export function sharesPart(address: string, other: string): boolean {
  const parts = addressParts(other);
  return addressParts(address).some((part) => parts.includes(part));
}

/**
 * Picks the part of an address to give to a Go peer, which supports neither lists nor WebSocket.
 * @param peer - the peer's own address. A part of the same kind (URL or host and port) is preferred.
 * @returns `undefined` if Go peers cannot reach the member at all.
 */
export function v1Part(address: string, peer = ''): string | undefined {
  const parts = addressParts(address).filter((part) => kind(part) !== 'ws');
  if (parts.length <= 1) return parts[0];
  const wanted = addressParts(peer).map(kind);
  return parts.find((part) => wanted.includes(kind(part))) ?? parts[0];
}

/** Whether a member is reachable only over HTTP, which gives it no return address for a packet. */
export function isHttpAlone(address: string): boolean {
  return addressParts(address).every((part) => kind(part) === 'http');
}

/** Whether packets for a member pass through a backend's relay. */
export function isBehindDatabase(address: string): boolean {
  return address.includes('relay://');
}

function kind(part: string): 'http' | 'ws' | 'socket' {
  if (/^(srv\+)?wss?:\/\//i.test(part)) return 'ws';
  return /^(srv\+)?https?:\/\//i.test(part) ? 'http' : 'socket';
}
