/**
 * Shares one WebSocket among all tabs of an origin. The tabs elect a leader with a Web Lock. The
 * leader opens the connection, and the others reach it through a BroadcastChannel. Each tab also
 * holds a lock of its own, so the others notice at once when it closes, crashes or is frozen.
 */
import { GossipError } from '../../base/errors.js';
import { DEFAULT_LIMITS, type Limits } from '../../base/limits.js';
import { readOptions } from '../../base/read-options.js';
import type { WebSocketConstructor } from '../websocket/client.js';
import { closePayload, KIND, MuxSocket, type MuxSocketOptions } from '../websocket/mux-socket.js';
import { type ConnectionHub, type HubPort, openHub, type ToTab, targetOf } from './connection-hub.js';
import { FallbackSocket } from './fallback-socket.js';

/** Options of {@link sharedTabs}. */
export interface SharedTabsOptions {
  /** Tabs with the same name share a connection. Default: `isogossip`. */
  name?: string;
  /** The client for the real connection. Default: the global `WebSocket`. */
  WebSocket?: WebSocketConstructor;
  /** The `limits` that you pass to `createCluster`, if any. */
  limits?: Partial<Limits>;
}

// A new leader posts this on the common channel to discover tabs. Any other message there is the id of a tab that seeks
// its leader.
const WHO_IS_THERE = '';

// A tab's last messages may arrive after its lock is released. Source: guess, a few turns of a busy page.
const LAST_WORDS_MS = 100;

// How long a tab without sockets keeps its session. Source: guess, above a leaf's first reconnect delay.
const LINGER_MS = 1_000;

// Targets that a tab remembers. Source: guess, more gateways than a page lists.
const TARGETS_MAX = 64;

const CONNECTING = 0;

/** A socket of this tab. */
interface Entry {
  channel: number;
  readonly socket: MuxSocket;
  readonly target: string;
  dialled: boolean;
}

/** What a tab keeps while it has sockets. */
interface TabSession {
  id: string;
  /** Ends the session and releases its locks. */
  ending: AbortController;
  hall: BroadcastChannel;
  /** Shared with the leader and nobody else. */
  own: BroadcastChannel;
  /** The current leader, and the port to it. */
  leader?: { id: string; port: Pick<HubPort, 'dial' | 'post'> };
  /** Present if this tab is the leader. */
  hub?: ConnectionHub;
  links: Map<string, BroadcastChannel>;
}

/**
 * Creates a WebSocket class for the option `WebSocket` of a client or leaf. Its sockets are
 * channels of one real connection per URL and origin. Each worker counts as a tab. When the leading
 * tab closes, the sockets of all tabs close and can reconnect at once.
 *
 * Pass a `ticket` too, and check only that in `authorize`, which gets no cookies of a shared connection. A page
 * without a ticket opens a new connection when it starts, to send its current cookies.
 *
 * Sharing needs Web Locks, BroadcastChannel and a server that selects the subprotocol
 * `isogossip.mux`, as `webSocketListener` does. Otherwise each tab opens its own connection.
 * @throws {GossipError} `ERR_OPTION` if there is no global `WebSocket` and none is given.
 * @example
 * ```ts
 * import { sharedTabs } from 'isogossip/transport/shared-tabs';
 * import { webSocketTransport } from 'isogossip/transport/websocket';
 *
 * const ticket = async () => (await fetch('/ticket', { method: 'POST' })).text();
 * const transport = webSocketTransport({ gateways: '/gossip', ticket, WebSocket: sharedTabs() });
 * const member = await createCluster({ transport });
 * ```
 */
