/**
 * Gateways. A gateway lets leaves, such as browser tabs, join the cluster through a full member.
 * It accepts their WebSockets through a listener or from your own server.
 */

import type { Cluster } from '../cluster/cluster.js';
import { errorMessage, GossipError } from '../errors.js';
import { GatewayRules } from '../protocol/leaf/gateway-rules.js';
import type { Machine } from '../protocol/machine.js';
import { Core } from '../protocol/member.js';
import { type Kinds, readOptions } from '../read-options.js';
import { warnOfBlockedPort } from '../transport/blocked-ports.js';
import { createDeadline } from '../transport/deadline.js';
import { acceptMux, MUX_PROTOCOL } from '../transport/mux.js';
import { advertisedAt } from '../transport/url-address.js';
import type { AcceptedInfo, WebSocketListenFunction } from '../transport/websocket.js';
import { CLOSE, refuseSocket, type WebSocketLike } from '../transport/websocket-connection.js';
import { checkUrl, type WebSocketListening } from '../transport/websocket-links.js';
import type { WebSocketAcceptor } from '../transport/websocket-pushed.js';
import { type AcceptedRequest, readRequest, UNREADABLE_REQUEST } from '../transport/websocket-request.js';
import type { NativeEnv } from '../wire/env.js';
import { ALL_PACKETS } from '../wire/native/gateway-packets.js';
import { encodeOpenFrame } from '../wire/native/open-frame.js';
import {
  type Authorize,
  allowsOrigin,
  checkPolicy,
  LEAF_LIMITS,
  type LeafLimits,
  type LeafPolicy,
  type Origins,
  readLeafLimits,
  readOrigins,
} from './admission.js';
import { type GatewayShell, LeafSession } from './leaf-session.js';

export type { WebSocketAcceptor } from '../transport/websocket-pushed.js';
export type { Admission, Authorize, LeafLimits, LeafMessage, LeafPolicy, LeafRequest, Verdict } from './admission.js';
export { LEAF_LIMITS } from './admission.js';

/** Options of {@link createGateway}. */
export interface GatewayOptions {
  /**
   * The URL that leaves connect to. Behind a load balancer, use its URL. Default: the listener's
   * URL.
   */
  url?: string;
  /**
   * Accepts connections, such as `webSocketListener({ bind })`. Without it, pass your own server's
   * sockets to `accept`.
   */
  listen?: WebSocketListenFunction;
  /**
   * Admits or rejects each leaf. Default: admits every browser tab of an allowed origin, and every
   * other program.
   */
  authorize?: Authorize;
  /** The origins whose pages may connect, or `*` for all. Default: only the gateway's own host. */
  origins?: readonly string[] | '*';
  /** Limits for each leaf. They override those in {@link LEAF_LIMITS}. */
  limits?: Partial<LeafLimits>;
  /**
   * Restricts the messages that leaves may send and the members they see. Default: no restrictions.
   */
  policy?: LeafPolicy;
  /** The maximum number of connected leaves, including those not admitted yet. Default: 20,000. */
  leavesMax?: number;
  /**
   * Interval between pings. A leaf that is gone is declared dead within twice this time. Default:
   * 5,000 ms.
   */
  pingIntervalMs?: number;
  /**
   * A leaf that reconnects within this time receives the messages it missed; 0 disables that.
   * Default and maximum: 60,000 ms, which is how long members keep broadcasts.
   */
  resumeMs?: number;
  /** Interval at which membership updates are sent to leaves. Default: 100 ms. */
  batchMs?: number;
}

/** A running gateway. It can be passed to `bunWebSockets` and `hibernatingWebSockets`. */
export interface Gateway extends WebSocketAcceptor, AsyncDisposable {
  /** The URL that leaves connect to. */
  readonly url: string;
  /**
   * The number of leaves. A disconnected leaf counts until it is declared dead or connects to
   * another gateway.
   */
  readonly leaves: number;
  /**
   * Takes over a WebSocket that your server accepted. Never throws. If the client offers the
   * subprotocol `isogossip.mux`, select it, so that tabs with `sharedTabs()` share the connection.
   * @param info - the socket's HTTP request. Without its headers the origin cannot be checked, and
   *   `authorize` sees no cookies. If `origins` is an array, the socket is then rejected.
   */
  accept(socket: WebSocketLike, info?: AcceptedInfo | Request): void;
  /**
   * Hands its leaves over to other gateways, then closes. Idempotent. `cluster.leave()` does this
   * too.
   */
  close(): Promise<void>;
}

/** How long leaves have to go to another gateway when this one closes. Source: guess, several times what that takes. */
const HAND_OVER_MS = 5000;
/** After that, how long those that are still here have to end their connection. Source: as the transports' flush. */
const CLOSE_MS = 1000;
const CHECK_MS = 1000;

