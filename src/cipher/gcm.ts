/**
 * What both implementations of AES-GCM share: the format, the limits of a key, and the nonces.
 *
 * A repeated nonce breaks GCM. Random ones of 96 bits repeat with a chance of about packets² ÷ 2^97. So each cipher
 * counts up from a random start, and two such ranges overlap with a chance of about starts × all packets ÷ 2^96.
 */

export const NONCE_BYTES = 12;
export const TAG_BYTES = 16;
/** Clones of one memory snapshot share a range until they draw a new start. Source: guess; each start adds risk. */
const RANGE_MS = 3_600_000;

/** The constant part of a cipher. */
export const GCM = {
  name: 'aes-gcm',
  overheadBytes: NONCE_BYTES + TAG_BYTES,
  // Source: with 2^24 starts, ranges overlap with NIST's accepted chance of 2^-32.
  sealsMax: 2 ** 40,
  // Source: NIST SP 800-38D, 8.3.
  randomSealsMax: 2 ** 32,
  // Source: the birthday bound of AES, blocks² ÷ 2^128, at that same chance.
  blocksMax: 2 ** 48,
} as const;

/** The nonces of one cipher, for all of its keys. */
export class Nonces {
  readonly #nonce = new Uint8Array(NONCE_BYTES);
  /** The first start is drawn at the first packet, because workerd has no random values while a module loads. */
  #drawnMs = Number.NEGATIVE_INFINITY;

  /** @param wallMs - the date, because other clocks stand still in a memory snapshot. */
  constructor(private readonly wallMs: () => number) {}

  /** Whether the next nonce has a new start. The previous one must then no longer be used. */
  get isExpired(): boolean {
    // The date can also be set back, or be NaN, with which every nonce is random.
    return !(Math.abs(this.wallMs() - this.#drawnMs) < RANGE_MS);
  }

  /** The next nonce, as bytes that the next call overwrites. */
  next(): Uint8Array<ArrayBuffer> {
    const nonce = this.#nonce;
    if (this.isExpired) {
      crypto.getRandomValues(nonce);
      this.#drawnMs = this.wallMs();
    } else {
      // A byte that passes 255 becomes 0, and carries.
      for (let at = NONCE_BYTES - 1; at >= 0 && (nonce[at] as number)++ === 255; at--);
    }
    return nonce;
  }
}
