/** Who is present in a channel, as one subscription sees it. Each tab or server has its own entry, under a key. */
import type { Clock } from '../base/clock.js';
import { isSamePresence, LINGER_MS, type PresenceChange } from './port.js';

/** The hub or connection behind a subscription. */
interface Owner {
  readonly clock: Pick<Clock, 'schedule'>;
  decode(bytes: Uint8Array): unknown;
  failed(error: unknown, what: string): void;
}

const absent = (key: string): PresenceChange => ({ key, user: '', state: undefined });

export class Presence {
  readonly #owner: Owner;
  #entries: Map<string, PresenceChange & { readonly value: unknown }> | undefined;
  /** The result of {@link users}, until the next change. */
  #users: Map<string, unknown[]> | undefined;
  /** Keys that were missing from the list after a reconnect. Their owners may be reconnecting too. */
  #unconfirmed: Set<string> | undefined;
  #cancelLinger: (() => void) | undefined;

  constructor(owner: Owner) {
    this.#owner = owner;
  }

  get size(): number {
    return this.#entries?.size ?? 0;
  }

  /**
   * Takes the whole list after a subscribe or resume. Entries that it lacks stay for a while.
   * @param apply - must pass its changes to {@link apply}. It gets the list now, and later the entries that stayed away.
   */
  ready(list: readonly PresenceChange[], apply: (changes: readonly PresenceChange[]) => void): void {
    this.#cancelLinger?.();
    const unconfirmed = this.#entries && new Set(this.#entries.keys());
    this.#unconfirmed = unconfirmed;
    apply(list);
    if (!unconfirmed?.size) return;
    this.#cancelLinger = this.#owner.clock.schedule(LINGER_MS, () => apply(Array.from(unconfirmed, absent)));
  }

  /** @returns whether anything has changed. */
  apply(changes: readonly PresenceChange[]): boolean {
    let isChanged = false;
    for (const change of changes) {
      const { key, user, state } = change;
      this.#unconfirmed?.delete(key);
      this.#entries ??= new Map();
      if (isSamePresence(this.#entries.get(key), change)) continue;
      isChanged = true;
      this.#users = undefined;
      try {
        if (state) this.#entries.set(key, { key, user, state, value: this.#owner.decode(state) });
        else this.#entries.delete(key);
      } catch (error) {
        this.#owner.failed(error, 'decoding a presence state');
      }
    }
    return isChanged;
  }

  users(): Map<string, unknown[]> {
    if (this.#users) return this.#users;
    const users = new Map<string, unknown[]>();
    for (const { user, value } of this.#entries?.values() ?? []) {
      const states = users.get(user);
      if (states) states.push(value);
      else users.set(user, [value]);
    }
    this.#users = users;
    return users;
  }

  clear(): void {
    this.#entries = this.#users = undefined;
  }

  /** Stops the timer. The list stays readable. */
  close(): void {
    this.#cancelLinger?.();
  }
}
