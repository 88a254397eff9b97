/**
 * Decides which listed addresses may get the operator's bearer token. Behind a forwarded port or a proxy, a listed
 * address may be a stranger's. So the token goes there in clear only from the cluster's own network, which is proved
 * by a member that has responded at the `http:` address that it lists. The proof ends when no join address responds.
 */
import type { Transport } from '../../transport/transport.js';

/** The join addresses that are remembered. Source: guess, above the number that one attempt contacts. */
const JOINS_MAX = 256;
const IN_CLEAR = /^(srv\+)?http:/i;

export class TokenGuard {
  /** For each `http:` join address, the listed address of the member that has responded there. */
  readonly #listed = new Map<string, string>();
  #isInside = false;
  #hasWarned = false;

  /** @param warn - called when the first address is refused. */
  constructor(
    private readonly transport: Transport,
    private readonly warn: (message: string) => void,
  ) {}

  /** Records that the member with the address `listed` has responded at the join address `at`. */
  entered(at: string, listed: string): void {
    if (this.#listed.size >= JOINS_MAX) this.#listed.clear();
    if (IN_CLEAR.test(at) && IN_CLEAR.test(listed)) this.#listed.set(at, listed);
  }

  /** Records that no join address responds. The operator may have left the network, or the cluster may be gone. */
  lost(): void {
    this.#listed.clear();
    this.#isInside = false;
  }

  async allows(address: string): Promise<boolean> {
    if (!IN_CLEAR.test(address) || this.#isInside) return true;
    const matches = await Promise.all(Array.from(this.#listed, ([at, listed]) => this.#leadsTo(listed, at)));
    if (matches.includes(true)) this.#isInside = true;
    else if (!this.#hasWarned) {
      this.#hasWarned = true;
      const why = 'members were not tried at their listed http: addresses, where a stranger might get the bearer token';
      this.warn(`${why}; on the cluster's network, pass a running member's listed address to --join`);
    }
    return this.#isInside;
  }

  /** Join addresses are already resolved, but a member may list a name. */
  async #leadsTo(listed: string, at: string): Promise<boolean> {
    try {
      const resolved = (await this.transport.lookup?.(listed)) ?? [listed];
      // `lost` may have been called during the lookup.
      return this.#listed.has(at) && resolved.some((one) => new URL(one).origin === new URL(at).origin);
    } catch {
      return false;
    }
  }
}