/** The largest `resumeMs`. Source: members keep broadcasts for so long. */
const RESUME_MAX_MS = 60_000;

const KINDS: Kinds<GatewayOptions> = {
  url: 'address',
  listen: 'function',
  authorize: 'function',
  origins: 'any',
  limits: 'object',
  policy: 'object',
  leavesMax: 'positive',
  pingIntervalMs: 'positive',
  batchMs: 'positive',
  resumeMs: 'number',
};

/**
 * Starts a gateway on a full member. If it fails, nothing is left open.
 * @throws GossipError `ERR_OPTION` if neither `url` nor `listen` is given, or if the member is a
 *   leaf or already a gateway; `ERR_CLOSED` if the member is closed; any error from `listen`.
 * @example
 * ```ts
 * import { createGateway } from 'isogossip/gateway';
 * import { webSocketListener } from 'isogossip/transport/websocket-listener';
 *
 * // Pass authorize before you make this reachable from other hosts.
 * const gateway = await createGateway(cluster, { listen: webSocketListener({ bind: '127.0.0.1:0', path: '/gossip' }) });
 * console.log(gateway.url); // leaves pass this to webSocketTransport({ gateways })
 * ```
 */
export async function createGateway(cluster: Cluster, given: GatewayOptions = {}): Promise<Gateway> {
  const options = readOptions(given, KINDS);
  const { core, options: own } = cluster.shell;
  const { closed } = cluster;
  const {
    leavesMax = 20_000,
    pingIntervalMs = 5000,
    batchMs = 100,
    resumeMs = RESUME_MAX_MS,
    policy = {},
    authorize,
  } = options;
  if (!(resumeMs >= 0 && resumeMs <= RESUME_MAX_MS)) {
    throw new GossipError('ERR_OPTION', `option resumeMs is ${resumeMs}; it must be from 0 to ${RESUME_MAX_MS}`);
  }
  checkPolicy(policy);
  const leafLimits = readLeafLimits(options.limits);
  const origins = readOrigins(options.origins);
  if (options.url !== undefined) checkUrl(options.url);
  checkMember(core, closed);
  if (options.url === undefined && !options.listen) {
    throw new GossipError('ERR_OPTION', 'createGateway needs option url (which leaves connect to) or listen (webSocketListener())');
  }
  let rules: GatewayRules | undefined;
  const sessions = new Map<number, LeafSession>();
  let lastSession = 0;
  let onEmpty = () => {};
  const empty = () =>
    new Promise<void>((resolve) => {
      onEmpty = resolve;
      if (sessions.size === 0) resolve();
    });
  let leaving: Promise<void> | undefined;
  // Toward leaves nothing is sealed: TLS does that, and they have no key.
  const env: NativeEnv = {
    codec: own.codec,
    compressBytesMin: Number.POSITIVE_INFINITY,
    limits: own.limits,
    packets: ALL_PACKETS,
  };
  const shell: GatewayShell = {
    id: cluster.id,
    env,
    clock: own.clock,
    limits: { ...LEAF_LIMITS, ...leafLimits },
    policy,
    authorize,
    encode: (packet) => encodeOpenFrame(packet, env) as Uint8Array<ArrayBuffer>,
    event: (event) => cluster.shell.input({ type: 'leaf', event }),
    member: (id) => cluster.member(id),
    drop: (name, detail) => cluster.shell.drop(name, detail),
    ended({ number }) {
      sessions.delete(number);
      if (sessions.size === 0) onEmpty();
    },
  };

  const { limits } = own;
  const count = (name: string, detail = '') => cluster.shell.drop(`leaf.${name}`, detail);
  // Each session enforces its own queue limit, which `authorize` may raise.
  const sendQueueBytesMax = Math.max(shell.limits.queueBytesMax, limits.sendQueueBytesMax);
  const muxOptions = { limits: { ...limits, sendQueueBytesMax }, count };

  const admit = (socket: WebSocketLike, request: AcceptedRequest) => {
    if (!rules || core.leaves.host !== rules || leaving || closed.aborted) {
      cluster.shell.drop('leavesRefused', 'the gateway is not open');
      refuseSocket(socket, CLOSE.going, 'the gateway is not open');
    } else if (sessions.size >= leavesMax) {
      cluster.shell.drop('leavesOverLimit', `leavesMax, ${leavesMax}, are here`);
      refuseSocket(socket, CLOSE.full, 'no room');
    } else {
      const session = new LeafSession(++lastSession, socket, request, shell);
      sessions.set(session.number, session);
    }
  };

  const accept: Gateway['accept'] = (socket, info = {}) => {
    const request = readRequest(info);
    const problem = originProblem(origins, request, request !== undefined && info.headers != null);
    if (!request || problem) {
      cluster.shell.drop('foreignOrigins', problem);
      refuseSocket(socket, CLOSE.refused, problem);
    } else if (isShared(socket, request)) {
      acceptMux(socket, (one) => admit(one, request), muxOptions);
    } else {
      admit(socket, request);
    }
  };

  const moved = (now: string) => {
    config.url = now;
  };
  const listening = await options.listen?.({
    limits: { ...limits, connectionsMax: leavesMax },
    count,
    warn: (message) => cluster.logger.warn(message),
    accept,
    allowsOrigin: (origin, host) => allowsOrigin(origins, origin, host),
    tellsPages: true,
    ...(options.url === undefined ? { moved } : advertisedAt(options.url)),
  });
  try {
    // Meanwhile the member may have been closed, or another call may have made it a gateway.
    checkMember(core, closed);
  } catch (error) {
    await listening?.close();
    throw error;
  }
  const config = { url: options.url ?? (listening as WebSocketListening).url, pingIntervalMs, batchMs, resumeMs };
  warnOfBlockedPort(config.url, cluster.logger);
  const host = new GatewayRules(core, config);
  core.leaves.host = rules = host;
  const tick = setInterval(() => {
    const nowMs = performance.now();
    for (const session of sessions.values()) session.check(nowMs);
  }, CHECK_MS);
  (tick as { unref?(): void }).unref?.();
  // The rules have set a timer in the core, and the shell learns of it with the next input.
  cluster.shell.input({ type: 'tick' });

  let stopped: Promise<void> | undefined;
  const stop = (politely: boolean) => {
    stopped ??= (async () => {
      const patience = createDeadline(politely ? CLOSE_MS : 0, 'leaves did not go');
      await patience.race(empty()).catch(() => {});
      patience.done();
      clearInterval(tick);
      for (const session of sessions.values()) session.connection.destroy('the gateway was closed');
      await listening?.close();
    })();
    return stopped;
  };
  const handOver = () => {
    leaving ??= (async () => {
      cluster.shell.input({ type: 'leaf', event: { kind: 'hand-over' } });
      const patience = createDeadline(HAND_OVER_MS, 'leaves did not go');
      await patience.race(empty()).catch(() => {});
      patience.done();
    })();
    return sessions.size > 0 ? leaving : undefined;
  };
  const detach = cluster.shell.extend({
    drain: handOver,
    perform(effect) {
      if (effect.type === 'leaf-send' && effect.packet.type === 'taken') {
        sessions.get(effect.sessions[0] as number)?.confirm(effect.packet);
      } else if (effect.type === 'leaf-send') {
        let frame: Uint8Array<ArrayBuffer>;
        try {
          frame = shell.encode(effect.packet);
        } catch (error) {
          cluster.shell.drop('packetsNotEncoded', `for a leaf: ${errorMessage(error)}`);
          return;
        }
        for (const session of effect.sessions) sessions.get(session)?.send(frame);
      } else if (effect.type === 'leaf-close') {
        sessions.get(effect.session)?.close(effect.why, effect.reason);
      }
    },
    stop,
  });
  const close = async () => {
    if (!closed.aborted) await handOver();
    if (core.leaves.host === host) {
      cluster.shell.input({ type: 'leaf', event: { kind: 'close' } });
      core.leaves.host = undefined;
    }
    // A closing member still waits for `stop`.
    if (!closed.aborted) detach();
    return stop(true);
  };
  return {
    get url() {
      return config.url;
    },
    get leaves() {
      return host.rows().length;
    },
    accept,
    close,
    [Symbol.asyncDispose]: close,
  };
}

