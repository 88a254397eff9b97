/**
 * `isogossip/react`: hooks for clients and leaves. It imports only types from the rest of the package,
 * so a page contains just the code that it uses. Rendering never connects; effects do.
 */
'use client';

import {
  createContext,
  createElement,
  type ReactElement,
  type ReactNode,
  useCallback,
  useContext,
  useEffect,
  useInsertionEffect,
  useMemo,
  useRef,
  useSyncExternalStore,
} from 'react';
import type { Client, ClientStatus, GossipError, MessageType, Publication } from '../../client/index.js';
import type { Cluster, ClusterStatus, Codec, Member, MemberState, Message } from '../../index.js';
import type { Channels } from '../../modules/channel/index.js';
import type { Store } from '../../modules/store/store.js';
import { type ChannelState, type Login, SharedChannels, SUBSCRIBING, type Visit } from './channels.js';

export type { ChannelState } from './channels.js';

/** The props of {@link GossipProvider}. Pass `client` or `cluster`. While both are `undefined`, hooks wait. */
export interface GossipProviderProps {
  /** The result of `connect` from `isogossip/client`. */
  client?: Client | undefined;
  /** A leaf: a member that connects through a gateway. */
  cluster?: Cluster | undefined;
  /** The result of `createChannels(cluster)`, if the leaf uses channels. */
  channels?: Channels | undefined;
  /** The components that may use the hooks. */
  children?: ReactNode;
}

/** The result of {@link useStatus}. */
export interface ConnectionState {
  readonly status: Exclude<ClientStatus, 'idle'> | ClusterStatus;
  /** Why a client is not connected, or why a leaf was refused. */
  readonly error: GossipError | undefined;
  /**
   * The scope that `authorize` returned at the last admission. It stays during a reconnect and a refusal.
   * Use it as a channel's name: the hooks wait while it is `undefined`.
   */
  readonly scope: string | undefined;
}

/** The result of {@link useChannel}. Its functions stay the same until the channel or the client changes. */
export interface ChannelHandle extends ChannelState {
  /**
   * Sends a message to all other subscribers, but not to the hooks of this provider unless a snapshot is loading.
   * It waits for the subscription, rejects if that fails, and resolves when the gateway has confirmed the message.
   */
  publish<T, Input = T>(message: MessageType<T, Input>, data: Input): Promise<void>;
  /**
   * Subscribes again if the channel is `closed`, as also happens after each reconnect. A client that is not
   * connected connects at once. To change the user of a connected client, call `client.reconnect()`.
   */
  retry(): void;
}

interface Provided {
  readonly client: Client | undefined;
  readonly cluster: Cluster | undefined;
  readonly shared: SharedChannels | undefined;
}

const Context = /* @__PURE__ */ createContext<Provided | undefined>(undefined);
/** The key of the codec in a client and in `Channels`. */
const CODEC = /* @__PURE__ */ Symbol.for('isogossip.codec');
/** The key of the function that returns a client's current login. */
const LOGIN = /* @__PURE__ */ Symbol.for('isogossip.login');
/** The key of the function that keeps a waiting message from a client's next login. */
const GUARD = /* @__PURE__ */ Symbol.for('isogossip.guard');
const NO_MEMBERS: readonly Member[] = /* @__PURE__ */ Object.freeze([]);
const nothing = (): undefined => undefined;

/**
 * Gives the hooks a client or a leaf. Create it outside of components; the provider never closes it.
 * Components that use the same channel share one subscription, which ends when the last one unmounts.
 * @example
 * ```ts
 * import { connect } from 'isogossip/client';
 * import { GossipProvider } from 'isogossip/react';
 *
 * const client = connect('/gossip');
 * export const Root = ({ children }: React.PropsWithChildren) => (
 *   <GossipProvider client={client}>{children}</GossipProvider>
 * );
 * ```
 */
export function GossipProvider({ client, cluster, channels, children }: GossipProviderProps): ReactElement {
  const value = useMemo(() => provide({ client, cluster, channels }), [client, cluster, channels]);
  return createElement(Context.Provider, { value }, children);
}

