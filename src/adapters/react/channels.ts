/** Shares one subscription per channel among the components of a provider. It does not use React. */
import type { GossipError, MessageType, Publication, Subscription } from '../../client/index.js';

/** The state of a channel, as `useChannel` returns it. */
export interface ChannelState {
  /** A subscription stays `subscribed` during a reconnect. It is `closed` if it failed or was revoked. */
  readonly status: 'subscribing' | 'subscribed' | 'closed';
  /** Why the subscription is closed, or why its presence state was rejected. */
  readonly error: GossipError | undefined;
  /** How often messages may have been missed. Reload your data when it changes. */
  readonly gaps: number;
}

/** A client, or a leaf with its channels. */
export interface Source {
  subscribe(name: string): Promise<Subscription>;
  /** @returns a function that removes the handler. */
  onConnected(handler: () => void): () => void;
}

export const SUBSCRIBING: ChannelState = Object.freeze({ status: 'subscribing', error: undefined, gaps: 0 });

interface Listener {
  attach(subscription: Subscription): () => void;
  detach?: (() => void) | undefined;
}

export class SharedChannel {
  state = SUBSCRIBING;
  /** The number of hooks and unconfirmed messages that need this channel. */
  holders = 0;
  readonly watchers = new Set<() => void>();
  readonly #listeners = new Set<Listener>();
  /** The presence state of each component. The last one counts. */
  readonly #presence = new Map<object, unknown>();
  readonly #stopRetrying: () => void;
  #started: Promise<Subscription>;
  #subscription: Subscription | undefined;
  #wasSubscribed = false;
  #isClosed = false;

  constructor(
    private readonly source: Source,
    private readonly name: string,
  ) {
    this.#stopRetrying = source.onConnected(() => this.retry());
    this.#started = this.#start();
  }

  /** `undefined` while nobody is present. */
  users(): ReadonlyMap<string, readonly unknown[]> | undefined {
    const users = this.#subscription?.users();
    return users?.size ? users : undefined;
  }

  listen<T>(message: MessageType<T>, handler: (message: Publication<T>) => unknown): () => void {
    const listener: Listener = { attach: (subscription) => subscription.on(message, handler) };
    listener.detach = this.#subscription && listener.attach(this.#subscription);
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
      listener.detach?.();
    };
  }

  async publish<T, Input>(message: MessageType<T, Input>, data: Input): Promise<void> {
    return (await this.#started).publish(message, data);
  }

  setPresence(owner: object, state: unknown): void {
    if (state !== undefined) this.#presence.set(owner, state);
    else if (!this.#presence.delete(owner)) return;
    // Later, so that an effect's cleanup and its next run are one update.
    void Promise.resolve().then(() => this.#sendPresence());
  }

  retry(): void {
    if (this.state.status !== 'closed') return;
    this.#started = this.#start();
    this.#update({ status: 'subscribing', error: undefined });
  }

  close(): void {
    this.#isClosed = true;
    this.#stopRetrying();
    this.#started.then((subscription) => subscription.unsubscribe()).catch(() => {});
  }

  #start(): Promise<Subscription> {
    const started = this.source.subscribe(this.name);
    started.then((subscription) => this.#use(subscription)).catch((error) => this.#ended(error));
    return started;
  }

  /** Adds the handlers at once: messages would be lost while waiting for a render. */
  #use(subscription: Subscription): void {
    if (this.#isClosed) return;
    this.#subscription = subscription;
    subscription.on('gap', () => this.#update({ gaps: this.state.gaps + 1 }));
    subscription.on('presence', () => this.#notify());
    subscription.on('closed', (error) => this.#ended(error));
    for (const listener of this.#listeners) listener.detach = listener.attach(subscription);
    this.#update({ status: 'subscribed', gaps: this.state.gaps + Number(this.#wasSubscribed) });
    this.#wasSubscribed = true;
    this.#sendPresence();
  }

  #ended(error: GossipError | undefined): void {
    this.#subscription = undefined;
    this.#update({ status: 'closed', error });
  }

  #sendPresence(): void {
    if (!this.#subscription) return;
    let error: GossipError | undefined;
    try {
      this.#subscription.setPresence([...this.#presence.values()].at(-1));
    } catch (thrown) {
      error = thrown as GossipError;
    }
    // A render for each repeated error would set the state again, without end.
    if (error?.code !== this.state.error?.code) this.#update({ error });
  }

  #update(change: Partial<ChannelState>): void {
    if (this.#isClosed) return;
    // The page may have no `useChannel` that shows the error.
    if (change.error) console.warn(`isogossip: channel "${this.name}": ${change.error.message}`);
    this.state = { ...this.state, ...change };
    this.#notify();
  }

  #notify(): void {
    for (const watcher of [...this.watchers]) watcher();
  }
}

export class SharedChannels {
  readonly #open = new Map<string, SharedChannel>();

  constructor(private readonly source: Source) {}

  /** Opens nothing, so it is safe during a render. */
  find(name: string | undefined): SharedChannel | undefined {
    return name === undefined ? undefined : this.#open.get(name);
  }

  /** Subscribes unless the channel is open, and keeps it open until `release` is called. */
  hold(name: string): { channel: SharedChannel; release(): void } {
    const channel = this.#open.get(name) ?? new SharedChannel(this.source, name);
    this.#open.set(name, channel);
    channel.holders++;
    // Later, because StrictMode and hot reload run a cleanup and then the same effect again.
    const release = () =>
      void Promise.resolve().then(() => {
        if (--channel.holders > 0) return;
        this.#open.delete(name);
        channel.close();
      });
    return { channel, release };
  }
}
