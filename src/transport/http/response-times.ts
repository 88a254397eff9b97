/**
 * How long each peer takes to respond. It tells a silent connection from a slow link, which repeated
 * requests would fill with copies.
 */

/** No request is overdue sooner. Source: guess. */
const OVERDUE_MS_MIN = 125;
/** A request is overdue after this multiple of the recent peak. Source: above the 2 of RFC 793. */
const MARGIN = 4;
/** The share of a peak that remains after each faster response. Source: the 7/8 of RFC 6298. */
const DECAY = 7 / 8;

export class ResponseTimes {
  /** Only slow peers have an entry. The first one has been without a response the longest. */
  readonly #overdueMs = new Map<string, number>();

  constructor(private readonly peersMax: number) {}

  /** The time after which a request to this peer is overdue. */
  overdueMs(address: string): number {
    return this.#overdueMs.get(address) ?? OVERDUE_MS_MIN;
  }

  /** Records how long a successful request took. */
  add(address: string, tookMs: number): void {
    const all = this.#overdueMs;
    const overdueMs = Math.max(MARGIN * tookMs, DECAY * this.overdueMs(address));
    all.delete(address);
    if (overdueMs > OVERDUE_MS_MIN) all.set(address, overdueMs);
    if (all.size > this.peersMax) all.delete(all.keys().next().value as string);
  }
}