function provide({ client, cluster, channels }: GossipProviderProps): Provided {
  if (client && cluster) throw new TypeError('pass either client or cluster to <GossipProvider>, not both');
  if (!client && !cluster) return { client, cluster, shared: undefined };
  if (typeof (client ? client.subscribe : cluster?.members) !== 'function') {
    throw new TypeError('<GossipProvider> needs client={connect(options)} or cluster={await createCluster(options)}');
  }
  const source = client ?? channels;
  const shared = new SharedChannels({
    codec: (source as Record<symbol, Codec> | undefined)?.[CODEC],
    login: (client as Record<symbol, () => Login> | undefined)?.[LOGIN],
    guard: (client as Record<symbol, () => (hasLoginEnded: boolean) => void> | undefined)?.[GUARD],
    async subscribe(name, options) {
      if (source) return source.subscribe(name, options);
      throw new TypeError('a leaf needs <GossipProvider channels={createChannels(cluster)}>');
    },
    onStatus: (handler) => client?.on('status', handler) ?? onLeafStatus(cluster, handler),
  });
  return { client, cluster, shared };
}

/** Calls `handler` for each new status or refusal, as a client's `status` event does. */
function onLeafStatus(cluster: Cluster | undefined, handler: (event: { status: string }) => void): () => void {
  if (!cluster) return nothing;
  let { refusal } = cluster;
  const stopStatus = cluster.on('status', handler);
  const stopChange = cluster.on('change', () => {
    if (refusal !== cluster.refusal) handler(cluster);
    refusal = cluster.refusal;
  });
  return () => {
    stopStatus();
    stopChange();
  };
}

function useProvided(): Provided {
  const provided = useContext(Context);
  if (!provided) throw new TypeError('the hooks of isogossip/react must be used inside <GossipProvider>');
  return provided;
}

/** Adds a handler, unless its source is closed. @returns a function that removes it. */
function unlessClosed(add: () => (() => void) | undefined): () => void {
  try {
    return add() ?? nothing;
  } catch (error) {
    if ((error as GossipError).code === 'ERR_CLOSED') return nothing;
    throw error;
  }
}

/** Clients that `retry()` is connecting. To start again each time would keep a slow login from finishing. */
const retrying = /* @__PURE__ */ new WeakSet<Client>();

function connectNow(client: Client): void {
  // A hand-written client may lack the method.
  if (client.status === 'connected' || retrying.has(client) || !client.reconnect) return;
  retrying.add(client);
  // `useStatus` shows a failure.
  const done = () => retrying.delete(client);
  client.reconnect().then(done, done);
}

/** Keeps the value of the last committed render. */
function useLatest<T>(value: T): { readonly current: T } {
  const latest = useRef(value);
  useInsertionEffect(() => {
    latest.current = value;
  });
  return latest;
}

function useVisit(shared: SharedChannels | undefined, name: string | undefined): Visit {
  // biome-ignore lint/correctness/useExhaustiveDependencies: another channel starts without a gap.
  return useMemo(() => ({ holds: 0 }), [shared, name]);
}

/** Holds a channel open, and renders again when the result of `read` changes. */
function useShared<T>(
  shared: SharedChannels | undefined,
  name: string | undefined,
  read: () => T,
  initial: T,
  visit?: Visit,
): T {
  const subscribe = useCallback(
    (notify: () => void) => {
      if (!shared || name === undefined) return nothing;
      const { channel, release } = shared.hold(name, visit);
      channel.watchers.add(notify);
      return () => {
        channel.watchers.delete(notify);
        release();
      };
    },
    [shared, name, visit],
  );
  return useSyncExternalStore(subscribe, read, () => initial);
}

/**
 * Connects, and returns the status and scope of the client or leaf. It is `connecting` during server rendering.
 * @example
 * ```ts
 * import { useStatus } from 'isogossip/react';
 *
 * export function Banner() {
 *   const { status } = useStatus();
 *   return status === 'connected' ? null : <p>{status}</p>;
 * }
 * ```
 */
export function useStatus(): ConnectionState {
  const { client, cluster } = useProvided();
  const subscribe = useCallback(
    (notify: () => void) => {
      // A failed first attempt sets the error without changing the status.
      if (client?.status === 'idle' || client?.status === 'connecting') client.whenReady().catch(notify);
      return client?.on('status', notify) ?? onLeafStatus(cluster, notify);
    },
    [client, cluster],
  );
  const readStatus = () => {
    const now = (client ?? cluster)?.status ?? 'idle';
    return now === 'idle' ? 'connecting' : now;
  };
  const status = useSyncExternalStore(subscribe, readStatus, () => 'connecting' as const);
  const error = useSyncExternalStore(subscribe, () => client?.error ?? cluster?.refusal, nothing);
  const scope = useSyncExternalStore(subscribe, () => (client ?? cluster?.self)?.scope, nothing);
  return useMemo(() => ({ status, error, scope }), [status, error, scope]);
}

