/** What one subscription may see of a channel's shared state, as its feed reads it. */
import { sleep } from '../../base/deadline.js';
import { errorMessage, GossipError } from '../../base/errors.js';
import type { Shell } from '../../cluster/shell.js';
import { isLoadingStores } from '../../cluster/starting.js';
import type { SharedStateSource } from './options.js';
import type { Round } from './state-pieces.js';

/** The keys of one state. Source: listing this many of a store blocks the event loop for about 50 ms. */
export const KEYS_MAX = 50_000;
/** Listing or sorting an entry of a store takes as long as this many deliveries. Source: as for `KEYS_MAX`. */
export const LIST_DELIVERIES = 0.4;
/** A key up to this length fits into a frame beside the largest value. */
const SHORT_KEY_LENGTH = 256;
const STARTING_CHECK_MS = 100;

/** The entries that one browser may see. It ends when its reader's signal aborts. */
export interface StateView {
  /** Whether it has entries that may be listed before {@link catchUp}. */
  readonly isCurrent: boolean;
  /** Resolves when its entries are no older than any that the browser has seen at another gateway. */
  catchUp(): Promise<void>;
  /** Returns all entries. From then on it reports no deletion of a key that it has neither listed nor reported. */
  list(): Round;
  /** Messages of the channel may be missing. */
  gap?(): void;
  /** The connection has a new result of `authorize`. */
  readmitted?(): void;
  /** `authorizeChannel` has confirmed that. @returns false after an exception that may be temporary. Never rejects. */
  reopen?(): Promise<boolean>;
}

/** Where a view reports. */
export interface StateReader {
  readonly signal: AbortSignal;
  /** @param isNew - the view had no such key before. */
  changed(key: string, value: unknown, isNew: boolean): void;
  /** The view must be listed again. */
  restart(): void;
  /** Tells the browser why its entries are not current, or that they are again. */
  report(problem: GossipError | undefined): void;
  /** Logs an exception. */
  log(error: unknown): void;
  /** Logs an exception, and ends the subscription. */
  fail(error: unknown): void;
}

/** A value that needs no encoding. The same object always has the same bytes. */
export class Encoded {
  constructor(readonly bytes: Uint8Array) {}
}

/** A fault of the state itself. Its code and message are for the browser, and its cause is for the log. */
export class Unsendable extends Error {
  constructor(
    readonly code: GossipError['code'],
    message: string,
    cause: unknown = new Error(message),
  ) {
    super(message, { cause });
  }
}

/** @returns `undefined` for a deletion. @throws Unsendable */
export function encodeEntry(shell: Shell, key: string, value: unknown): Uint8Array | undefined {
  if (typeof key !== 'string') throw new Unsendable('ERR_CODEC', 'the keys of a shared state must be strings');
  try {
    if (key.length > SHORT_KEY_LENGTH) shell.encode([key, value ?? null]);
    return value === undefined ? undefined : shell.encode(value);
  } catch (error) {
    const isLarge = (error as GossipError).code === 'ERR_TOO_LARGE';
    const why = isLarge ? `is too large: ${errorMessage(error)}` : 'cannot be encoded; see the log of the gateway';
    throw new Unsendable(isLarge ? 'ERR_TOO_LARGE' : 'ERR_CODEC', `a value of the shared state ${why}`, error);
  }
}

export function isSource(value: unknown): value is SharedStateSource {
  const { entries, watch } = Object(value);
  return typeof entries === 'function' && typeof watch === 'function';
}

/** Waits while a starting member's stores lack their data. A browser that has moved here would see an empty state. */
export async function storesLoaded(shell: Shell, signal: AbortSignal): Promise<void> {
  while (isLoadingStores(shell) && !signal.aborted)
    await sleep(shell.options.clock, STARTING_CHECK_MS, { signals: [signal] });
}

/**
 * Watches a source, which may be the application's own code.
 * @param closed - called if its store closes. The application may open it again.
 * @returns a function after which neither handler is called.
 */
export function watchSource(
  shell: Shell,
  source: SharedStateSource,
  changed: (key: string, value: unknown) => void,
  closed: (error: GossipError) => void,
): () => void {
  let isWatching = true;
  const unwatch = source.watch((key, value) => {
    if (isWatching) changed(key, value);
  });
  (unwatch as { onStoreClosed?(listener: () => void): void } | undefined)?.onStoreClosed?.(() => {
    // A member that leaves moves its browsers anyway.
    if (isWatching && shell.status.now !== 'leaving')
      closed(new GossipError('ERR_REFUSED', 'the store of the shared state has closed', { temporary: true }));
  });
  return () => {
    if (!isWatching) return;
    isWatching = false;
    (async () => typeof unwatch === 'function' && unwatch())().catch((error) => shell.failed(error, 'sharedState'));
  };
}