export function sharedTabs(given: SharedTabsOptions = {}): WebSocketConstructor {
  const options = readOptions(given, { name: 'text', WebSocket: 'function', limits: 'object' });
  const Real = options.WebSocket ?? globalThis.WebSocket;
  if (!Real) throw new GossipError('ERR_OPTION', 'this runtime has no WebSocket of its own; pass option WebSocket');
  const { locks } = (globalThis.navigator ?? {}) as { locks?: LockManager };
  if (!locks || !globalThis.BroadcastChannel) return Real;
  const socketOptions = { limits: { ...DEFAULT_LIMITS, ...options.limits }, count() {} };
  const tab = createTab(`isogossip 1 ${options.name ?? 'isogossip'}`, locks, Real, socketOptions);
  /** Targets that have accepted a shared connection. If one fails later, it is down. */
  const sharing = new Set<string>();
  let renewedMs: number | undefined;
  return class extends FallbackSocket {
    /** Called by `reconnect()`, and without a ticket: later sockets need a connection that was opened with the current cookies. */
    static renew(): void {
      renewedMs = Date.now();
    }

    constructor(url: string, protocols: string[] = []) {
      const target = targetOf(url, protocols);
      const shared = tab.open(targetOf(url, protocols, renewedMs));
      super({ shared, plain: () => (sharing.has(target) ? undefined : new Real(url, protocols)) });
      shared.addEventListener('open', () => {
        if (sharing.size >= TARGETS_MAX) sharing.clear();
        sharing.add(target);
      });
    }
  };
}

