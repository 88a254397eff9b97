/**
 * Notifies a leaf or client of the lifecycle of its page. Browsers slow down hidden pages and stop frozen ones. A page
 * in the back-forward cache must have no connection. A page that closes leaves gracefully.
 */

/** Receives the events of a page. */
export interface PageListener {
  /** `look`: the connection may have broken unnoticed. `asleep`: the page enters the back-forward cache. */
  changed(state: { hidden: boolean; look: boolean; asleep: boolean }): unknown;
  /** Called every second. */
  tick?(): unknown;
  /** The page is about to stop running, and may never continue. `changed` follows. */
  freezing?(): unknown;
  unloaded(): unknown;
}

/**
 * How often the leaf checks the clock, which is the only sign that the machine has slept. Source: guess, half of the
 * time within which it must notice.
 */
const CLOCK_MS = 1000;

/** Follows the page until the signal fires. Does nothing where there is no page, as in workers and servers. */
export function followPage(listener: PageListener, signal: AbortSignal): void {
  const { document, addEventListener } = globalThis as Partial<typeof globalThis>;
  if (!document || !addEventListener || signal.aborted) return;
  const isHidden = () => document.visibilityState === 'hidden';
  const notify = (look: boolean, hidden = isHidden(), asleep = false) => listener.changed({ hidden, look, asleep });
  const look = () => notify(true);
  const freeze = (asleep: boolean) => {
    listener.freezing?.();
    notify(false, true, asleep);
  };
  const options = { signal };
  document.addEventListener('visibilitychange', () => notify(false), options);
  document.addEventListener('freeze', () => freeze(false), options);
  document.addEventListener('resume', look, options);
  addEventListener('online', look, options);
  addEventListener('pageshow', ({ persisted }) => persisted && look(), options);
  addEventListener('pagehide', ({ persisted }) => (persisted ? freeze(true) : listener.unloaded()), options);
  const timer = setInterval(() => listener.tick?.(), CLOCK_MS);
  signal.addEventListener('abort', () => clearInterval(timer));
  if (isHidden()) notify(false);
}
