/** The page around a browser's client: its visibility, its timers and the event `online`. */
import { setMaxListeners } from 'node:events';
import { onTestFinished } from 'vitest';
import type { Host, World } from './host.js';

/** Chrome's interval of timers in a page that has been hidden for five minutes. */
export const HIDDEN_TIMER_MS = 60_000;

export class Page extends EventTarget {
  visibilityState = 'visible';

  constructor(private readonly host: Host) {
    super();
  }

  /** Browsers do not limit the listeners of a signal. */
  override addEventListener(type: string, listener: EventListener, options?: AddEventListenerOptions): void {
    if (options?.signal) setMaxListeners(0, options.signal);
    super.addEventListener(type, listener, options);
  }

  emit(type: string): void {
    this.host.queue('io', () => this.dispatchEvent(new Event(type)));
  }

  setHidden(isHidden: boolean, timerMs = HIDDEN_TIMER_MS): void {
    this.visibilityState = isHidden ? 'hidden' : 'visible';
    this.host.throttleTimers(isHidden ? timerMs : 0);
    this.emit('visibilitychange');
  }
}

/** Gives the hosts that are browsers a `document` until the test ends. @returns a function that finds a host's page. */
export function openPages(world: World, isBrowser: (host: Host) => boolean): (host: Host) => Page {
  const pages = new Map<Host, Page>();
  const pageOf = (host: Host) => {
    const page = pages.get(host) ?? new Page(host);
    pages.set(host, page);
    return page;
  };
  const globals = {
    document: (page: Page) => page,
    addEventListener: (page: Page) => page.addEventListener.bind(page),
  };
  for (const [name, read] of Object.entries(globals)) {
    const get = () => {
      const host = world.time.current as Host | undefined;
      return host && isBrowser(host) ? read(pageOf(host)) : undefined;
    };
    Object.defineProperty(globalThis, name, { get, configurable: true });
  }
  onTestFinished(closePages);
  return pageOf;
}

/** Not a closure, which would retain the world of each seed until the test ends. */
function closePages(): void {
  for (const name of ['document', 'addEventListener']) Reflect.deleteProperty(globalThis, name);
}