function createTab(name: string, locks: LockManager, Real: WebSocketConstructor, options: MuxSocketOptions) {
  // Capture this tab's globals, which may be replaced later. A worker has no document.
  const { BroadcastChannel, document, crypto } = globalThis;
  const page = globalThis as Partial<Pick<typeof globalThis, 'addEventListener'>>;
  const sockets = new Map<number, Entry>();
  let session: TabSession | undefined;
  let frozen = false;
  let lastChannel = 0;

  const lifeOf = (id: string) => `${name} ${id}`;

  /** Settles when the lock is acquired, and holds it until the session ends. */
  const hold = (lock: string, { signal }: AbortController) =>
    new Promise<void>((resolve, reject) => {
      const held = () =>
        new Promise<void>((release) => {
          if (signal.aborted) release();
          signal.addEventListener('abort', () => release());
          resolve();
        });
      locks.request(lock, { signal }, held).catch(reject);
    });

  /** Calls back when a tab has gone, unless the session ends before. */
  const whenGone = (id: string, { signal }: AbortController, then: () => void) => {
    locks
      .request(lifeOf(id), { signal }, () => {})
      .catch(() => {})
      .then(() => signal.aborted || then());
  };

  const fromLeader: ToTab = (channel, kind, payload) => {
    const entry = sockets.get(channel);
    if (kind === KIND.close) sockets.delete(channel);
    entry?.socket.receive(kind, payload);
    if (sockets.size === 0) endSoon();
  };

  /** Closes the sockets that the leader carried. Those that are still connecting wait for the next leader. */
  const loseLeader = (now: TabSession) => {
    for (const [channel, entry] of [...sockets]) {
      if (!entry.dialled) continue;
      const payload = closePayload('the leading tab is gone');
      now.leader?.port.post(channel, KIND.close, payload);
      if (entry.socket.readyState === CONNECTING) {
        // With a new channel number, late messages of the former leader are ignored.
        sockets.delete(channel);
        entry.channel = ++lastChannel;
        entry.dialled = false;
        sockets.set(entry.channel, entry);
      } else fromLeader(channel, KIND.close, payload);
    }
    delete now.leader;
  };

  const setLeader = (now: TabSession, leader: TabSession['leader'] & {}) => {
    loseLeader(now);
    now.leader = leader;
    for (const [channel, entry] of sockets) {
      entry.dialled = true;
      leader.port.dial(channel, entry.target);
    }
  };

  const onLeader = (now: TabSession, id: string) => {
    if (now.hub || id === now.leader?.id) return;
    setLeader(now, {
      id,
      port: {
        dial: (...message) => now.own.postMessage(message),
        post: (...message) => now.own.postMessage(message),
      },
    });
    whenGone(id, now.ending, () => {
      if (now.leader?.id !== id) return;
      loseLeader(now);
      // A new leader may exist already, if this one was gone before its message arrived.
      now.hall.postMessage(now.id);
    });
  };

  /** On the leader: connects a tab that seeks it. If no live tab has this id, the link is removed again shortly. */
  const onTab = (now: TabSession, hub: ConnectionHub, id: string) => {
    const link = now.links.get(id) ?? new BroadcastChannel(lifeOf(id));
    if (!now.links.has(id)) {
      now.links.set(id, link);
      const port = hub.attach((...message) => now.links.has(id) && link.postMessage(message));
      link.onmessage = ({ data }) => {
        const [channel, what, payload] = Array.isArray(data) ? data : [];
        if (typeof what === 'string') port.dial(channel, what);
        else if (ArrayBuffer.isView(payload as unknown)) port.post(channel, what, payload);
      };
      whenGone(id, now.ending, () =>
        setTimeout(() => {
          now.links.delete(id);
          link.close();
          port.leave();
        }, LAST_WORDS_MS),
      );
    }
    link.postMessage(now.id);
  };

  const lead = (now: TabSession) => {
    const hub = openHub(Real, options, endSoon);
    const port = hub.attach((...message) => queueMicrotask(() => fromLeader(...message)), true);
    setLeader(now, { id: now.id, port });
    now.hub = hub;
    now.hall.postMessage(WHO_IS_THERE);
  };

  const start = () => {
    const id = crypto.randomUUID();
    const [hall, own] = [new BroadcastChannel(name), new BroadcastChannel(lifeOf(id))];
    const ending = new AbortController();
    const now: TabSession = { id, ending, hall, own, links: new Map() };
    session = now;
    own.onmessage = ({ data }: MessageEvent<string | Parameters<ToTab>>) => {
      if (typeof data === 'string') onLeader(now, data);
      else if (Array.isArray(data) && ArrayBuffer.isView(data[2])) fromLeader(...data);
    };
    hall.onmessage = ({ data }) => {
      if (data === WHO_IS_THERE) hall.postMessage(id);
      else if (now.hub && typeof data === 'string') onTab(now, now.hub, data);
    };
    const { signal } = ending;
    document?.addEventListener('freeze', freeze, { signal });
    page.addEventListener?.('pagehide', (event) => event.persisted && freeze(), { signal });
    hold(lifeOf(id), ending)
      .then(() => {
        hall.postMessage(id);
        return hold(name, ending);
      })
      // Where locks are refused, such as in a sandboxed frame, each tab leads itself.
      .catch(() => {})
      .then(() => signal.aborted || lead(now));
  };

  const end = () => {
    if (!session) return;
    const { ending, hub, links, hall, own } = session;
    session = undefined;
    for (const link of links.values()) link.close();
    links.clear();
    hub?.close();
    hall.close();
    own.close();
    ending.abort();
  };

  /**
   * Ends the session after a delay: a tab that lost its socket will reconnect, and should stay the leader meanwhile.
   */
  const endSoon = () => {
    const timer = setTimeout(() => {
      if (sockets.size === 0 && !session?.hub?.busy) end();
    }, LINGER_MS);
    // A number in browsers and workers.
    (timer as { unref?(): void }).unref?.();
  };

  /** A frozen page must not lead. Its own sockets are closed too, because it could not respond on them. */
  const freeze = () => {
    frozen = true;
    const thaw = () => {
      if (!frozen) return;
      frozen = false;
      if (sockets.size > 0) start();
    };
    document?.addEventListener('resume', thaw, { once: true });
    page.addEventListener?.('pageshow', thaw, { once: true });
    if (session) loseLeader(session);
    end();
  };

  return {
    open(target: string): MuxSocket {
      const socket = new MuxSocket((kind, payload) => {
        if (kind === KIND.close) sockets.delete(entry.channel);
        session?.leader?.port.post(entry.channel, kind, payload);
        if (sockets.size === 0) endSoon();
      }, options);
      const leader = session?.leader;
      const entry: Entry = { channel: ++lastChannel, socket, target, dialled: leader !== undefined };
      sockets.set(entry.channel, entry);
      if (leader) leader.port.dial(entry.channel, target);
      else if (!session && !frozen) start();
      return socket;
    },
  };
}
