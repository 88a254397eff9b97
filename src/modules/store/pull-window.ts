/**
 * How much a sync requests at once, in times `PAGE_BYTES` of memory. A window up to `PAGE_SCALE_MAX` is one fuller
 * page, and a larger one is several. It starts at 1 and follows the time that pages take, so a slow link gets small
 * pages, one at a time.
 */
import { PAGE_SCALE_MAX } from './page.js';

/** Four pages, which are 512 KiB in a send queue. Source: an eighth of a gateway's default `queueBytesMax`. */
const WINDOW_MAX = 4 * PAGE_SCALE_MAX;
/** The time that a window should take. A leaf's other messages wait behind it. Source: one full page at 1 Mbit/s. */
const TARGET_MS = 1000;
/** The most that one response multiplies the window by. Source: guess, a link may pass a short burst faster. */
const GROWTH_MAX = 4;

/** The number of requests in flight. */
export function pagesIn(window: number): number {
  return Math.ceil(window / PAGE_SCALE_MAX);
}

/**
 * The window after a full page. A leaf has one page in flight, because its link may slow down at any moment, and all its
 * messages then wait behind the pages: 22 s for one at 48 kbit/s.
 * @param window - the one with which it was requested.
 */
export function nextWindow(window: number, tookMs: number, isLeaf: boolean): number {
  const next = Math.floor(window * Math.min(GROWTH_MAX, TARGET_MS / tookMs));
  return Math.max(1, Math.min(next, isLeaf ? PAGE_SCALE_MAX : WINDOW_MAX));
}
