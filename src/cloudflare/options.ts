/** The options of a room, and what its callbacks get. */
import { readOptions } from '../base/read-options.js';
import type { Cluster } from '../cluster/cluster.js';
import type { Member } from '../cluster/events.js';
import type { RequestHandler } from '../cluster/messaging/responder.js';
import type { AuthorizeInput } from '../gateway/admission.js';
import type { OnPublishOf } from '../gateway/clients/options.js';
import type { GatewayEvents } from '../gateway/events.js';
import type { Exposed } from '../gateway/exposure.js';
import type { Gateway, GatewayInput } from '../gateway/gateway.js';
import type { LoginOf } from '../gateway/login-session.js';
import { GATEWAY_OPTION_KINDS } from '../gateway/option-kinds.js';
import type { RequestType, StreamType } from '../messages/message.js';
import type { Channels } from '../modules/channel/index.js';
import type { Store } from '../modules/store/store.js';
import type { Streams } from '../modules/streams/index.js';
import type { StreamHandler } from '../modules/streams/producer.js';

/** What a room creates at each wake, and closes at the next sleep. */
export interface RoomModules {
  /** The room's member, which joins no other. Its signal `closed` aborts at the sleep. */
  readonly cluster: Cluster;
  readonly channels: Channels;
  readonly streams: Streams;
  /** Saved in the object's storage. A write resolves once it is saved. */
  readonly store: Store;
}

/** The gateway of a room. A sleep or a wake emits no event. */
export interface RoomGateway<Login = unknown> extends Pick<Gateway, 'disconnect'> {
  /** As in `createGateway`. The events about a browser that has gone during a sleep have no `session`. */
  on<K extends keyof GatewayEvents>(
    event: K,
    handler: (event: GatewayEvents[K] & (K extends 'connected' | 'subscribed' ? Login : Partial<Login>)) => unknown,
  ): () => void;
}

/** The parts of a room that know the type of `from.session`. In a call from the room itself, it is absent. */
export interface RoomHandlers<Login = unknown> {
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
  readonly gateway: RoomGateway<Login>;
}

/** The options of `defineRoom`: those of `createGateway` without `url`, `listen` and `channels`, and these. */
export interface RoomOptions<
  Parts = RoomModules,
  Entry extends Exposed = Exposed,
  Check = AuthorizeInput,
  Row = unknown,
> extends Omit<GatewayInput<Check, Row>, 'url' | 'listen' | 'channels' | 'onPublish'> {
  /** Lists what browsers may use, as in `createGateway`. Default: nothing. */
  expose?: (readonly Exposed[] & readonly Entry[]) | '*';
  /** As in `createGateway`, but `data` has the types of the messages in `expose`, and `type` narrows it. */
  onPublish?: OnPublishOf<Entry, LoginOf<Check>>;
  /** The room sleeps after this time without a call, a message or a write. Default: 60,000 ms. */
  sleepAfterMs?: number;
  /**
   * Adds the room's handlers. It runs at every wake, before any browser is served. Keep it short: after about 5 s the
   * request that woke the room fails, and after 30 s the wake. Stop your timers when `cluster.closed` aborts.
   */
  setup?: (room: RoomHandlers<LoginOf<Check>> & Parts) => unknown;
}

const { url: _url, listen: _listen, channels: _channels, ...GATEWAY_KINDS } = GATEWAY_OPTION_KINDS;
/** The gateway's share of an isolate's 128 MB. Source: guess. */
const MEMORY_BYTES_MAX = 32 * 1024 * 1024;
const KINDS = { ...GATEWAY_KINDS, sleepAfterMs: 'positive', setup: 'function' } as const;

/** Checks the options, and applies the defaults. @throws GossipError `ERR_OPTION` */
export function readRoomOptions<Parts>(given: RoomOptions<Parts>) {
  const { setup, sleepAfterMs = 60_000, expose = [], ...gateway } = readOptions(given, KINDS);
  return { setup, sleepAfterMs, gateway: { memoryBytesMax: MEMORY_BYTES_MAX, ...gateway, expose } as GatewayInput };
}
