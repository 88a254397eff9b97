/**
 * Lets a leaving member wait until a neighbor has its broadcasts. Otherwise the leave announcement, which also travels
 * by other paths, overtakes a long transfer, and the neighbors discard the rest.
 */
import type { MemberId } from '../../base/member-id.js';
import type { Context, PartEffect } from '../context.js';
import type { Feed } from './feed.js';

/**
 * Up to this many bytes are sent with the leave message, without waiting. Source: guess, below TCP's initial window.
 */
const SMALL_BYTES = 8192;
/** Source: guess, well within the default timeout of `leave()`. */
const WAIT_MS = 10_000;

interface HandOffContext extends Context {
  readonly broadcasts: { readonly ownBytes: number };
  readonly tree: { push(): void; readonly feeds: { all(): Iterable<Feed> } };
  readonly pings: {
    verify(row: Context['self'], done: (alive: boolean) => void, by: ['reliable'], timeoutMs: number): void;
  };
  emit(effect: PartEffect | { type: 'settled'; ref: number }): void;
}

/** Whether every neighbor that gets our broadcasts may still lack many bytes of them. */
export function needsHandOff(context: HandOffContext): boolean {
  const feeds = eagerFeeds(context);
  const { broadcasts, self } = context;
  return feeds.length > 0 && feeds.every((feed) => broadcasts.ownBytes + owedBytes(feed, self.id) > SMALL_BYTES);
}

/** Settles the call `ref` when one neighbor has confirmed everything, or none can. */
export function handOff(context: HandOffContext, ref: number): void {
  context.tree.push();
  const feeds = eagerFeeds(context);
  const untilMs = context.nowMs + WAIT_MS;
  let open = feeds.length;
  const ended = (isConfirmed: boolean) => {
    open = isConfirmed && open > 0 ? 0 : open - 1;
    if (open !== 0) return;
    const message = 'leaving before another member has confirmed the last broadcasts; they may be lost';
    if (!isConfirmed) context.emit({ type: 'log', level: 'warn', message });
    context.emit({ type: 'settled', ref });
  };
  if (open === 0) context.emit({ type: 'settled', ref });
  for (const feed of feeds) {
    feed.whenSent(WAIT_MS, (isSent) => {
      const row = context.members.get(feed.id);
      // The connection keeps the order, so the ack confirms all that was sent before the ping.
      if (isSent && row) context.pings.verify(row, ended, ['reliable'], Math.max(1, untilMs - context.nowMs));
      else ended(false);
    });
  }
}

function eagerFeeds({ tree }: HandOffContext): Feed[] {
  return [...tree.feeds.all()].filter(({ isEager }) => isEager);
}

function owedBytes({ owed }: Feed, origin: MemberId): number {
  let bytes = 0;
  for (const held of owed) if (held.origin === origin) bytes += held.payload.length;
  return bytes;
}
