/** The options and the result of `startServer`. */
/// <reference lib="esnext.disposable" preserve="true" />
import type { WithPartialLogger } from '../base/logger.js';
import type {
  AuthorizeInput,
  Exposed,
  Gateway,
  GatewayInput,
  GatewayOptions,
  LoginOf,
  OnPublishOf,
} from '../gateway/gateway.js';
import type { Cluster, Member, RequestHandler, RequestType } from '../index.js';
import type { Channels, ChannelsOptions } from '../modules/channel/index.js';
import type { Schedule, ScheduledRun, ScheduleOptions } from '../modules/schedule/index.js';
import type { StreamHandler, Streams, StreamType } from '../modules/streams/index.js';
import type { BunWebSocketHandlers } from '../transport/websocket/bun.js';
import type { LeaderRun, WhileLeaderOptions } from './jobs.js';
import type { Loose, StartClusterOptions } from './start-cluster.node.js';

/**
 * The options of {@link startServer}: those of `startCluster`, `createGateway` and `createChannels`, and these.
 * To type `from.session` in an object of this type, write `StartServerOptions<Exposed, typeof authorize>`.
 */
export interface StartServerOptions<Entry extends Exposed = Exposed, Check = AuthorizeInput, Row = unknown>
  extends WithPartialLogger<StartClusterOptions>,
    Loose<Omit<GatewayInput<Check, Row>, 'listen' | 'channels' | 'limits' | 'onPublish'>>,
    Loose<ChannelsOptions> {
  /** The URL path at which browsers connect. The probes `live` and `ready` are below it. Default: `/gossip`. */
  path?: string | undefined;
  /** Lists what browsers may use, as in `createGateway`. Default: nothing. */
  expose?: (readonly Exposed[] & readonly Entry[]) | '*' | undefined;
  /** As in `createGateway`, but `data` has the types of the messages in `expose`, and `type` narrows it. */
  onPublish?: OnPublishOf<Entry, LoginOf<Check>> | undefined;
  /** The URL that appears in the addresses of leaves. Nobody connects to it. Default: a placeholder. */
  url?: string | undefined;
  /** The option `limits` of `createGateway`. Here `limits` is the cluster's. */
  connectionLimits?: GatewayOptions['limits'] | undefined;
  /**
   * The number of servers that run jobs. `cron` and `whileLeader` first start when that many run. They require it with
   * seeds, with a fixed port, in a worker of `node:cluster`, and under `NODE_ENV=production`. More than 1 needs seeds or a
   * fixed port. A backend ignores it and `autoRecover`. Default: `ISOGOSSIP_REPLICAS`.
   */
  replicas?: number | undefined;
  /** The option of automatic voters with this name, for `cron` and `whileLeader`. Default: `false`. */
  autoRecover?: boolean | undefined;
  /**
   * The option of `createLocks` with this name, for `cron` and `whileLeader`. With a higher value, a leader survives
   * longer pauses and outages, and a crashed one is replaced later. A hot reload does not change it. Default: 15,000.
   */
  sessionTtlMs?: number | undefined;
}

/** The subset of a `node:http` or `node:https` server that is needed. */
export interface HttpServerLike {
  address(): unknown;
  listen(): unknown;
  emit(event: string, ...values: unknown[]): boolean;
}

/** The parts of a {@link Server} that know the type of `from.session`. In a call from elsewhere, it is absent. */
export interface LoginHandlers<Login> {
  readonly cluster: {
    handle<Q, A, QInput = Q, AInput = A>(
      request: RequestType<Q, A, QInput, AInput>,
      handler: RequestHandler<Q, NoInfer<AInput>, Member & Partial<Login>>,
    ): () => void;
  };
  readonly streams: {
    handle<Q, A, QInput = Q, AInput = A>(
      stream: StreamType<Q, A, QInput, AInput>,
      handler: StreamHandler<Q, NoInfer<AInput>, Member & Partial<Login>>,
    ): () => void;
  };
  readonly gateway: Gateway<Login>;
}

/** A {@link Server} whose `authorize` may return a session. */
export type ServerWith<Login> = (unknown extends Login ? unknown : LoginHandlers<Login>) & Server;

/** A running server. Created by {@link startServer}. Its functions need no `this`. */
export interface Server extends AsyncDisposable {
  /** The member. Pass it to `createStore`, `createRing` and other modules. */
  readonly cluster: Cluster;
  /** The channels that browsers use. */
  readonly channels: Channels;
  /** Streamed responses. Browsers may open those in `expose`. */
  readonly streams: Streams;
  /** The gateway. A hot reload replaces it. */
  readonly gateway: Gateway;
  /**
   * Serves browsers, other members and health probes on a server of `node:http` or `node:https`, or of
   * `node:http2` with `allowHTTP1`, which need not listen yet. Its own `upgrade` listeners see a browser's request
   * first, and refuse it with any status but 101, 400 or 404. They never see members. All other paths work as before.
   * When it stops listening, its browsers move away. After `close()`, only the probes stay ours.
   */
  attach(httpServer: HttpServerLike): void;
  /**
   * The request handler for `Bun.serve` and `Deno.serve`. It responds with 404 to paths that are not its
   * own, so a router can mount it. Deno cannot limit what these WebSockets hold, so use `attach` for a
   * public server there. On Node it serves only the health probes.
   * @param context - the second argument that the runtime passes to its handler. Bun requires it.
   */
  fetch(request: Request, context?: unknown): Response;
  /** The `websocket` option of `Bun.serve`. It ignores sockets that `fetch` did not create. */
  readonly websocket: BunWebSocketHandlers;
  /**
   * Runs a function on a cron schedule, on one replica at each firing. Call it on every replica. The
   * arguments are those of `once` in `isogossip/schedule`.
   * @returns the schedule. Awaiting it is optional: a failure is also logged.
   * @throws GossipError synchronously: `ERR_OPTION` for an invalid argument, or if other replicas may exist and
   *   neither `replicas` nor a backend is set; `ERR_CLOSED`.
   */
  cron(
    name: string,
    expression: string,
    run: (run: ScheduledRun) => unknown,
    options?: ScheduleOptions,
  ): Promise<Schedule>;
  /**
   * Calls a function on one replica. When that replica leaves, or loses the majority or the backend, the
   * function's signal aborts, and another replica calls it. A function that returns stays the leader. One that throws
   * is logged, and called again on any replica. Call this on every replica.
   * @param name - 1 to 64 characters.
   * @throws GossipError the same errors as {@link cron}.
   */
  whileLeader(name: string, run: (run: LeaderRun) => unknown, options?: WhileLeaderOptions): void;
  /**
   * Moves browsers to other replicas, finishes running work and leaves the cluster, as `cluster.leave()`
   * does. If replicas connect on your HTTP port, it is best to stop that server afterwards. Idempotent.
   * Streams may run for most of the timeout, 19.5 s by default. Their handlers then get 2.5 s to save.
   */
  close(options?: { timeoutMs?: number }): Promise<void>;
}