/**
 * Subscribes to a channel while the component is mounted. Messages and presence cause no render.
 * @param name - `undefined` subscribes to nothing.
 * @example
 * ```ts
 * import { useChannel } from 'isogossip/react';
 *
 * const wave = defineMessage<string>('wave');
 * export function Wave() {
 *   const { publish, error } = useChannel('room:42');
 *   return <button onClick={() => publish(wave, 'hello')}>{error ? 'Not available' : 'Wave'}</button>;
 * }
 * ```
 */
export function useChannel(name: string | undefined): ChannelHandle {
  const { client, shared } = useProvided();
  const visit = useVisit(shared, name);
  const read = () => visit.away ?? shared?.find(name)?.state ?? SUBSCRIBING;
  const state = useShared(shared, name, read, SUBSCRIBING, visit);
  const actions = useMemo<Omit<ChannelHandle, keyof ChannelState>>(
    () => ({
      publish(message, data) {
        if (!shared || name === undefined) {
          return Promise.reject(new TypeError('publish() needs a channel name, and a provider with a client or leaf'));
        }
        const { channel, release } = shared.hold(name);
        const published = channel.publish(message, data);
        published.then(release, release);
        return published;
      },
      retry() {
        if (client) connectNow(client);
        shared?.find(name)?.retry();
      },
    }),
    [client, shared, name],
  );
  return useMemo(() => ({ ...state, ...actions }), [state, actions]);
}

/**
 * Calls the latest `handler` for each message of a type in a channel. It never causes a render.
 * @example
 * ```ts
 * import { useMessage } from 'isogossip/react';
 * import { useState } from 'react';
 *
 * const price = defineMessage<number>('price');
 * export function Price() {
 *   const [latest, setLatest] = useState<number>();
 *   useMessage('prices', price, ({ data }) => setLatest(data));
 *   return <output>{latest}</output>;
 * }
 * ```
 */
export function useMessage<T>(
  channel: string | undefined,
  message: MessageType<T>,
  handler: (message: Publication<T>) => unknown,
): void;
/**
 * Calls the latest `handler` for each broadcast or direct message of a type at a leaf, or for each message of
 * `sendToUser` at a client. There it gets a `Publication`, whose `from` has only `id` and `user`.
 */
export function useMessage<T>(message: MessageType<T>, handler: (message: Message<T>) => unknown): void;
/** The same, for a client's handler that names its parameter's type. */
export function useMessage<T>(message: MessageType<T>, handler: (message: Publication<T>) => unknown): void;
export function useMessage(...args: unknown[]): void {
  const inChannel = args.length > 2;
  const [name, message, handler] = (inChannel ? args : [undefined, ...args]) as [
    string | undefined,
    MessageType<unknown>,
    (message: unknown) => unknown,
  ];
  const { client, cluster, shared } = useProvided();
  const latest = useLatest({ message, handler });
  const visit = useVisit(shared, name);
  // The definition may be a new object in each render.
  const key = message.name ?? message.type;
  // biome-ignore lint/correctness/useExhaustiveDependencies: `key` stands for the definition.
  useEffect(() => {
    const call = (received: unknown) => latest.current.handler(received);
    if (!inChannel && client) return unlessClosed(() => client.on(latest.current.message, call));
    if (!inChannel) return cluster?.on(latest.current.message, call);
    if (!shared || name === undefined) return;
    const { channel, release } = shared.hold(name, visit);
    const { message: type } = latest.current;
    const stop = channel.listen((subscription) => subscription.on(type, call));
    return () => {
      stop();
      release();
    };
  }, [client, cluster, shared, inChannel, name, key, latest, visit]);
}

/**
 * Calls the latest `handler` with the result of the gateway's option `snapshot`: after the component has mounted,
 * and after each gap. `useMessage` then gets every message that the snapshot may lack. It never causes a render.
 * @example
 * ```ts
 * import { useMessage, useSnapshot } from 'isogossip/react';
 * import { useState } from 'react';
 *
 * const price = defineMessage<number>('price');
 * export function Price() {
 *   const [latest, setLatest] = useState<number>();
 *   useSnapshot<number>('prices', setLatest);
 *   useMessage('prices', price, ({ data }) => setLatest(data));
 *   return <output>{latest}</output>;
 * }
 * ```
 */
