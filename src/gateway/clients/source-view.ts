/** The view of a source that the function `sharedState` has returned for one subscription. */
import { isolate } from '../../base/async-context.js';
import { RequestError } from '../../messages/request-error.js';
import type { LoadSharedState, SharedStateSource } from './options.js';
import type { Round } from './state-pieces.js';
import {
  isSource,
  KEYS_MAX,
  LIST_DELIVERIES,
  type StateReader,
  type StateView,
  storesLoaded,
  Unsendable,
  watchSource,
} from './state-view.js';
import type { ClientSubscriber, SubscriberSession } from './subscriber.js';

/** The memory of a key in a set. The string belongs to the source. Source: estimate. */
const KEY_BYTES = 48;

const isStoreMap = (source: object) => Reflect.get(source, Symbol.toStringTag) === 'StoreMap';

/** Each call of `store.map()` returns another object. */
function isSameSource(a: object, b: object | undefined): boolean {
  if (!b || !isStoreMap(a) || !isStoreMap(b)) return a === b;
  return ['backing', 'key'].every((name) => Reflect.get(a, name) === Reflect.get(b, name));
}

export class SourceView implements StateView {
  readonly isCurrent = false;
  /** Settles when the first call of `sharedState` has ended, and its result is watched. */
  readonly #opened: Promise<void>;
  #source: SharedStateSource | undefined;
  #unwatch: (() => void) | undefined;
  /** The keys that it has listed or reported. A store's map needs none, because the browser may see all of it. */
  #keys: Set<string> | undefined;

  constructor(
    private readonly session: SubscriberSession,
    private readonly subscriber: ClientSubscriber,
    private readonly reader: StateReader,
    private readonly load: LoadSharedState,
  ) {
    reader.signal.addEventListener('abort', () => {
      this.#unwatch?.();
      this.#keys = undefined;
      this.#charge();
    });
    this.#opened = isolate(() => this.#open());
  }

  catchUp(): Promise<void> {
    return this.#opened;
  }

  /** Calls `sharedState` again, and follows its result. After an exception that may be temporary, the earlier one stays. */
  async reopen(): Promise<boolean> {
    const { reader } = this;
    // Its failure ends the feed.
    await this.#opened.catch(() => {});
    try {
      if (!reader.signal.aborted) await this.#open();
    } catch (error) {
      if (error instanceof RequestError || error instanceof Unsendable) reader.fail(error);
      else {
        reader.log(error);
        return false;
      }
    }
    return true;
  }

  list(): Round {
    const { account } = this.session;
    const source = this.#source as SharedStateSource;
    const entries = [...source.entries()] as [string, unknown][];
    // At once, because a browser can stop after the first piece and ask again.
    account.spend(entries.length * LIST_DELIVERIES);
    if (entries.length > KEYS_MAX)
      throw new Unsendable('ERR_TOO_LARGE', `the shared state has ${entries.length} keys; the limit is ${KEYS_MAX}`);
    const shown = isStoreMap(source) ? undefined : entries.filter(([, value]) => value !== undefined);
    this.#keys = shown && new Set(shown.map(([key]) => key));
    this.#charge();
    if (shown) return { entries: shown, isWhole: true };
    // Each replica lists a map in the order of arrival. The order of any other source may have a meaning.
    account.spend(entries.length * LIST_DELIVERIES);
    entries.sort((a, b) => (a[0] < b[0] ? -1 : 1));
    return { entries, isWhole: true, sharedAs: Reflect.get(source, 'key') };
  }

  /** Calls `sharedState`, and watches its result in place of an earlier one. */
  async #open(): Promise<void> {
    const { clients, account, from } = this.session;
    const { signal } = this.reader;
    const call = clients.stateQueue.add(account, () => this.load(from, this.subscriber.channel));
    signal.addEventListener('abort', call.abort);
    const source = await call.result.finally(() => signal.removeEventListener('abort', call.abort));
    if (!isSource(source))
      throw new Unsendable(
        'ERR_NO_HANDLER',
        'sharedState returned no object with entries() and watch() for the channel',
      );
    await storesLoaded(clients.shell, signal);
    if (signal.aborted || isSameSource(source, this.#source)) return;
    const changed = (key: string, value: unknown) => this.#changed(key, value);
    const unwatch = watchSource(clients.shell, source, changed, (error) => this.subscriber.interrupt(error));
    this.#unwatch?.();
    this.#unwatch = unwatch;
    this.#source = source;
    this.reader.restart();
  }

  #changed(key: string, value: unknown): void {
    const keys = this.#keys;
    const isNew = keys?.has(key) === false;
    if (value !== undefined) keys?.add(key);
    else if (keys?.delete(key) === false) return;
    try {
      this.#charge();
      this.reader.changed(key, value, isNew);
    } catch (error) {
      this.reader.fail(error);
    }
  }

  /** @throws Unsendable */
  #charge(): void {
    const { clients, account } = this.session;
    clients.stateMemory.set(this, (this.#keys?.size ?? 0) * KEY_BYTES, account.key);
  }
}