/** Returns why a request fails the origin check, or an empty string if it passes. */
function originProblem(origins: Origins, request: AcceptedRequest | undefined, hasHeaders: boolean): string {
  if (!request) return UNREADABLE_REQUEST;
  if (!hasHeaders && Array.isArray(origins)) return 'option origins needs the request headers; pass them to accept()';
  const { origin, host } = request;
  if (origin === undefined || allowsOrigin(origins, origin, host)) return '';
  return `${origin} is not in the gateway's option origins`;
}

/**
 * Whether a socket carries the channels of shared tabs. The sockets of workerd do not know which
 * subprotocol the response named. The offer decides then: a tab disconnects if it was not chosen.
 */
function isShared({ protocol }: WebSocketLike, { headers }: AcceptedRequest): boolean {
  const protocols = protocol || (headers.get('sec-websocket-protocol') ?? '');
  return protocols.split(',').some((one) => one.trim() === MUX_PROTOCOL);
}

/** @throws GossipError when a member cannot become a gateway. */
function checkMember(core: Machine, closed: AbortSignal): asserts core is Core {
  if (!(core instanceof Core)) throw new GossipError('ERR_OPTION', 'a leaf cannot be a gateway');
  if (core.leaves.host) throw new GossipError('ERR_OPTION', 'the member is a gateway already');
  if (closed.aborted) throw new GossipError('ERR_CLOSED', 'this member is closed');
}
