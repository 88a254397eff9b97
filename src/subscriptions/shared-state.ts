/** A browser's copy of a channel's shared state. It changes only when a round of packets is complete. */
import type { StateRound } from '../wire/client-packets.js';
import { isSameBytes } from './port.js';

/** The longest time that a response waits for shared state. Source: a tenth of a request's default timeout. */
export const STATE_WAIT_MS = 1000;

export class SharedState {
  /** A new map after each change, so that handlers may keep it. */
  entries = new Map<string, unknown>();
  /** The same values as they arrived, to find out what differs at another gateway. */
  readonly #encoded = new Map<string, Uint8Array>();
  readonly #round = new Map<string, Uint8Array | undefined>();

  /**
   * @param decode - returns `undefined` for a value that it cannot decode, whose key is then absent.
   * @returns the keys that have changed, if the round is complete.
   */
  receive({ isFirst, isLast, entries }: StateRound, decode: (bytes: Uint8Array) => unknown): string[] | undefined {
    const round = this.#round;
    const encoded = this.#encoded;
    if (isFirst) {
      round.clear();
      for (const key of encoded.keys()) round.set(key, undefined);
    }
    for (const { key, value } of entries) round.set(key, value);
    if (!isLast) return undefined;
    const changes = [...round].filter(([key, value]) => !isSameBytes(value, encoded.get(key)));
    round.clear();
    if (changes.length > 0) this.entries = new Map(this.entries);
    return changes.map(([key, value]) => {
      const decoded = value && decode(value);
      if (value && decoded !== undefined) {
        this.entries.set(key, decoded);
        encoded.set(key, value);
      } else for (const map of [this.entries, encoded]) map.delete(key);
      return key;
    });
  }
}