export function useSnapshot<T = unknown>(name: string | undefined, handler: (snapshot: T) => unknown): void {
  const { shared } = useProvided();
  const latest = useLatest(handler);
  useEffect(() => {
    if (!shared || name === undefined) return;
    const { channel, release } = shared.hold(name);
    const stop = channel.listen((subscription) =>
      subscription.on('snapshot', (snapshot: T) => latest.current(snapshot)),
    );
    return () => {
      stop();
      release();
    };
  }, [shared, name, latest]);
}

/**
 * Returns the map of the gateway's option `sharedState`, and renders again when it changes. It is `undefined` until
 * all entries have arrived, and while the channel is closed. Unchanged values keep their identity.
 * @example
 * ```ts
 * import { useSharedState } from 'isogossip/react';
 *
 * export function Notes() {
 *   const notes = useSharedState<string>('plans');
 *   return <ul>{[...(notes ?? [])].map(([key, text]) => <li key={key}>{text}</li>)}</ul>;
 * }
 * ```
 */
export function useSharedState<V = unknown>(name: string | undefined): ReadonlyMap<string, V> | undefined {
  const { shared } = useProvided();
  const entries = useShared(shared, name, () => shared?.find(name)?.entries, undefined);
  useEffect(() => shared?.find(name)?.followState(), [shared, name]);
  return entries as ReadonlyMap<string, V> | undefined;
}

/**
 * Returns the users who are present in a channel, each with the states of their tabs.
 * @param state - makes this tab present while the component is mounted. It is sent only when its
 *   content changes. A tab has one state in each channel, so pass it in one component.
 *   When the client's user changes, the next one is present with `{}` until the content changes.
 * @example
 * ```ts
 * import { usePresence } from 'isogossip/react';
 *
 * export function Online({ typing }: { typing: boolean }) {
 *   const users = usePresence('room:42', { typing });
 *   return <p>{[...users.keys()].join(', ')}</p>;
 * }
 * ```
 */
export function usePresence<State = unknown>(
  name: string | undefined,
  state?: State,
): ReadonlyMap<string, readonly State[]> {
  const { shared } = useProvided();
  const users = useShared(shared, name, () => shared?.find(name)?.users(), undefined);
  useEffect(() => {
    const channel = shared?.find(name);
    const owner = {};
    channel?.setPresence(owner, state);
    return () => channel?.setPresence(owner, undefined);
  }, [shared, name, state]);
  return useMemo(() => (users ?? new Map()) as ReadonlyMap<string, readonly State[]>, [users]);
}

/**
 * For a leaf: returns the members in a state, including the leaf itself. Copy the array before you sort it.
 * @example
 * ```ts
 * import { useMembers } from 'isogossip/react';
 *
 * export const Count = () => <p>{useMembers().length} members</p>;
 * ```
 */
export function useMembers({
  state = 'alive',
}: {
  /** Only the members in this state. Default: `'alive'`. */
  state?: MemberState;
} = {}): readonly Member[] {
  const { client, cluster } = useProvided();
  if (client) throw new TypeError('a client sees no members; call usePresence, or pass a leaf to <GossipProvider>');
  const subscribe = useCallback((notify: () => void) => cluster?.on('change', notify) ?? nothing, [cluster]);
  const read = () => cluster?.members({ state }) ?? NO_MEMBERS;
  return useSyncExternalStore(subscribe, read, () => NO_MEMBERS);
}

/**
 * For a leaf: returns the value of a key in a store. Write it with `store.set`.
 * @param store - the result of `createStore`, or `undefined` while it opens.
 * @example
 * ```ts
 * import { useStore } from 'isogossip/react';
 * import type { Store } from 'isogossip/store';
 *
 * export const Title = ({ store }: { store: Store }) => <h1>{useStore<string>(store, 'title')}</h1>;
 * ```
 */
export function useStore<T = unknown>(store: Store | undefined, key: string): T | undefined {
  // A closed store keeps its last values.
  const subscribe = useCallback((notify: () => void) => unlessClosed(() => store?.watch(key, notify)), [store, key]);
  return useSyncExternalStore(subscribe, () => store?.get<T>(key), nothing);
}
