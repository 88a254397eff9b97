/**
 * Protects admin requests against replay. A challenge names this process and the time at which it
 * was issued, so no other member and no later process accepts it. While it is valid, the member
 * remembers the ids of the requests that it has accepted. Issuing a challenge stores nothing.
 */

/** Source: guess, far above a round trip. */
export const CHALLENGE_MS = 30_000;
/** Source: guess; a dashboard of 1,000 members relays 15,000 requests in that time. */
const ACCEPTED_MAX = 50_000;

export class Challenges {
  /** The time at which each request was accepted, oldest first. */
  readonly #accepted = new Map<string, number>();

  /** @param boot - a random string that no other process has. */
  constructor(private readonly boot: string) {}

  /** @param nowMs - monotonic. */
  issue(nowMs: number): string {
    return `${this.boot}:${Math.floor(nowMs)}`;
  }

  /** Checks an authenticated request. It returns `accepted` at most once for each id. */
  check(challenge: unknown, id: string, nowMs: number): 'accepted' | 'stale' | 'replayed' | 'full' {
    for (const [old, atMs] of this.#accepted) {
      if (nowMs - atMs <= CHALLENGE_MS) break;
      this.#accepted.delete(old);
    }
    const [boot, issuedMs] = typeof challenge === 'string' ? challenge.split(':') : [];
    const ageMs = nowMs - Number(issuedMs);
    if (boot !== this.boot || !(ageMs >= 0 && ageMs <= CHALLENGE_MS)) return 'stale';
    if (this.#accepted.has(id)) return 'replayed';
    if (this.#accepted.size >= ACCEPTED_MAX) return 'full';
    this.#accepted.set(id, nowMs);
    return 'accepted';
  }
}
