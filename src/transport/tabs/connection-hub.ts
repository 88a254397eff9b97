/**
 * The connection hub of shared tabs. It runs in the tab that leads, has one real WebSocket per URL, and carries the
 * channels of all tabs over them. It stores nothing and sets no timer, so it works in a hidden page, too.
 */
import { errorMessage } from '../../base/errors.js';
import type { WebSocketConstructor } from '../websocket/client.js';
import { CLOSE } from '../websocket/connection.js';
import { createMux, MUX_PROTOCOL, type Mux } from '../websocket/mux.js';
import {
  closeCodeOf,
  closePayload,
  GOING_AWAY,
  KIND,
  type MuxSocketOptions,
  type Post,
} from '../websocket/mux-socket.js';

/** One tab's access to the hub. It never throws. The tab numbers its channels. */
export interface HubPort {
  /** Opens a channel, and notifies the tab when it opens or closes. `target` is from {@link targetOf}. */
  dial(channel: number, target: string): void;
  post(channel: number, ...message: Parameters<Post>): void;
  /** The tab is gone: closes its channels. */
  leave(): void;
}

/** Delivers a message for one of a tab's channels. */
export type ToTab = (channel: number, ...message: Parameters<Post>) => void;

export interface ConnectionHub {
  /** @param isOwn - the tab is the one that leads. */
  attach(toTab: ToTab, isOwn?: boolean): HubPort;
  /** Whether it carries any channel. */
  readonly busy: boolean;
  /** Ends every connection. */
  close(): void;
}

/**
 * The key under which a connection is shared: the same URL and the same subprotocols.
 * @param afterMs - a Unix time. An older connection may have other cookies.
 */
export const targetOf = (url: string, protocols: string[], afterMs?: number): string =>
  JSON.stringify(afterMs ? [url, protocols, afterMs] : [url, protocols]);

/**
 * Opens the hub.
 * @param onIdle - called when the last channel has ended.
 */
export function openHub(Real: WebSocketConstructor, options: MuxSocketOptions, onIdle: () => void): ConnectionHub {
  /** Oldest first. New channels use the latest connection of their target; the others end when they are empty. */
  const muxes = new Map<Mux, { target: string; openedMs: number }>();
  const closing = new WeakSet<Mux>();
  let openCount = 0;

  const muxFor = (wanted: string): Mux => {
    const [url, protocols, afterMs = 0] = JSON.parse(wanted) as [string, string[], number?];
    const target = targetOf(url, protocols);
    const [latest, about] = [...muxes].filter(([, one]) => one.target === target).at(-1) ?? [];
    // A time in the future means that the clock was set back, so the connection may be older than it seems.
    const isRecent = about && (!afterMs || (about.openedMs > afterMs && about.openedMs <= Date.now() + 1));
    if (latest && isRecent && !closing.has(latest)) return latest;
    const mux: Mux = createMux(new Real(url, [MUX_PROTOCOL, ...protocols]), {
      ...options,
      onEnd: () => muxes.delete(mux),
    });
    muxes.set(mux, { target, openedMs: Math.max(Date.now(), afterMs + 1) });
    return mux;
  };

  return {
    get busy() {
      return openCount > 0;
    },

    attach(toTab, isOwn) {
      const posts = new Map<number, Post>();
      const forget = (channel: number): void => {
        if (!posts.delete(channel)) return;
        openCount--;
        if (openCount === 0) onIdle();
      };
      const refuse = (channel: number, reason: string, code?: number) =>
        toTab(channel, KIND.close, closePayload(reason, code));
      const port: HubPort = {
        dial(channel, target) {
          try {
            const mux = muxFor(target);
            let hasData = false;
            const post = mux.open((kind, payload) => {
              // A closing gateway has turned the channel away. A new connection may reach another gateway.
              if (kind === KIND.close && !hasData && closeCodeOf(payload) === CLOSE.going) closing.add(mux);
              hasData ||= kind !== KIND.open;
              if (kind === KIND.close) forget(channel);
              toTab(channel, kind, payload);
            }, isOwn);
            if (!post) return refuse(channel, 'too many channels', CLOSE.full);
            posts.set(channel, post);
            openCount++;
          } catch (error) {
            refuse(channel, errorMessage(error));
          }
        },
        post(channel, kind, payload) {
          const post = posts.get(channel);
          if (kind === KIND.close) forget(channel);
          post?.(kind, payload);
        },
        // In Firefox, the leave message of a closing tab may be lost. This close code tells the gateway that the tab
        // has left.
        leave() {
          for (const channel of [...posts.keys()])
            port.post(channel, KIND.close, closePayload('the tab is gone', GOING_AWAY));
        },
      };
      return port;
    },

    close() {
      for (const mux of [...muxes.keys()]) mux.close('the leading tab closed it');
    },
  };
}
